/** Builds the hosts of a plan, and sets their agents up as a person does: with the wizard, at a terminal. */

import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { parse } from 'yaml';
import type { Answer } from '../../../cli/answers.ts';
import { parseEnvironmentFile } from '../../../cli/config/environment-file.ts';
import { createLab, type Lab, type LabAgent } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { unitLimits } from '../../../ops/lab/unit-limits.ts';
import type { Cluster, Plan, Site } from '../../cluster/contract.ts';
import {
  addressesAt,
  linesOf,
  networksOf,
  routesOf,
  servicesOf,
  siteOf,
  workloadOf,
} from '../../cluster/plan.ts';
import { withPlannedNames } from '../../cluster/renames.ts';
import { call } from '../../cluster/world.ts';
import { hostOf } from '../scenes/bare-hosts.ts';
import { eventually, obtainToken } from '../scenes/cluster.ts';
import { READ_ONLY_SYSCTLS } from '../scenes/contained.ts';
import type { Person } from '../scenes/terminal.ts';
import { FIRST_QUESTION, ONE_WAY, operate, SUMMARY } from '../setup/usual-way.ts';
import { type Copy, copyState } from './copies.ts';
import { KEEPING } from './witness.ts';

/** An emulated line is a TUN device, which the wizard does not offer as an uplink. So only a site with one line has it. */
const LONG_LINE = { rateMbit: 50, delayMs: 20 };

/** The firewall of an ordinary gateway: it masquerades, and drops the packets that conntrack calls invalid. */
const GATEWAY = `table inet gateway {
  chain out { type nat hook postrouting priority srcnat; oifname "wan*" meta nfproto ipv4 masquerade; }
  chain across { type filter hook forward priority filter; ct state invalid drop; }
}`;

async function buildHosts(t: Test, plan: Plan) {
  const uplinksOf = (site: Site) => linesOf(plan, site).map(() => (site === 'depot' ? LONG_LINE : 'wire'));
  const lab = await createLab({
    agents: plan.sites,
    uplinks: Object.fromEntries(plan.sites.map((site) => [site, uplinksOf(site)])),
  });
  t.teardown(() => lab.destroy());
  const nat = createNat(lab, plan.sites);
  const behindNat = plan.lines.filter((line) => plan.behindNat.includes(siteOf(line)));
  await nat.setLines(Object.fromEntries(behindNat.map((line) => [line.replace('/wan0', ''), 'cgnat'])));
  await nat.setTimeouts(30, 600);
  const sh = (host: string, ...lines: string[]) => lab.exec(host, ['sh', '-ec', lines.join('\n')]);
  for (const site of plan.sites) {
    const own = plan.workloads.flatMap(({ from, to, services, servers }) => [
      ...(services[0].entry === site ? from : []),
      ...(servers.includes(site) ? to : []),
    ]);
    const add = (address: string) =>
      `ip address add ${address} dev eth0 ${address.includes(':') ? 'nodad' : ''}`;
    await sh(lanHostOf(plan.sites, site), ...[...new Set(own)].map(add));
    await sh(site, 'sysctl -qw net.ipv4.conf.all.rp_filter=2');
  }
  if (plan.layout === undefined) {
    // The fallback exit has a copy of the head office's servers.
    const [via, networks] = [addressesAt(plan, 'dr', 2), networksOf(plan, 'hq')];
    await sh('dr', ...networks.map((network, at) => `ip route add ${network} via ${via[at]}`));
  }
  for (const site of ['hq', ...plan.behindNat.slice(-1)]) await lab.exec(site, ['nft', GATEWAY]);
  return { lab, nat };
}

