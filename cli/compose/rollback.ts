import { EXIT } from '../../src/vocabulary/errors.ts';
import type { LateChanges } from '../../src/vocabulary/text/late-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { isPosition } from '../../src/vocabulary/time/moment.ts';
import type { Replayed } from '../answers.ts';
import type { Client } from '../client/client.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, usageFailure } from '../failure.ts';
import { show } from '../fields.ts';
import { shellWord } from '../output/shell-word.ts';
import { printable } from '../output/terminal.ts';
import type { Input } from '../parse/input.ts';
import { notePastEnd, readMoment } from '../parse/moment.ts';
import { noteLate, readEffective } from '../text/late-note.ts';
import { unexpired } from './access/spec.ts';
import { clusterIdOf, newRunId } from './apply.ts';
import { withAuthors } from './authors.ts';
import type { ClusterState } from './cluster-state.ts';
import { agree, runConfirmed, showPlan } from './confirmed-run.ts';
import { clientOf } from './coordinator.ts';
import { reportPlan, reportRun } from './outcome.ts';
import type { PastState } from './past.ts';
import { type Group, newestGroup, readNewestRun, staysInForce, wantedPast } from './past.ts';
import type { Plan } from './plan.ts';
import { withEffect } from './plan-effect.ts';
import { planChanges } from './planner.ts';
import { credentialsOf, openContacts } from './prepare.ts';
import { readCluster, readOutline } from './run.ts';
import { showWarnings } from './warnings.ts';

/** One agent and no other: positions are those of its log. */
async function pinned(context: Context, input: Input): Promise<Client> {
  const credentials = credentialsOf(context, input);
  const client = await context.pinnedClient();
  // The address that answers first is asked from then on.
  if (context.url === undefined) await client.get('/v1/peers', { query: { limit: 1 } });
  const base = context.url ?? client.endpoint().base;
  if (credentials === undefined) return context.clientFor(base);
  const identity = await (await context.anonymousClient(base)).get('/v1/cluster/identity', { open: true });
  return clientOf(context, base, show(identity, 'cluster_id'), credentials);
}

/** Which moment is to stand again, and what it is about; undefined where there is nothing to take back. */
async function target(
  context: Context,
  client: Client,
  to: string | undefined,
): Promise<{ readonly until: string; readonly group: Group | undefined } | undefined> {
  if (to !== undefined) return { until: to, group: undefined };
  const rows = await readNewestRun(client);
  const group = newestGroup(rows);
  if (group?.kept !== undefined) throw await membershipStays(client, group.kept);
  for (const { text } of rows.filter(staysInForce))
    context.terminal.note(
      `Note: a rollback does not change members or their addresses, so the following change stays in effect: ${text}.`,
    );
  return group === undefined ? undefined : { until: String(group.before), group };
}

/** A change before it is not what was asked for: the refusal names the command that undoes this one. */
async function membershipStays(client: Client, event: NonNullable<Group['kept']>): Promise<Failure> {
  const peer = await client.get(`/v1/peers/${encodeURIComponent(show(event, 'entity'))}`);
  const name = show(peer, 'name');
  const [what, undo] =
    event['type'] === 'peer.admitted'
      ? [`'${name}' joined`, `arctic peers delete ${shellWord(name)}`]
      : [
          event['type'] === 'peer.left' ? `'${name}' left` : `'${name}' was removed`,
          `arctic peers add ${shellWord(show(peer, 'address'))}`,
        ];
  return new Failure(
    EXIT.general,
    `the last change is that peer ${what} (position ${show(event, 'position')}), and a rollback does not change membership. ` +
      `Nothing was changed. To roll back earlier changes, use --to POSITION. To undo the membership change, run: ${undo}`,
  );
}

async function stateAt(
  context: Context,
  client: Client,
  until: string,
  effective: true | undefined,
): Promise<PastState & Pick<Replayed, 'position'>> {
  const parts = await Promise.all(
    ['peers', 'services', 'routes', 'cluster'].map(
      async (projection) =>
        (await client.get('/v1/replay', { query: { until, projection, effective } })) as Replayed,
    ),
  );
  notePastEnd(context, until, parts[0]);
  noteLate(context, joinLate(parts.slice(0, -1).flatMap(({ late }) => late ?? [])), effective);
  const state: PastState = Object.assign({}, ...parts.map((part) => part.state));
  // A route without these settings comes back as such, not with the defaults of a new route.
  const routes = state.routes.map((route) => ({ include_local: null, include_site: null, ...route }));
  return { ...state, routes, position: parts[0]?.position ?? 0 };
}

