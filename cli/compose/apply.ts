import { basename } from 'node:path';
import { systemRandom } from '../../src/vocabulary/clock.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { createIds, newCorrelationId } from '../../src/vocabulary/ids.ts';
import type { Answer } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Run } from '../command.ts';
import { proveWritable } from '../config/config-file.ts';
import { rememberNames } from '../config/known-names.ts';
import { saveOrPrint } from '../config/new-secret.ts';
import type { Context } from '../context.ts';
import { Failure } from '../failure.ts';
import { show, textOf } from '../fields.ts';
import type { Input } from '../parse/input.ts';
import { agree, runConfirmed, showPlan } from './confirmed-run.ts';
import { type Coordinator, clientOf } from './coordinator.ts';
import { type Credentials, writeCredentials } from './credentials-file.ts';
import { freeOwnLock } from './lease.ts';
import { noteLocalNetworks } from './local-notes.ts';
import { reportPlan, reportRun } from './outcome.ts';
import { checkFeasible, type Prepared, prepare } from './prepare.ts';
import { type RunOutcome, readCluster } from './run.ts';
import { clusterEntry, rememberCluster, saveCluster } from './save.ts';
import { showWarnings } from './warnings.ts';

export const newRunId = (context: Context): string =>
  newCorrelationId(createIds({ clock: context.clock, random: systemRandom }));

export const clusterIdOf = async (client: Client): Promise<string> =>
  show(await client.get('/v1/cluster/identity', { open: true }), 'cluster_id');

export const apply: Run = async (context, input) => {
  const prepared = await prepare(context, input, input.text('license-file'));
  try {
    return await applyPrepared(context, input, prepared);
  } finally {
    await prepared.close();
  }
};

async function applyPrepared(context: Context, input: Input, prepared: Prepared): Promise<number> {
  const { plan, path, coordinator } = prepared;
  const dryRun = input.flag('dry-run');
  if (dryRun || plan.changes.length === 0) {
    const clusterId = coordinator.kind === 'member' ? await clusterIdOf(coordinator.client) : null;
    const same = `No changes: the cluster matches ${path}.\n`;
    await reportPlan(context, plan, same, { clusterId, dryRun });
    showWarnings(context, input, plan.warnings);
    // A run that was killed after its last change left only its lock.
    if (!dryRun && coordinator.kind === 'member') await freeOwnLock(lockDeps(context, coordinator.client));
    if (!dryRun && coordinator.kind === 'member' && input.flag('save-config'))
      await remember(context, input, coordinator.client, coordinator.base, prepared.credentials);
    return EXIT.success;
  }
  showPlan(context, plan);
  showWarnings(context, input, plan.warnings);
  await checkFeasible(prepared);
  await agree(context, plan);

  const began = context.clock.monotonic();
  const runId = newRunId(context);
  const started = await startCluster(context, input, prepared, runId);
  const run = await runConfirmed(
    context,
    {
      runId,
      // The log is replicated and exported, so the operator's directories stay out of it.
      purpose: `compose apply ${basename(path)}`,
      plan,
      replan: prepared.replan,
      host: started.host,
      bases: new Map([...prepared.asked].map(([name, { base }]) => [name, base])),
      license: prepared.license,
    },
    { client: started.client, contacts: prepared.contacts },
  );
  // Whatever became of it: the members there are now can be asked from now on.
  await remember(context, input, started.client, started.base, started.credentials).catch(
    (error: unknown) => {
      context.terminal.note(`Note: ${error instanceof Error ? error.message : String(error)}`);
    },
  );
  // A peer that has just joined could not be asked for its networks before.
  if (plan.changes.some(({ kind, action }) => kind === 'peer' && action === 'add')) {
    const { members } = await readCluster(started.client).catch(() => prepared.state);
    await noteLocalNetworks(context, started.client, plan, members, prepared.state.members);
  }
  return reportRun(context, {
    clusterId: await clusterIdOf(started.client).catch(() => ''),
    runId,
    plan: run.plan,
    outcome: { ...run.outcome, steps: [...started.steps, ...run.outcome.steps] },
    again: `arctic compose apply ${path}`,
    seconds: (context.clock.monotonic() - began) / 1_000,
  });
}