/** Enter answers every question but one: the shop's second line is metered. */
async function runWizard(
  t: Test,
  lab: Lab,
  program: readonly string[],
  plan: Plan,
  site: Site,
  token?: string,
) {
  const host = hostOf(t, lab, site, undefined, program);
  const person = operate(host.setup('--name', site, ...(token ? ['--join', token, '--no-service'] : [])));
  if (site === 'hq') await person.choose(FIRST_QUESTION, ONE_WAY);
  if (plan.behindNat.includes(site)) await person.accept(/\? Address of this host/, /no forwarded ports/);
  if (site === 'hq') await person.accept(/\? Is one of the uplinks metered/, /^no: use them together/);
  if (site === 'shop') await person.choose(/\? Is one of the uplinks metered/, /^wan1 is/);
  await person.accept(SUMMARY, /^Go ahead/);
  if ((await person.leaves(120_000)) !== 0) throw new Error(`setup failed on ${site}:\n${person.screen()}`);
  return host;
}

async function enterUntilEnd(person: Person): Promise<void> {
  const presses = setInterval(() => person.press('enter'), 1_000);
  const code = await person.leaves(240_000).finally(() => clearInterval(presses));
  if (code !== 0) throw new Error(`setup failed:\n${person.screen()}`);
}

type Joined = Pick<Cluster, 'plan' | 'peers' | 'request'>;

/** Gives the IDs of the services by their names. */
async function createServices({ plan, peers, request }: Joined): Promise<Cluster['ids']> {
  await call({ request }, 'hq', 'PUT', `/v1/peers/${peers['depot']}`, {
    client_networks: networksOf(plan, 'depot'),
  });
  const ids: Record<string, string> = {};
  for (const { name, entry, exits, policy } of servicesOf(plan)) {
    const [target_peer_id, ...fallback_peer_ids] = exits.map((exit) => peers[exit]);
    const ends = { source_peer_id: peers[entry], target_peer_id, fallback_peer_ids };
    const keep_source = KEEPING.includes(workloadOf(plan, name).name);
    const settings = { name, ...ends, on_failure: policy, transport_type: 'auto', keep_source };
    ids[name] = (await call<{ id: string }>({ request }, 'hq', 'POST', '/v1/services', settings)).id;
    await call({ request }, 'hq', 'POST', `/v1/services/${ids[name]}/routes`, {
      routes: routesOf(workloadOf(plan, name)),
    });
  }
  return ids;
}

async function connectSites({ plan, peers, request }: Joined): Promise<Cluster['ids']> {
  const { standby, link } = plan.layout;
  const atHub = (method: string, path: string, body?: object) => call({ request }, 'hq', method, path, body);
  await atHub('PUT', `/v1/peers/${peers[standby]}`, { role: 'full' });
  for (const name of plan.sites)
    await atHub('POST', '/v1/sites', { name, gateway_ids: [peers[name]], networks: networksOf(plan, name) });
  await atHub('POST', '/v1/sites/connect', { hub: 'hq', standby_hub: standby });
  await atHub('POST', '/v1/sites/link', { sites: link });
  return Object.fromEntries((await atHub('GET', '/v1/services')).services.map(({ id, name }) => [name, id]));
}

export type WizardHosts = Awaited<ReturnType<typeof createWizardHosts>>;