/** Services and routes both name the creation and deletion of a service. */
function joinLate(parts: readonly LateChanges[]): LateChanges | undefined {
  const named = parts.flatMap(({ changes }) => changes);
  const changes = [...new Map(named.map((change) => [change.id, change])).values()];
  const count = parts.reduce((sum, part) => sum + part.count, changes.length - named.length);
  return parts[0] && { ...parts[0], changes, count };
}

export const rollback: Run = async (context, input) => {
  const given = input.text('to');
  const effective = readEffective(input);
  const peer = input.text('peer');
  if (peer !== undefined && given === undefined)
    throw usageFailure(
      'in a rollback, --peer requires --to, because --peer only selects the member whose log is read. Add --to, or use --url to connect to a different agent.',
    );
  const to = given === undefined ? undefined : readMoment(context, given, 'to');
  const client = await pinned(context, input);
  const moment = await target(context, client, to);
  if (moment === undefined) {
    const nothing: Plan = { changes: [], warnings: [] };
    await reportPlan(
      context,
      nothing,
      'Nothing to roll back: the log contains no changes to peers, services or routes.\n',
      {
        clusterId: await clusterIdOf(client),
        dryRun: input.flag('dry-run'),
      },
    );
    return EXIT.success;
  }
  // --peer names only the log that --to refers to.
  const log = peer === undefined ? client : await context.pinnedClient();
  const [state, past] = await Promise.all([
    readCluster(client),
    stateAt(context, log, moment.until, effective),
  ]);
  const planFor = (now: ClusterState): Plan => {
    const wanted = wantedPast(past, now, moment.group?.touched);
    // The overlaps of a past state were accepted then.
    const covers = [...new Set([...wanted.peers, ...(wanted.sites ?? [])].map(({ name }) => name))];
    const access = wanted.access && {
      ...wanted.access,
      rules: unexpired(wanted.access.rules, context.clock.now()),
    };
    return { ...planChanges({ ...wanted, access, state: now, contacts: new Map() }), covers };
  };
  const after =
    effective || isPosition(moment.until)
      ? { after: past.position }
      : { since: isoTime(Date.parse(moment.until) + 1) };
  const planned = await withEffect(client, state, planFor(state), context.clock.now());
  const plan = await withAuthors(log, planned, { after, rows: [...past.services, ...past.routes] });
  const what =
    moment.group === undefined
      ? `${isPosition(moment.until) ? 'position ' : ''}${moment.until}`
      : `before the last change (${moment.group.correlationId}, ${moment.group.count} event${moment.group.count === 1 ? '' : 's'})`;
  context.terminal.note(`Back to ${what}${peer === undefined ? '' : ` on ${printable(peer)}`}.`);
  const dryRun = input.flag('dry-run');
  if (dryRun || plan.changes.length === 0) {
    await reportPlan(context, plan, 'No changes: the cluster is already in that state.\n', {
      clusterId: await clusterIdOf(client),
      dryRun,
    });
    return EXIT.success;
  }
  showPlan(context, plan);
  showWarnings(context, input, plan.warnings);
  await agree(context, plan);
  const again = `--to ${moment.until}${effective ? ' --effective' : ''}${peer === undefined ? '' : ` --peer ${shellWord(peer)}`}`;
  return run(context, input, client, plan, planFor, again);
};

async function run(
  context: Context,
  input: Input,
  client: Client,
  plan: Plan,
  replan: (state: ClusterState) => Plan,
  flags: string,
): Promise<number> {
  const began = context.clock.monotonic();
  const runId = newRunId(context);
  const { contacts, close } = openContacts(context, input);
  const local = (await readOutline(client)).members.find(({ is_local }) => is_local)?.name ?? '';
  const done = await runConfirmed(
    context,
    {
      runId,
      purpose: 'compose rollback',
      plan,
      replan,
      host: local,
      bases: new Map(),
      license: async () => {
        throw new Failure(EXIT.general, 'a rollback does not bootstrap peers.');
      },
    },
    { client, contacts },
  ).finally(close);
  return reportRun(context, {
    clusterId: await clusterIdOf(client).catch(() => ''),
    runId,
    ...done,
    again: `arctic compose rollback ${flags}`,
    seconds: (context.clock.monotonic() - began) / 1_000,
  });
}
