import type { Clock } from '../../src/vocabulary/clock.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { type Failure, toFailure } from '../failure.ts';
import type { Row } from '../fields.ts';
import { hasSite } from '../text/route-sides.ts';
import type { RuleState } from './access/spec.ts';
import { awaitApplied, type PeerProgress } from './await-applied.ts';
import { type ClusterState, type MemberState, readState } from './cluster-state.ts';
import type { Contacts } from './contact.ts';
import { takeLease } from './lease.ts';
import { patiently } from './patience.ts';
import { createPerformer, type Performer, stepAtFault } from './perform.ts';
import type { Plan } from './plan.ts';
import { isSamePlan } from './plan-text.ts';
import { peersOf, type ServiceSettings } from './spec.ts';
import { describeStep, isChange, type Step, stepsOf, transactionsOf } from './steps.ts';

/** What became of each step of a run. */
export interface StepOutcome {
  readonly step: string;
  readonly state: 'done' | 'failed' | 'not tried';
}

export interface RunOutcome {
  readonly steps: readonly StepOutcome[];
  /** The run stopped because the cluster now needs this plan instead of the confirmed one. */
  readonly newPlan?: { readonly plan: Plan; readonly state: ClusterState };
  /** Why the run stopped early. */
  readonly failure: Failure | undefined;
  readonly peers: readonly PeerProgress[];
  /** The names of the members that were off, and get the changes when they return. */
  readonly following?: readonly string[];
}

export interface RunRequest {
  readonly runId: string;
  readonly purpose: string;
  /** As it was shown and agreed to. */
  readonly plan: Plan;
  /** Plans again: under the lock, and once all peers have joined. */
  readonly replan: (state: ClusterState) => Plan;
  /** Name in the file of the peer that is asked. */
  readonly host: string;
  readonly bases: ReadonlyMap<string, string>;
  readonly license: () => Promise<Row>;
}

export interface RunDeps {
  readonly client: Client;
  readonly contacts: Contacts;
  readonly clock: Clock;
  readonly configPath: string;
  readonly note: (text: string) => void;
  readonly working: (step: string) => void;
  readonly progress: (peers: readonly PeerProgress[]) => void;
  /** A person wants to stop: nothing new is begun. */
  readonly stopped: () => boolean;
}

/** More steps than these are counted for a person; --json has them all. */
export const MOST_LISTED = 100;

export async function readCluster(client: Client): Promise<ClusterState> {
  const peers = await client.list('/v1/peers', 'peers');
  const services = await client.list('/v1/services', 'services');
  const sites = await client.get('/v1/sites');
  const { rules } = await client.get('/v1/access-rules');
  const access = rules.filter(({ id }) => id !== null) as readonly object[] as RuleState[];
  return { ...readState(peers, services, sites), ...(access.length > 0 && { access }) };
}

/** The cluster without its routes. */
export const readOutline = async (client: Client): Promise<ClusterState> =>
  readState(
    await client.list('/v1/peers', 'peers'),
    (await briefServices(client)).map((service) => ({ ...service, routes: [] })),
  );

/** What is done in one go: arrivals and the closing of APIs one by one, changes in transactions. */
const partsOf = (steps: readonly Step[]): readonly (readonly Step[])[] =>
  steps.every(isChange) ? transactionsOf(steps) : steps.map((step) => [step]);

const isArrival = (step: Step): boolean => step.kind === 'bootstrap' || step.kind === 'join';

/**
 * Carries a plan out: takes the lock, brings the peers in, makes the changes, waits until they are applied, gives the lock
 * back. A failure ends it with an account; what is done stays done, and the same command goes on from there, because every
 * run begins with what is there.
 * @throws Refusal CLUSTER_LOCKED, before anything is changed
 */
