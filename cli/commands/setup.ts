import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import { SETTING_NAMES } from '../../src/settings.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Peer } from '../answers.ts';
import { servicesAround } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import type { Run } from '../command.ts';
import { patiently } from '../compose/patience.ts';
import { readAgentSettings, urlHere } from '../config/agent-settings.ts';
import { rememberPeers } from '../config/known-peers.ts';
import type { Context } from '../context.ts';
import { Failure, Refusal, toFailure, usageFailure } from '../failure.ts';
import { readTokenFile } from '../files/token-file.ts';
import { untilJoined } from '../members/joining.ts';
import { fold } from '../output/output.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import { type Plan, pathOfLicense, settingsOf, type Work } from '../setup/answers.ts';
import { createAsker, DEFAULT_ANSWERS, interruptibly, withWayBack } from '../setup/ask.ts';
import { clusterYaml, equivalentCommands, siteCommands } from '../setup/by-hand.ts';
import {
  announceAddress,
  closeCluster,
  installHost,
  joinCluster,
  makeMember,
  nameApart,
  peersOf,
  readSites,
  startAgent,
} from '../setup/carry-out.ts';
import { connectSite, findSiteOutcome } from '../setup/connect-site.ts';
import { finish, keepSafeNotice } from '../setup/ending.ts';
import { checkFirewallFlags, findIsolatedLans, openFirewall, withFirewall } from '../setup/firewall.ts';
import { writeFirstBackup } from '../setup/first-backup.ts';
import { chooseForwardRules } from '../setup/forward-rules.ts';
import { agreeOnHost } from '../setup/interview.ts';
import { localLansOf } from '../setup/lans.ts';
import { trustIssuers } from '../setup/license.ts';
import { type Meeting, meetMember, type Target, withoutCredentials } from '../setup/member.ts';
import { findOutcome } from '../setup/outcome.ts';
import { findUnknownName } from '../setup/own-name.ts';
import { prepareJoin } from '../setup/prepare-join.ts';
import { askService, oneWayService } from '../setup/service-interview.ts';
import { setLogAside } from '../setup/start-over.ts';
import { forgetState, readState, writeState } from '../setup/state.ts';
import { replacePredecessors } from '../setup/succession.ts';
import { systemdRuns } from '../setup/systemd.ts';
import { declareUplinks } from '../setup/uplinks.ts';
import type { World } from '../setup/world.ts';
import { askNetworks } from '../text/local-networks.ts';

/** The settings given in the environment of this command go into arctic.env, so that the agent has them later too. */
const givenSettings = (env: Context['env']): Record<string, string> =>
  Object.fromEntries(
    SETTING_NAMES.flatMap((name) => {
      const value = env[name];
      return value && name !== 'PARENT_INTERFACE' ? [[name, value]] : [];
    }),
  );

function chooseUnit(input: Input): boolean {
  const wanted = input.toggle('unit');
  if (wanted === true && !systemdRuns())
    throw usageFailure(
      '--unit: systemd does not run here. Omit --unit to start the agent in the background.',
    );
  return wanted ?? systemdRuns();
}

async function joinText({ terminal }: Context, input: Input, attended: boolean): Promise<string | undefined> {
  const [text, path] = [input.text('join'), input.text('join-file')];
  if (path === undefined) return text;
  if (text !== undefined)
    throw usageFailure('--join and --join-file contradict each other; give one of them.');
  if (path === '-' && attended)
    throw usageFailure(
      "setup cannot prompt while it reads the token from stdin ('--join-file -'); add --unattended.",
    );
  return readTokenFile(terminal, path);
}

async function lookAround(context: Context, input: Input): Promise<World> {
  const attended = !input.flag('yes') && !input.flag('unattended');
  if (attended && !context.terminal.canAsk)
    throw usageFailure(
      'interactive setup needs a terminal; without one, add --unattended and give the settings as flags.',
    );
  const token = await joinText(context, input, attended);
  const unit = chooseUnit(input);
  const meetings = new Map<string, Promise<Meeting>>();
  function meet(target: Target, again = false): Promise<Meeting> {
    const key = `${target.secret}@${target.address}`;
    const meeting =
      (!again && meetings.get(key)) ||
      withoutCredentials(context, (exchange) => meetMember(exchange, target));
    meetings.set(key, meeting);
    return meeting;
  }
  const file = attended ? undefined : input.text('join-file');
  const { host, given } = await prepareJoin(context, { token, file, unit, meet });
  const asker = attended ? await createAsker(context.output) : undefined;
  return {
    ...host,
    input,
    asker,
    chooser: asker ?? DEFAULT_ANSWERS,
    join: given,
    hostName: hostname().split('.')[0]?.slice(0, 63) || 'peer',
    rootDirectory: join(context.env['HOME'] || homedir(), 'arctic-root'),
    now: context.clock.now(),
    unit,
    isolatedLans: (networks, parent) => findIsolatedLans(host.settings, parent, networks),
    meet,
  };
}

