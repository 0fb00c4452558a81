import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '../../events/clock.ts';
import { ADDED_ROUTE_SETTINGS } from '../../events/route-settings.ts';
import { withoutAdded } from '../../events/service-settings.ts';
import type { Answer, ItemOf, Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { show, textOf } from '../fields.ts';
import { hasSite } from '../text/route-sides.ts';
import { type ReconcilerStatus, readStatus } from '../text/service-status.ts';
import type { MemberState } from './cluster-state.ts';
import { patiently } from './patience.ts';

/** Where a peer stands with the changes of a run. */
export interface PeerProgress {
  readonly peer: string;
  /** The changes have reached it. */
  readonly received: boolean;
  readonly reconcilers: readonly ReconcilerStatus[];
  /** Nothing more is waited for. */
  readonly settled: boolean;
  /** Why it is not as it should be, or what there is to know. */
  readonly note: string;
  readonly failed: boolean;
}

export interface AwaitRequest {
  readonly peers: readonly MemberState[];
  /** Ids of services that were made, changed or deleted. */
  readonly touched: readonly string[];
}

interface AwaitDeps {
  readonly client: Client;
  readonly clock: Clock;
  /** Called when something has moved. */
  readonly progress: (peers: readonly PeerProgress[]) => void;
  /** Keeps the lock alive. */
  readonly keepLease: () => Promise<unknown>;
}

/** Changes apply within a second or two; a minute is the backstop resync. */
const PATIENCE_MS = 75_000;
/** A reconciler retries by itself; one that still fails after this is reported. */
const FAILURE_MS = 10_000;
/** For a reconciler that has done its pass and yet calls a service pending, with a reason: it waits for something else. */
const REASON_MS = 3_000;
/** A peer that cannot be asked for so long is not only restarting. */
const SILENCE_MS = 20_000;
const POLL_MS = 150;
const LONGEST_POLL_MS = 1_000;

/** The part of a service that every peer has alike, as one text. */
export const configOf = (row: Partial<Service>): string => {
  const {
    status: _status,
    carried_by: _carriedBy,
    tunnel: _tunnel,
    unreachable: _unreachable,
    deviations: _deviations,
    verdict: _verdict,
    interface_ipv4_cidr: _v4,
    interface_ipv6_cidr: _v6,
    // A limited member of v1.7 carries a locked service, and does not know the lock.
    locked: _locked,
    // A member before v1.9 may be in the cluster, though at neither end.
    keep_source: _keepSource,
    traffic_class: _class,
    use_standby: _useStandby,
    ...config
  } = row;
  return JSON.stringify(config);
};

/** An agent shows every route setting that it knows, also one that is unset. */
function asKnownTo({ routes: [sample] }: Service, row: Service): Service {
  const unknown = ADDED_ROUTE_SETTINGS.filter(({ field }) => sample && !(field in sample));
  const hidden = Object.fromEntries(unknown.map(({ field }) => [field, undefined]));
  return unknown.length === 0
    ? row
    : { ...row, routes: row.routes.map((route) => ({ ...route, ...hidden })) };
}

/** Either answer may come from an older agent, back to v1.4. */
function isSameConfig(one: Service, other: Service): boolean {
  const [a, b] = [asKnownTo(other, one), asKnownTo(one, other)];
  return (
    [a, withoutAdded(a)].some((row) => configOf(row) === configOf(b)) ||
    configOf(a) === configOf(withoutAdded(b))
  );
}

/** Waits until every peer has received the changes and each of its reconcilers has applied them. */
export async function awaitApplied(request: AwaitRequest, deps: AwaitDeps): Promise<readonly PeerProgress[]> {
  const { client, clock, progress } = deps;
  const wanted = await patiently(clock, () => services(client, undefined, request.touched));
  const began = clock.monotonic();
  const watchers = request.peers.map((member) => createWatcher(member, wanted, request.touched, deps));
  let shown = '';
  for (;;) {
    const asked = clock.monotonic();
    const states = await Promise.all(watchers.map((watch) => watch()));
    const text = JSON.stringify(states);
    if (text !== shown) progress(states);
    shown = text;
    const late = clock.monotonic() - began > PATIENCE_MS;
    if (late || states.every(({ settled }) => settled))
      return states.map((state) =>
        state.settled
          ? state
          : { ...state, failed: true, note: state.note || `not applied within ${PATIENCE_MS / 1_000} s` },
      );
    await deps.keepLease();
    // Large answers must leave the agents time to apply the change.
    await sleep(Math.max(POLL_MS, Math.min(LONGEST_POLL_MS, clock.monotonic() - asked)));
  }
}

/** Above this a list of all is less to ask for than one by one. */
const ONE_BY_ONE = 5;

/** The services as a member has them (undefined: the agent that is asked), by id. */
async function services(
  client: Client,
  member: MemberState | undefined,
  ids: readonly string[],
): Promise<ReadonlyMap<string, Service | undefined>> {
  const headers = member === undefined ? {} : { 'x-arctic-peer': member.id };
  if (ids.length > ONE_BY_ONE) {
    const all = new Map<string, Service>();
    let cursor: string | undefined;
    do {
      const page = await client.get('/v1/services', { headers, query: { limit: 500, cursor } });
      const rows = page.services;
      for (const row of rows) all.set(show(row, 'id'), row);
      cursor = textOf(page, 'next_cursor');
    } while (cursor !== undefined);
    return new Map(ids.map((id) => [id, all.get(id)]));
  }
  const rows = await Promise.all(
    ids.map(async (id) => {
      const { status, body } = await client.call('GET', `/v1/services/${id}`, { headers, accept: [404] });
      return [id, status === 404 ? undefined : body] as const;
    }),
  );
  return new Map(rows);
}

function createWatcher(
  member: MemberState,
  wanted: ReadonlyMap<string, Service | undefined>,
  ids: readonly string[],
  deps: AwaitDeps,
): () => Promise<PeerProgress> {
  const { client, clock } = deps;
  const headers = { 'x-arctic-peer': member.id };
  const base = {
    peer: member.name,
    received: false,
    reconcilers: [],
    settled: false,
    note: '',
    failed: false,
  };
  const since = new Map<string, number>();
  let last: PeerProgress = base;
  let synced = false;

  /** For how long a thing has been so, milliseconds. */
  const lasting = (what: string, is: boolean): number => {
    if (!is) {
      since.delete(what);
      return 0;
    }
    const start = since.get(what) ?? clock.monotonic();
    since.set(what, start);
    return clock.monotonic() - start;
  };

  /** Its API is closed to clients, so what it has received is all that can be seen, by what it tells the others. */
  const fromOutside = async (): Promise<PeerProgress> => {
    const status = await client.get('/v1/cluster/status');
    const rows = status.peers;
    const row = rows.find((one) => one.id === member.id);
    const received = row?.lag === 0;
    const note = 'its API is internal, so its reconcilers cannot be queried';
    return { ...base, received, settled: received, note };
  };

  const look = async (): Promise<PeerProgress> => {
    if (member.api_access === 'internal') return fromOutside();
    const own = await services(client, member, ids);
    const received = [...wanted].every(([id, row]) => {
      const here = own.get(id);
      // Such a member is at neither end of the service, and sees only a part of it.
      if (member.lacksSites && row?.routes.some(hasSite)) return here !== undefined;
      return row === undefined ? here === undefined : here !== undefined && isSameConfig(here, row);
    });
    if (!received) return { ...base, note: 'waiting for gossip' };
    const live = [...own.values()].filter((row) => row !== undefined);
    // Where no service is left to ask about, a full pass says the same.
    if (live.length === 0 && !synced) {
      await client.post('/v1/cluster/sync', { headers, body: {} });
      synced = true;
    }
    const answer = await client.get('/v1/reconcilers', { headers });
    const loops = answer.reconcilers;
    const reconcilers = loops.map((loop) => stateOf(loop, live));
    const failed = reconcilers.filter(({ state }) => state === 'failed');
    const waiting = reconcilers.filter(({ state }) => state === 'pending');
    const failing = lasting('failed', failed.length > 0) > FAILURE_MS;
    const explained = waiting.length > 0 && waiting.every(({ reason }) => reason !== '');
    const passed = waiting.every(({ reconciler }) =>
      loops.some((loop) => loop.name === reconciler && loop.state === 'applied'),
    );
    const stuck = lasting('explained', failed.length === 0 && explained && passed) > REASON_MS;
    const done = failed.length === 0 && waiting.length === 0;
    return {
      peer: member.name,
      received,
      reconcilers,
      settled: done || failing || stuck,
      failed: failing,
      note: failing
        ? failed.map(({ reconciler, reason }) => `${reconciler}: ${reason}`).join('; ')
        : stuck
          ? waiting.map(({ reconciler, reason }) => `${reconciler}: ${reason}`).join('; ')
          : '',
    };
  };

  return async () => {
    if (last.settled) return last;
    try {
      last = await look();
      lasting('silent', false);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      const gone = lasting('silent', true) > SILENCE_MS;
      last = { ...last, settled: gone, failed: gone, note: error.message };
    }
    return last;
  };
}

/** The worst that a reconciler says of the services, or its own state where there is none to ask about. */
function stateOf(
  loop: ItemOf<Answer<'GET /v1/reconcilers'>['reconcilers']>,
  live: readonly Service[],
): ReconcilerStatus {
  const reconciler = show(loop, 'name');
  const own = live.flatMap((row) => readStatus(row.status).filter((one) => one.reconciler === reconciler));
  for (const state of ['failed', 'pending']) {
    const found = own.find((one) => one.state === state);
    if (found !== undefined) return found;
  }
  const state = own.length > 0 ? 'applied' : show(loop, 'state');
  const reason = state === 'failed' ? show(loop, 'last_error') : '';
  return { reconciler, state, reason };
}