const lockDeps = (context: Context, client: Client) => ({
  client,
  clock: context.clock,
  configPath: context.configPath,
  note: (text: string) => context.terminal.note(text),
});

interface Started {
  readonly client: Client;
  readonly base: string;
  readonly credentials: Credentials | undefined;
  /** Name in the file of the peer that was bootstrapped to ask it; otherwise of nobody. */
  readonly host: string;
  readonly steps: RunOutcome['steps'];
}

/** The agent that is asked, bootstrapped where there is no cluster yet. Its credentials are safe before anything else is done. */
async function startCluster(
  context: Context,
  input: Input,
  prepared: Prepared,
  runId: string,
): Promise<Started> {
  const { coordinator, credentials } = prepared;
  if (coordinator.kind === 'member')
    return { ...coordinator, credentials, host: hostName(prepared, coordinator), steps: [] };
  const { base, peer } = coordinator;
  const license = await prepared.license();
  const file = input.text('credentials-file');
  const inConfig = file === undefined || input.flag('save-config');
  if (file !== undefined) await proveWritable(file);
  if (inConfig) await proveWritable(context.configPath);
  const answer = await prepared.contacts.bootstrap(base, license, peer.name, runId);
  if (answer === undefined)
    throw new Failure(
      EXIT.general,
      `'${peer.name}' (${peer.address}) was bootstrapped by someone else during this run; run the command again.`,
    );
  const facts = factsOf(answer);
  const entry = clusterEntry(
    { clusterId: facts.clusterId, customerId: textOf(license, 'customer_id') ?? '', name: peer.name },
    facts.credentials,
    [{ peerId: facts.peerId, name: peer.name, endpoints: [base] }],
    facts.peerId,
  );
  await saveOrPrint(context, facts.credentials, async () => {
    if (file !== undefined)
      await writeCredentials(file, { cluster_id: facts.clusterId, ...facts.credentials });
    if (inConfig) await saveCluster(context, entry);
  });
  const kept = file ?? context.configPath;
  context.terminal.note(`  done  bootstrap ${peer.name} (${peer.address}); its credentials are in ${kept}`);
  const client = await clientOf(context, base, facts.clusterId, facts.credentials);
  return {
    client,
    base,
    credentials: facts.credentials,
    host: peer.name,
    steps: [{ step: `bootstrap ${peer.name} (${peer.address})`, state: 'done' }],
  };
}

/** The peer of the file that is asked: the one with its id or, where it goes by another address, by its name in the cluster. */
function hostName(prepared: Prepared, coordinator: Extract<Coordinator, { kind: 'member' }>): string {
  const named = [...prepared.asked].find(
    ([, { contact }]) => contact.kind === 'bootstrapped' && contact.peerId === coordinator.peerId,
  )?.[0];
  return named ?? prepared.state.members.find(({ is_local }) => is_local)?.name ?? '';
}

function factsOf(answer: Answer<'POST /v1/bootstrap'>) {
  const field = (name: keyof typeof answer): string => {
    const value = textOf(answer, name);
    if (value === undefined)
      throw new Failure(EXIT.general, `the agent was bootstrapped, but its response has no ${name}.`);
    return value;
  };
  return {
    clusterId: field('cluster_id'),
    peerId: field('peer_id'),
    credentials: {
      client_id: field('client_id'),
      client_secret: field('client_secret'),
      peer_id: field('peer_id'),
    },
  };
}

async function remember(
  context: Context,
  input: Input,
  client: Client,
  base: string,
  credentials: Credentials | undefined,
): Promise<void> {
  const { members, services } = await readCluster(client);
  rememberNames(
    context.configPath,
    'peer',
    members.map(({ name }) => name),
  );
  rememberNames(
    context.configPath,
    'service',
    services.map(({ name }) => name),
  );
  const save = input.flag('save-config');
  await rememberCluster(context, client, members, { credentials, save, base });
}