function workOf(context: Context, { settings, unit, asker }: World, plan: Plan, done: string[]): Work {
  const { configDir, dataDir } = settings;
  const { style, width } = context.output;
  // The environment of the command would hide a changed address or certificate from the checks that follow.
  const env = { ...context.env, ...settingsOf(plan) };
  return {
    context: { ...context, env },
    url: urlHere(settings),
    configDir,
    dataDir,
    // The tokens are the operator's, not the agent's.
    env: { ...env, ...readAgentSettings(env).env, ARCTIC_TOKEN: undefined, ARCTIC_RECOVERY_TOKEN: undefined },
    settings: givenSettings(context.env),
    unit,
    did(text, rank) {
      done.push(text);
      if (asker && rank === 'detail') return;
      context.terminal.note(`${style.green('*')} ${fold(printable(text), width, '  ').trimStart()}`);
    },
  };
}

/** Gives the id of the member that this host has joined through. */
async function setUpHost(work: Work, plan: Plan): Promise<{ client: Client; member: string | undefined }> {
  const { clock } = work.context;
  await installHost(work, plan);
  trustIssuers(work, plan);
  await startAgent(work);
  // An agent of a cluster takes no change before it has compared its log with the others'.
  const client = await patiently(clock, () => makeMember(work, plan));
  const member = plan.joining ? await joinCluster(work, client, plan.joining) : undefined;
  if (member === undefined) await untilJoined(work.context, client);
  if (plan.closed) await patiently(clock, () => closeCluster(work, client));
  const { uplinks } = plan;
  await patiently(clock, () => announceAddress(work, client, plan));
  if (uplinks) await patiently(clock, () => declareUplinks(work, client, uplinks));
  return { client, member };
}

/** A host that is alone and has the wrong license starts over with the right one, if the operator agrees. */
async function setUpOrStartOver(work: Work, { asker, input, standing }: World, plan: Plan) {
  const attempt = () => interruptibly(work.context, () => setUpHost(work, plan));
  try {
    return await attempt();
  } catch (error) {
    if (!(error instanceof Refusal) || error.code !== 'LICENSE_MISMATCH' || standing?.others) throw error;
    const { exit, message } = toFailure(error);
    const refusal = `${message}: this host was bootstrapped with a license that the cluster does not accept.`;
    if (standing?.others !== 0 || plan.license === undefined)
      throw new Failure(
        exit,
        `${refusal} Start over with 'arctic setup --restart --join INVITATION', or add --license-file with the cluster's license.`,
      );
    const question = {
      flag: 'restart' as const,
      message: "Start over with the cluster's license?",
      help:
        'This host has a license that the cluster does not accept. Because the host has no peers yet, ' +
        'setup can start over with a new event log and new credentials. Setup keeps a copy of the old ' +
        'log.',
      fallback: true,
    };
    if (!input.flag('restart') && !(await withWayBack(asker, async (one) => one?.confirm(question))))
      throw new Failure(exit, `${refusal} To archive this host's event log and start over, add --restart.`);
    await setLogAside(work);
    return attempt();
  }
}