export async function carryOut(request: RunRequest, deps: RunDeps): Promise<RunOutcome> {
  const { client, clock, note } = deps;
  const before = readState(await client.list('/v1/peers', 'peers'), []);
  const lease = await takeLease(
    { runId: request.runId, purpose: request.purpose, members: before.members },
    { client, clock, configPath: deps.configPath, note },
  );
  const absent = new Set(before.members.filter(({ unreachable }) => unreachable).map(({ id }) => id));
  const outcomes: { step: string; state: StepOutcome['state'] }[] = [];
  let peers: readonly PeerProgress[] = [];
  let failure: Failure | undefined;
  try {
    const locked = await readPatiently();
    const current = request.replan(locked);
    if (!isSamePlan(request.plan, current))
      return { steps: outcomes, failure, peers, newPlan: { plan: current, state: locked } };
    const arrivals = stepsOf(request.plan, request.host).filter(isArrival);
    failure = await performAll(arrivals, locked, outcomes);
    if (failure === undefined) {
      // A peer that joins can bring the services of its own cluster along.
      const arrived = arrivals.length === 0 ? locked : await readPatiently();
      const plan = arrived === locked ? current : request.replan(arrived);
      if (!isSamePlan(request.plan, plan))
        return { steps: outcomes, failure, peers, newPlan: { plan, state: arrived } };
      const steps = stepsOf(plan, request.host).filter((step) => !isArrival(step));
      const closing = steps.filter((step) => step.kind === 'close api');
      failure = await performAll(
        steps.filter((step) => step.kind !== 'close api'),
        arrived,
        outcomes,
      );
      // Asked while everybody can still be asked.
      if (failure === undefined) peers = await settle(plan, arrived);
      if (failure === undefined && closing.length > 0)
        failure = await performAll(closing, await readPatiently(), outcomes);
    }
  } catch (error) {
    failure ??= toFailure(error);
  } finally {
    const giveBack = () => lease.release();
    await (failure === undefined ? patiently(clock, giveBack) : giveBack()).catch((error: unknown) => {
      note(
        `Note: the cluster lock could not be released (${toFailure(error).message}) It expires within two minutes.`,
      );
    });
  }
  const answered = new Set(peers.map(({ peer }) => peer));
  const following = before.members.flatMap(({ id, name }) =>
    absent.has(id) && !answered.has(name) ? name : [],
  );
  return { steps: outcomes, failure, peers, following };

  function readPatiently(): Promise<ClusterState> {
    return patiently(clock, () => readCluster(client));
  }

  async function performAll(
    steps: readonly Step[],
    state: ClusterState,
    account: typeof outcomes,
  ): Promise<Failure | undefined> {
    const performer = createPerformer(
      {
        runId: request.runId,
        state,
        covers: request.plan.covers ?? [],
        bases: request.bases,
        license: request.license,
      },
      { client, lease, contacts: deps.contacts, clock, note },
    );
    const rows = steps.map((step) => ({
      step: describeStep(step),
      state: 'not tried' as StepOutcome['state'],
    }));
    for (const row of rows) account.push(row);
    let at = 0;
    for (const part of partsOf(steps)) {
      const own = rows.slice(at, at + part.length);
      at += part.length;
      if (deps.stopped()) return toFailure(new Error('stopped by you'));
      deps.working(own.length === 1 ? (own[0]?.step ?? '') : `${own.length} changes in one transaction`);
      try {
        await performPart(performer, part);
        for (const row of own) row.state = 'done';
        if (own.length > MOST_LISTED) note(`  done  ${own.length} changes (${at} of ${steps.length})`);
        else for (const row of own) note(`  done  ${row.step}`);
      } catch (error) {
        const row = own[stepAtFault(error) ?? 0];
        if (row !== undefined) row.state = 'failed';
        note(`  FAILED  ${row?.step ?? ''}`);
        const others = own.length - 1;
        if (others > 0)
          note(
            `  (and so none of the ${others} change${others === 1 ? '' : 's'} in its transaction was made)`,
          );
        return toFailure(error);
      }
    }
    return undefined;
  }

  async function performPart(performer: Performer, part: readonly Step[]): Promise<void> {
    const changes = part.filter(isChange);
    if (changes.length > 0) return performer.performTogether(changes);
    for (const step of part) {
      if (isChange(step)) continue;
      await performer.perform(step);
      // A cluster that is merged in may have counted its locks further than this one.
      if (step.kind === 'join') await lease.renew();
    }
  }

  async function settle(plan: Plan, arrived: ClusterState): Promise<readonly PeerProgress[]> {
    const now = await patiently(clock, () => readOutline(client));
    const { touchedPeers, touchedServices } = touchedBy([request.plan, plan], arrived, now);
    // One that went only meanwhile is waited for, and told of.
    const asked = touchedPeers.filter(({ id, unreachable }) => !unreachable || !absent.has(id));
    if (asked.length === 0) return [];
    return awaitApplied(
      { runId: request.runId, peers: asked, touched: touchedServices },
      { client, clock, progress: deps.progress, keepLease: () => patiently(clock, () => lease.headers()) },
    );
  }
}

/** Which peers and services a plan has touched: both ends of a service, before and after. */
function touchedBy(plans: readonly Plan[], before: ClusterState, now: ClusterState) {
  const peers = new Set<string>();
  const services = new Set<string>();
  const endsOf = (service: ServiceSettings) => {
    for (const name of peersOf(service)) peers.add(name);
  };
  const ids = new Map(now.services.map(({ name, id }) => [name, id]));
  const following = before.services.filter(({ routes }) => routes.some(hasSite));
  for (const change of plans.flatMap((plan) => plan.changes)) {
    if (change.kind === 'peer') {
      const after =
        change.action === 'change' ? change.fields.find(({ field }) => field === 'name')?.after : undefined;
      peers.add(typeof after === 'string' ? after : change.name);
      continue;
    }
    if (change.kind === 'access') {
      for (const service of before.services) endsOf(service);
      continue;
    }
    if (change.kind === 'site') {
      for (const name of [change.before, change.after].flatMap((site) => site?.gateways ?? []))
        peers.add(name);
      for (const service of following) {
        services.add(service.id);
        endsOf(service);
      }
      continue;
    }
    if (change.action === 'remove') {
      endsOf(change.service);
      continue;
    }
    const after = change.action === 'add' ? change.service : change.after;
    endsOf(after);
    if (change.action === 'change') endsOf(change.before);
    const id = change.action === 'change' ? change.before.id : ids.get(after.name);
    if (id !== undefined) services.add(id);
  }
  const known = new Map<string, MemberState>();
  for (const member of [...before.members, ...now.members]) known.set(member.id, member);
  return {
    touchedPeers: [...known.values()].filter(({ name }) => peers.has(name)),
    touchedServices: now.services.map(({ id }) => id).filter((id) => services.has(id)),
  };
}
