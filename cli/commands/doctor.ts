import { indexRoster, rosterOf } from '../../projections/verdict/roster.ts';
import { certificateFacts } from '../../src/health/certificate.ts';
import type { Facts, KernelFacts } from '../../src/health/facts.ts';
import { hasNetAdmin, hostFacts } from '../../src/health/host.ts';
import { installationKind, repairAdvice } from '../../src/installation.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { schemeOf } from '../../src/vocabulary/net/endpoint.ts';
import { asRoot, remedyText } from '../../src/vocabulary/remedy.ts';
import type { Client } from '../client/client.ts';
import { currentCluster } from '../client/target.ts';
import { isThisHost } from '../client/this-host.ts';
import type { Run } from '../command.ts';
import { type AgentSettings, hasAgentFiles, readAgentSettings, urlHere } from '../config/agent-settings.ts';
import type { Context } from '../context.ts';
import { type Asked, askAgent, askReadiness, triedOf } from '../doctor/agent-facts.ts';
import { bySite } from '../doctor/by-site.ts';
import { firewallFacts } from '../doctor/firewall-facts.ts';
import {
  clockSynchronised,
  databaseFacts,
  installFacts,
  portFacts,
  trustFacts,
} from '../doctor/host-facts.ts';
import { type PeerPorts, tryPeers } from '../doctor/peer-facts.ts';
import { placementFacts } from '../doctor/placement-facts.ts';
import { type Report, renderReport, report } from '../doctor/report.ts';
import { servedCertificate } from '../doctor/served-certificate.ts';
import { wayBackFacts } from '../doctor/way-back.ts';
import { toFailure } from '../failure.ts';
import { hasBackup } from '../files/backup-mark.ts';
import { unitIsActive } from '../setup/install.ts';
import { systemdRuns } from '../setup/systemd.ts';
import { fitToAsker } from '../text/advice.ts';
import { inspect, installationFault } from './agent.ts';

const isRoot = (): boolean => process.getuid?.() === 0;

/** Where nothing else is known. */
const DEFAULT_PORTS: PeerPorts = { carrier: 61_000, tunnel: 51_840 };

/** A file that the settings name, such as the key of the certificate, may be closed to this user too. */
function visibleSettings({ env }: Context): AgentSettings {
  const read = readAgentSettings(env);
  return { ...read, hidden: read.hidden || (!isRoot() && read.isDenied === true) };
}

/** The kernel and what of the agent's files can be seen; says what could not be looked at. */
async function hostSide(
  context: Context,
  full: boolean,
  gaps: string[],
): Promise<{ facts: Partial<Facts>; ports: PeerPorts }> {
  const read = visibleSettings(context);
  if (read.hidden)
    gaps.push(`settings, ports, trust roots and API: this user cannot read the settings in ${read.file}`);
  for (const warning of read.warnings) context.terminal.note(warning);
  const { settings } = read;
  const ports: PeerPorts =
    settings === undefined ? DEFAULT_PORTS : { carrier: settings.tproxyPort, tunnel: settings.tunnelPort };
  const linux = process.platform === 'linux';
  const fault = linux ? await installationFault() : undefined;
  const loads = linux && fault === undefined;
  let kernel: KernelFacts | undefined;
  if (loads && hasNetAdmin()) {
    try {
      ({ kernel } = await inspect({ parentInterface: settings?.parentInterface }));
    } catch (error) {
      gaps.push(`kernel: ${toFailure(error).message}`);
    }
  }
  const database = loads ? await databaseFacts(read, full) : undefined;
  if (!loads) gaps.push('kernel and database: the binaries of this installation do not load');
  else if (database === undefined) gaps.push('database: this user cannot read it');
  const host = {
    ...hostFacts(read.dataDir),
    ...(read.hidden && { freeBytes: undefined }),
    clockSynchronised: await clockSynchronised(),
  };
  const trust = trustFacts(read);
  const repair = repairAdvice();
  return {
    ports,
    facts: {
      host,
      ...(read.hidden ? {} : { settings: { fault: read.fault, file: read.file } }),
      program: { fault, repair: asRoot(repair.text, repair.command) },
      node: { version: process.version, isBundled: ['debian', 'tarball'].includes(installationKind()) },
      install: installFacts(read),
      ...(trust && { trust }),
      ...(kernel === undefined ? {} : { kernel }),
      ...(database === undefined ? {} : { database }),
      ...(settings === undefined || read.hidden
        ? {}
        : {
            api: { certificate: settings.tls && certificateFacts(settings.tls.cert) },
          }),
    },
  };
}

/** Without the agent: the peers the configuration remembers, to tell whether the path and the clock are right. */
async function rememberedPeers(context: Context, ports: PeerPorts): Promise<Facts['peers']> {
  const cluster = currentCluster(await context.config());
  const peers = (cluster?.peers ?? []).filter(({ endpoints }) => !endpoints.some(isThisHost));
  const bases = peers.map(({ endpoints }) => endpoints[0] ?? '');
  const tried = await tryPeers(
    context,
    bases.map((base) => ({ address: new URL(base).host, base })),
    ports,
  );
  return peers.map(({ peer_id, name, endpoints }, at) => ({
    id: peer_id,
    name,
    address: new URL(bases[at] ?? '').host,
    scheme: schemeOf(endpoints),
    state: 'unknown',
    reason: null,
    closedPorts: [],
    lag: 0,
    clockSkewMs: tried[at]?.clockSkewMs ?? null,
    ...triedOf(tried[at], false),
  }));
}