export async function createWizardHosts(t: Test, program: readonly string[], plan: Plan) {
  const { lab, nat } = await buildHosts(t, plan);
  const hosts = new Map([['hq', await runWizard(t, lab, program, plan, 'hq')]]);
  const hostAt = (site: Site) => hosts.get(site) as ReturnType<typeof hostOf>;
  const arctic: Cluster['arctic'] = async (site, ...argv) => {
    const ended = await lab.exec(site, [...program, ...argv], {
      env: hostAt(site).env,
      check: false,
      timeout: 90_000,
    });
    return { ...ended, stdout: withPlannedNames(ended.stdout), code: ended.code ?? 1 };
  };
  const reach = plan.sites.flatMap((site) => networksOf(plan, site)).join();
  await Promise.all(
    plan.sites
      .filter((site) => site !== 'hq')
      .map(async (site) => {
        const { stdout } = await arctic(
          'hq',
          'peers',
          'invite',
          '--role',
          'limited',
          '--reach',
          reach,
          '--json',
        );
        hosts.set(site, await runWizard(t, lab, program, plan, site, JSON.parse(stdout).token));
      }),
  );

  const agents = {} as Record<Site, LabAgent>;
  const agentAt = (site: Site) => agents[site] as LabAgent;
  const tokens = {} as Record<Site, string>;
  /** As the unit would: with its user, the wizard's settings and a descriptor store. The operator's API is off the internet. */
  async function start(site: Site): Promise<void> {
    const { values } = parseEnvironmentFile(
      readFileSync(join(hostAt(site).configDir, 'arctic.env')),
      () => 254,
    );
    const env = { ADVERTISE_ADDRESS: undefined, API_OPERATOR_NETWORKS: '127.0.0.1', ...values };
    // The shop cannot write kernel parameters, as in a container.
    const container = site === 'shop' ? READ_ONLY_SYSCTLS : [];
    const limits = [...container, ...(await unitLimits())];
    agents[site] = await lab.startAgent(site, {
      env,
      program: [...limits, ...program],
      tls: true,
      descriptorStore: true,
    });
  }
  const peers = {} as Record<Site, string>;
  /** Also of the peers that were replaced. */
  const siteOfPeer = new Map<string, Site>();
  const copies = {} as Record<Site, Copy[]>;
  /** Puts an agent that the test can stop in the place of the wizard's. */
  async function takeOver(site: Site): Promise<void> {
    const { env } = hostAt(site);
    const pid = Number(readFileSync(join(env['DATA_DIR'] ?? '', 'agent.pid'), 'utf8'));
    process.kill(pid, 'SIGTERM');
    await eventually(
      `the wizard's agent on ${site} ends`,
      async () => !existsSync(`/proc/${pid}/fd/0`),
      30_000,
    );
    await start(site);
    const config = parse(readFileSync(join(env['XDG_CONFIG_HOME'] ?? '', 'arctic/config.yaml'), 'utf8'));
    const { client_id, client_secret } = config.clusters[config.current_cluster];
    tokens[site] = await obtainToken(agentAt(site), client_id, client_secret);
    peers[site] = (await call<{ peer_id: string }>({ request }, site, 'GET', '/v1/cluster/identity')).peer_id;
    siteOfPeer.set(peers[site], site);
  }
  /** On a bare machine, with Enter for every question. */
  async function replace(site: Site, token: string): Promise<void> {
    rmSync(hostAt(site).env['XDG_CONFIG_HOME'] ?? '', { recursive: true });
    await enterUntilEnd(hostAt(site).setup('--join', token));
    await takeOver(site);
  }

  const request: Cluster['request'] = async (site, method, path, { body, to, isVerbatim } = {}) => {
    const headers = to === undefined ? {} : { 'x-arctic-peer': peers[to] ?? '' };
    const token = body instanceof URLSearchParams ? {} : { token: tokens[site] ?? '' };
    const answer = await agentAt(site).request(method, path, { ...token, body, headers });
    return isVerbatim ? answer : { ...answer, text: withPlannedNames(answer.text) };
  };
  for (const site of plan.sites) await takeOver(site);
  const laptop = await call<Answer<'POST /v1/credentials'>>({ request }, 'hq', 'POST', '/v1/credentials', {
    name: 'laptop',
  });
  // These copies are older than every service.
  await Promise.all(
    plan.sites.map(async (site) =>
      Object.assign(copies, { [site]: [await copyState({ agentAt, arctic }, site)] }),
    ),
  );
  const firstBackup = join(hostAt('hq').env['HOME'] ?? '', 'arctic-root/first-backup.tar.gz');
  copies['hq'] = (copies['hq'] ?? []).flatMap((copy) => [{ ...copy, backup: firstBackup }, copy]);

  const ids = await (plan.layout ? connectSites : createServices)({ plan, peers, request });
  return {
    ...{ plan, lab, nat, agentAt, peers, siteOfPeer, ids, copies, laptop, start, replace, request, arctic },
    formerIds: {},
    now: Date.now,
    sleep: (ms: number) => sleep(ms),
  };
}
