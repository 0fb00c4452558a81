import { randomBytes } from 'node:crypto';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { EXIT } from '../../events/errors.ts';
import { utcText } from '../../events/moment.ts';
import { hasNetAdmin, hostFacts } from '../../src/health/host.ts';
import { SETTING_NAMES } from '../../src/settings.ts';
import { parseTyped } from '../address.ts';
import { readAgentSettings, requireAgentSettings, urlHere } from '../agent-settings.ts';
import type { Peer, Service } from '../answers.ts';
import type { Run } from '../command.ts';
import { createContacts } from '../compose/contact.ts';
import { patiently } from '../compose/patience.ts';
import type { Context } from '../context.ts';
import { clockSynchronised, installFacts, portFacts } from '../doctor/host-facts.ts';
import { report } from '../doctor/report.ts';
import { createExchange, type Exchange, secured } from '../exchange.ts';
import { configurationFailure, Failure, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import type { Input } from '../input.ts';
import { askNetworks } from '../local-networks.ts';
import { fold } from '../output.ts';
import {
  type Answers,
  clusterYaml,
  equivalentCommands,
  pathOfLicense,
  settingsOf,
  stillOpen,
} from '../setup/answers.ts';
import { createAsker, interrupted } from '../setup/ask.ts';
import {
  answers as agentAnswers,
  closeCluster,
  installHost,
  joinCluster,
  makeMember,
  makeService,
  peersOf,
  standingInLog,
  standingOf,
  startAgent,
  type Work,
} from '../setup/carry-out.ts';
import { agreeOnHost, agreeOnService } from '../setup/dialogue.ts';
import type { World } from '../setup/interview.ts';
import { flowCounts, judge, type Proof, speak } from '../setup/prove.ts';
import { forgetState, readState, writeState } from '../setup/state.ts';
import { systemdRuns } from '../setup/systemd.ts';
import { type Inspection, inspect } from './agent.ts';
import { joinInstructions } from './invitations.ts';

const NEXT =
  "Next: copy the license and its root.pub to another host, run 'arctic setup' there, and join this one.";
const NEXT_CLOSED = "Next: 'arctic peers invite' prints the command to run on another host.";

/** The engine counts a connection when it ends; so long is waited for that. */
const COUNT_LIMIT_MS = 5_000;

/** Refuses a host on which the agent could not run, and says everything else that is worth knowing. */
async function checkHost(context: Context, running: boolean): Promise<Inspection> {
  if (process.platform !== 'linux')
    throw configurationFailure(`the agent runs on Linux only, and this is ${process.platform}.`);
  if (!hasNetAdmin())
    throw new Failure(EXIT.authentication, 'setup needs root (CAP_NET_ADMIN): sudo arctic setup');
  const read = requireAgentSettings(context.env, context.terminal.note);
  const { settings } = read;
  const inspected = await inspect({
    parentInterface: settings.parentInterface,
    ports: { api: settings.apiPort, carrier: settings.tproxyPort, tunnel: settings.tunnelPort },
  });
  const ports = portFacts(read, running);
  const { unit: _unit, ...install } = installFacts(read);
  const { areas, findings } = report(
    {
      now: context.clock.now(),
      host: { ...hostFacts(read.dataDir), clockSynchronised: await clockSynchronised() },
      // The parent interface is asked for.
      kernel: { ...inspected.kernel, parentInterface: inspected.kernel.parentInterface ?? '' },
      settings: { fault: read.fault, file: read.file },
      // There is no unit to judge yet: making it is what setup is for.
      install: { ...install, systemd: false, unit: undefined },
      ...(ports === undefined ? {} : { ports }),
    },
    [],
    [],
  );
  const looked = areas
    .filter(({ state }) => state !== 'not checked')
    .map(({ area, state }) => `${area} ${state === 'info' ? 'ok' : state}`);
  context.terminal.note(fold(`Host: ${looked.join(', ')}.`, context.output.width));
  for (const { text, remedy, severity } of findings)
    if (severity !== 'info')
      context.terminal.note(fold(`- ${text} Fix: ${remedy}`, context.output.width, '  '));
  if (findings.some(({ severity }) => severity === 'critical'))
    throw configurationFailure(
      "this host is not ready for an agent; fix the above and run 'arctic setup' again.",
    );
  return inspected;
}

/** The settings given in the environment of this command go into arctic.env, so that the agent has them later too. */
const givenSettings = (env: Context['env']): Record<string, string> =>
  Object.fromEntries(
    SETTING_NAMES.flatMap((name) => {
      const value = env[name];
      return value && name !== 'PARENT_INTERFACE' ? [[name, value]] : [];
    }),
  );

/** Asks what is told to anybody. Says nothing while it waits: there may be a question on the screen. */
async function asking<T>(context: Context, ask: (exchange: Exchange) => Promise<T>): Promise<T> {
  const exchange = createExchange(
    { timeoutMs: 5_000, debug: false, trace: false, trusting: true },
    { terminal: { ...context.terminal, status: () => {} }, clock: context.clock },
  );
  try {
    return await ask(exchange);
  } finally {
    await exchange.close();
  }
}

const metricsOf = (context: Context, url: string): Promise<string> =>
  asking(context, async (exchange) => {
    const answer = await exchange.send({ method: 'GET', base: url, path: '/metrics', headers: {} });
    return answer.status === 200 ? answer.text : '';
  });

async function prove(context: Context, url: string, service: Service, address: string): Promise<Proof> {
  const target = parseTyped(address);
  if (target === undefined) throw new TypeError(`'${address}' was checked before`);
  const id = show(service, 'id');
  const count = async () => flowCounts(await metricsOf(context, url), id);
  const before = await count();
  context.terminal.status(`connecting to ${address} ...`);
  const spoken = await speak(target.host, target.port);
  let after = await count();
  for (let waited = 0; after.connections === before.connections && waited < COUNT_LIMIT_MS; waited += 250) {
    await sleep(250);
    after = await count();
  }
  context.terminal.status('');
  return judge(address, show(service, 'name'), before, after, spoken);
}

function chooseUnit(input: Input): boolean {
  const wanted = input.toggle('unit');
  if (wanted === true && !systemdRuns())
    throw usageFailure(
      '--unit: systemd does not run here; without it the agent is started in the background.',
    );
  return wanted ?? systemdRuns();
}

/** `* what was done`, folded under itself. */
const note = (context: Context) => (text: string) =>
  context.terminal.note(
    `${context.output.style.green('*')} ${fold(text, context.output.width, '  ').trimStart()}`,
  );

export const setup: Run = async (context, input) => {
  const read = readAgentSettings(context.env);
  const statePath = join(read.configDir, 'setup.json');
  const canAsk = context.terminal.canAsk && !input.flag('yes');
  if (!canAsk && !input.flag('yes'))
    throw usageFailure('setup asks on a terminal; without one, add --yes and give the answers as flags.');

  const probe = await context.clientFor(urlHere(read.settings));
  const running = await agentAnswers(probe);
  const inspected = await checkHost(context, running);
  const standing = await (running ? standingOf(probe) : standingInLog(read.dataDir));
  const world: World = {
    input,
    asker: canAsk ? await createAsker(context.output) : undefined,
    interfaces: inspected.interfaces,
    parentInterface: read.settings?.parentInterface,
    configDir: read.configDir,
    rootDirectory: join(context.env['HOME'] || homedir(), 'arctic-root'),
    now: context.clock.now(),
    standing,
    running,
    hasTls: read.settings?.tls !== undefined,
    contactOf: (address) =>
      asking(
        context,
        async (exchange) => (await createContacts(exchange, context.version).ask(address)).contact,
      ),
  };
  if (input.flag('restart')) forgetState(statePath);
  const found = readState(statePath);
  // The state of a finished host is void once the host has been wiped.
  const saved = standing === undefined && found?.answers.license === undefined ? undefined : found;
  if (saved !== undefined)
    context.terminal.note(`Resuming the setup of ${utcText(saved.startedAt)} (--restart discards it).`);
  if (canAsk)
    context.terminal.note('Esc returns to the previous question. Ctrl-C stops and keeps the answers.');
  const startedAt = saved?.startedAt ?? new Date(context.clock.now()).toISOString();
  const save = (answers: Answers) => writeState(statePath, { startedAt, answers });

  const unit = chooseUnit(input);
  let answers = await agreeOnHost({ context, world, save }, saved?.answers ?? {}, {
    ...read,
    unit,
    running,
    standing,
  });
  const url = answers.tls ? secured(urlHere(read.settings)) : urlHere(read.settings);

  const did: string[] = [];
  const tell = note(context);
  const work: Work = {
    context,
    random: { bytes: (count) => new Uint8Array(randomBytes(count)), fraction: Math.random },
    url,
    configDir: read.configDir,
    dataDir: read.dataDir,
    env: {
      ...context.env,
      ...read.env,
      ...settingsOf(answers, read.configDir),
      // The operator's, not the agent's.
      ARCTIC_TOKEN: undefined,
      ARCTIC_RECOVERY_TOKEN: undefined,
    },
    settings: givenSettings(context.env),
    unit,
    did: (text) => {
      did.push(text);
      tell(text);
    },
  };
  // Ctrl-C between two steps: what was done is done, and the state file knows the answers.
  const onInterrupt = () => {
    context.terminal.note(`\nError: ${interrupted().message}`);
    process.exit(EXIT.general);
  };
  process.on('SIGINT', onInterrupt);
  const licensePath = answers.license && pathOfLicense(answers.license, read.configDir);
  let client: Awaited<ReturnType<typeof makeMember>>;
  let peers: readonly Peer[];
  try {
    await installHost(work, answers);
    await startAgent(work);
    // An agent of a cluster takes no change before it has compared its log with the others'.
    client = await patiently(context.clock, () => makeMember(work, answers.name ?? '', licensePath));
    if (answers.join) await joinCluster(work, client, answers.join, answers.invitation);
    if (answers.closed) await patiently(context.clock, () => closeCluster(work, client));
    peers = await peersOf(client);
  } finally {
    process.off('SIGINT', onInterrupt);
  }

  const saveOpen = (all: Answers) => save(stillOpen(all));
  saveOpen(answers);
  const networksOf = async (peerId?: string) => {
    const networks = await askNetworks(client, peerId);
    return networks === 'old' ? [] : (networks ?? []);
  };
  const around = { peers, networksOf, services: await client.list('/v1/services', 'services') };
  answers = await agreeOnService({ context, world, save: saveOpen }, answers, around);
  let proof: Proof | undefined;
  let service: Service | undefined;
  const wanted = answers.service;
  if (wanted) {
    process.on('SIGINT', onInterrupt);
    try {
      service = await patiently(context.clock, () => makeService(work, client, wanted));
      if (answers.prove) proof = await prove(context, url, service, answers.prove);
    } finally {
      process.off('SIGINT', onInterrupt);
    }
  }
  if (proof !== undefined)
    context.terminal.note(
      fold(`${proof.proved ? 'Proved:' : 'Not proved:'} ${proof.text}`, context.output.width).replace(
        /^[^:]+:/,
        proof.proved ? context.output.style.green : context.output.style.red,
      ),
    );

  const commands = equivalentCommands(answers, url, read.configDir, unit);
  const yaml = clusterYaml(peers, await client.list('/v1/services', 'services'), licensePath);
  // Only for a person: the output of an unattended run often ends up in a build log.
  const next =
    answers.closed && canAsk && peers.length === 1
      ? joinInstructions(await client.post('/v1/invitations', { body: {} }), context.output.width)
      : `${fold(answers.closed ? NEXT_CLOSED : NEXT, context.output.width)}\n`;
  if (proof?.proved !== false) forgetState(statePath);
  await context.output.either(
    {
      did,
      commands,
      cluster_yaml: yaml,
      proof: proof === undefined ? null : { proved: proof.proved, text: proof.text },
    },
    () =>
      [
        did.length === 0 ? 'Everything was done already.\n' : 'Done.\n',
        '\nThe same by hand:\n',
        ...commands.map((line) => `  ${line}\n`),
        '\nThe same as cluster.yaml:\n',
        ...yaml
          .trimEnd()
          .split('\n')
          .map((line) => `  ${line}`.trimEnd().concat('\n')),
        ...(answers.service || peers.length > 1 ? [] : [`\n${next}`]),
      ].join(''),
  );
  return proof?.proved === false ? EXIT.partial : EXIT.success;
};