export const setup: Run = async (outer, input) => {
  if (input.flag('no-tls'))
    throw usageFailure('--no-tls was removed, because the API always has TLS. Leave it out.');
  const world = await lookAround(outer, input);
  checkFirewallFlags(world);
  const { terminal, output } = outer;
  const { asker, settings } = world;
  const note = (text: string, indent = '') => terminal.note(fold(printable(text), output.width, indent));

  const statePath = join(settings.configDir, 'setup.json');
  if (input.flag('restart')) forgetState(statePath);
  const saved = readState(statePath);
  if (saved) note(`Resuming the setup of ${utcText(saved.startedAt)}. To start over, use --restart.`);
  if (asker) note('Esc returns to the previous question. Ctrl-C stops and saves your choices.');
  const startedAt = saved?.startedAt ?? new Date(world.now).toISOString();
  const isNew = saved?.isNew ?? world.standing === undefined;
  let answers = saved?.answers ?? {};
  const plan = await agreeOnHost(
    world,
    answers,
    (given) => {
      answers = given;
      writeState(statePath, { startedAt, answers, isNew, issued: saved?.issued });
    },
    note,
  );
  // A resumed run finds the license installed, and plans none.
  const issued = plan.license?.kind === 'issue' ? plan.license : plan.license ? undefined : saved?.issued;
  if (issued) writeState(statePath, { startedAt, answers, isNew, issued });

  const did: string[] = [];
  const work = workOf(outer, world, plan, did);
  const { context } = work;
  const { client, member } = await setUpOrStartOver(work, world, plan);
  const forwarding = await chooseForwardRules(
    work,
    world,
    client,
    isNew || (member !== undefined && world.standing?.others === 0),
  );
  // A later run must not restore a peer, trust root or setting that was since removed. Only the choices that are still due stay.
  const { site, nextHost, onFailure, keepSource, transport } = plan;
  const due = {
    site,
    ...(site?.kind === 'hub' && { join: null, isHub: true, nextHost }),
    ...(asker && { onFailure, keepSource, transport }),
  };
  if (site ?? asker ?? issued) writeState(statePath, { startedAt, answers: due, issued });
  else forgetState(statePath);

  const { kept, commands: replacements } = await replacePredecessors(work, world, plan, client, member);
  if (member !== undefined) await nameApart(work, client);
  if (member !== undefined || input.text('replace') !== undefined)
    await rememberPeers(context, client, await client.list('/v1/peers', 'peers'));

  if (site && site.kind !== 'one-way')
    await interruptibly(context, () => connectSite(work, client, site, localLansOf(world, plan)));
  const { own, hub } = await readSites(client);
  const opened = await openFirewall(work, world, plan, client);

  const peers = await peersOf(client);
  const [only, another] = peers;
  const backup =
    only && another === undefined
      ? await writeFirstBackup(work, only.id, issued, world.rootDirectory)
      : undefined;
  const networksOf = async (peerId?: string) => (await askNetworks(client, peerId)) ?? [];
  const isDead = (peer: Peer) => kept.some(({ old, isLikely }) => isLikely && old.id === peer.id);
  const around = {
    peers: peers.filter((peer) => !isDead(peer)),
    member,
    networksOf,
    services: await servicesAround(client, peers.find(({ is_local }) => is_local)?.id),
  };
  // The services of a predecessor come with its replacement, so a new one would be a duplicate.
  const awaitsReplacement = kept.some(
    ({ old, successor, services }) =>
      successor.role === 'limited' && old.name === successor.name && services.length > 0,
  );
  // A script that runs again on the first host must not make a service to a branch.
  const chooser = member !== undefined || input.list('dest-cidr') ? world.chooser : asker;
  const connected = input.list('dest-cidr')
    ? undefined
    : await interruptibly(context, () => findSiteOutcome(work, world, plan, client, around));
  const wanted =
    connected || (awaitsReplacement && chooser)
      ? null
      : site?.kind === 'one-way'
        ? oneWayService(world, around, plan, hub?.gateway_ids ?? [])
        : await withWayBack(chooser, (asker) => askService({ ...world, asker }, around, plan));
  const found =
    connected ?? (await interruptibly(context, () => findOutcome(work, client, around, { wanted, kept })));
  const outcome = await withFirewall(work, world, plan, client, found);
  forgetState(statePath);

  const commands = [
    ...equivalentCommands(plan, wanted, work),
    ...(site && own ? siteCommands(site, own) : []),
    ...replacements,
    ...forwarding,
    ...opened,
  ];
  const licensePath = plan.license && pathOfLicense(plan.license, work.configDir);
  const keepSafe = issued && keepSafeNotice(issued, plan.license ? world.now : Date.parse(startedAt));
  const obstacle =
    outcome.obstacle ?? (peers.length === 1 ? await findUnknownName(only?.address) : undefined);
  const exit = await finish(work, world, plan, client, { ...outcome, obstacle, keepSafe, backup }, commands);
  const yaml =
    output.format === 'table'
      ? ''
      : clusterYaml(
          peers,
          await client.list('/v1/services', 'services'),
          licensePath,
          await client.get('/v1/sites'),
        );
  await output.either({ did, commands, cluster_yaml: yaml, proof: outcome.proof ?? null }, () => '');
  return exit;
};