/** This machine has no agent, and is logged in to a cluster of other hosts. */
async function isWorkstation({ url, env, config }: Context): Promise<boolean> {
  const endpoints = currentCluster(await config())?.peers.flatMap((one) => one.endpoints) ?? [];
  return url === undefined && endpoints.length > 0 && !endpoints.some(isThisHost) && !hasAgentFiles(env);
}

async function connect(context: Context, local: boolean): Promise<{ client: Client; url: string }> {
  if (!local || context.url !== undefined) {
    const client = await context.hostClient();
    return { client, url: client.endpoint().base };
  }
  const url = urlHere(readAgentSettings(context.env).settings);
  return { client: await context.clientFor(url), url };
}

/** Looks at everything there is to look at from here. */
export async function examine(
  context: Context,
  options: { readonly full: boolean; readonly forwarded: boolean },
): Promise<Report> {
  const gaps: string[] = [];
  const elsewhere =
    (context.url !== undefined && !isThisHost(context.url)) ||
    options.forwarded ||
    (await isWorkstation(context));
  const side = elsewhere ? undefined : await hostSide(context, options.full, gaps);
  const peerPorts = side?.ports ?? DEFAULT_PORTS;
  const { client, url } = await connect(context, !elsewhere);
  const agent = await askReadiness(client, url, elsewhere);
  const answers = agent.silence === undefined;
  const read = side && visibleSettings(context);
  // Without its settings, the agent's address is a guess. systemd may still know that the agent is down.
  if (!answers && read?.hidden && context.url === undefined && (!systemdRuns() || (await unitIsActive()))) {
    gaps.push(
      `agent: it does not respond at ${url}. Its settings, which this user cannot read, may specify a different address`,
    );
    return report({ now: context.clock.now(), ...side?.facts }, [], gaps);
  }
  // Only root sees whose a socket is.
  const ports = read && (answers || isRoot()) ? portFacts(read, answers) : undefined;

  let facts: Facts = {
    now: context.clock.now(),
    ...side?.facts,
    ...(ports === undefined ? {} : { ports }),
    agent,
  };
  const certificate = facts.api && (await servedCertificate(url));
  if (facts.api && certificate) facts = { ...facts, api: { certificate } };
  let asked: Asked | undefined;
  if (agent.silence !== undefined) {
    const peers = await rememberedPeers(context, peerPorts);
    facts = { ...facts, ...(peers === undefined || peers.length === 0 ? {} : { peers }) };
    gaps.push('license, reconcilers, services and drift: the agent does not respond');
  } else if (agent.bootstrapped === true) {
    asked = await askAgent(context, client, agent, side?.ports);
    facts = { ...facts, ...asked.facts };
    const isBackedUp =
      read && !read.hidden && facts.ownRole ? hasBackup(read.dataDir, facts.ownRole.peerId) : undefined;
    if (isBackedUp !== undefined) facts = { ...facts, hasBackup: isBackedUp };
    gaps.push(...asked.gaps);
  }
  const api = ports?.find(({ setting }) => setting === 'API_PORT')?.port ?? 8080;
  facts = { ...facts, ...(await firewallFacts(client, facts, { ...peerPorts, api }, gaps)) };
  facts = { ...facts, ...(await placementFacts(client, facts, gaps)) };
  const siteGaps: string[] = [];
  const { isSiteService } = indexRoster(asked?.roster ?? rosterOf([], []));
  facts = { ...facts, ...(await wayBackFacts(client, facts, (id) => (isSiteService(id) ? siteGaps : gaps))) };
  const farHost = facts.ownRole?.name ?? (options.forwarded ? 'that peer' : new URL(url).hostname);
  return {
    ...report(
      facts,
      asked?.reported ?? [],
      [...new Set([...gaps, ...siteGaps])],
      asked?.roster,
      asked?.ofOthers,
    ),
    sites: asked?.sites,
    siteGaps,
    ...(elsewhere && { farHost }),
  };
}

/** The report as machines read it. */
export const reportResource = (result: Report) => ({
  status: result.status,
  areas: result.areas.map(({ area, state }) => ({ area, state })),
  findings: result.findings.map(({ code, severity, area, subject, text, remedy, steps, symptoms }) => ({
    code,
    severity,
    area,
    subject: subject ?? null,
    text,
    remedy,
    steps,
    symptoms,
  })),
  not_checked: result.gaps,
});

/** Findings of one condition that a terminal shows. */
const MOST_ALIKE = 3;

export const doctor: Run = async (context, input) => {
  const found = await examine(context, {
    full: input.flag('full'),
    forwarded: input.text('peer') !== undefined,
  });
  const asker = { tokenFile: input.text('recovery-token-file'), farHost: found.farHost };
  const fitted = (findings: Report['findings']) =>
    findings.map((one) => {
      const steps = fitToAsker(one.steps, asker);
      return { ...one, steps, remedy: remedyText(steps) };
    });
  const areas = found.areas.map((area) => ({ ...area, findings: fitted(area.findings) }));
  const result = { ...found, areas, findings: fitted(found.findings) };
  const details = input.flag('details');
  const isBySite = found.sites !== undefined && !details;
  await context.output.either(reportResource(result), () =>
    renderReport(
      isBySite ? bySite(result) : result,
      context.output.style,
      context.output.width,
      !details && (isBySite || context.terminal.stdoutIsTerminal) ? MOST_ALIKE : undefined,
    ),
  );
  return result.status === 'critical' ? EXIT.general : EXIT.success;
};
