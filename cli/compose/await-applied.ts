import { setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '../../src/vocabulary/clock.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import type { Answer, ItemOf, Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { show, textOf } from '../fields.ts';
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
  readonly runId: string;
  readonly peers: readonly MemberState[];
  /** Ids of the services that were made or changed. */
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

/**
 * The id of the run's newest event. A member stores the events of an origin in order and folds them at once, so a member with this
 * event has the whole run. Answers about services cannot show that, because their fields differ between releases.
 */
async function lastEventOf(client: Client, runId: string): Promise<string> {
  let cursor: string | undefined;
  do {
    const page = await client.get('/v1/events', { query: { order: 'desc', limit: 50, cursor } });
    const last = page.events.find((event) => event.stream === 'config' && event.correlation_id === runId);
    if (last !== undefined) return last.id;
    cursor = textOf(page, 'next_cursor');
  } while (cursor !== undefined);
  throw new Failure(
    EXIT.general,
    `cannot wait for the peers: the agent's log has no event of run ${runId}. It may have been restored from a backup. Run the command again.`,
  );
}

/** Waits until every peer has received the changes and each of its reconcilers has applied them. */
export async function awaitApplied(request: AwaitRequest, deps: AwaitDeps): Promise<readonly PeerProgress[]> {
  const { client, clock, progress } = deps;
  const event = await patiently(clock, () => lastEventOf(client, request.runId));
  const began = clock.monotonic();
  const watchers = request.peers.map((member) => createWatcher(member, event, request.touched, deps));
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

/** Those of the services that a member has. */
async function services(client: Client, member: MemberState, ids: readonly string[]): Promise<Service[]> {
  const headers = { 'x-arctic-peer': member.id };
  if (ids.length > ONE_BY_ONE) {
    const all = new Map<string, Service>();
    let cursor: string | undefined;
    do {
      const page = await client.get('/v1/services', { headers, query: { limit: 500, cursor } });
      const rows = page.services;
      for (const row of rows) all.set(show(row, 'id'), row);
      cursor = textOf(page, 'next_cursor');
    } while (cursor !== undefined);
    return ids.flatMap((id) => all.get(id) ?? []);
  }
  const rows = await Promise.all(
    ids.map(async (id) => {
      const { status, body } = await client.call('GET', `/v1/services/${id}`, { headers, accept: [404] });
      return status === 404 ? [] : [body];
    }),
  );
  return rows.flat();
}

function createWatcher(
  member: MemberState,
  event: string,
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
    const { status } = await client.call('GET', `/v1/events/${event}`, { headers, accept: [404] });
    // A changed service may come from a third host, whose events travel separately.
    const live = status === 404 ? undefined : await services(client, member, ids);
    if (live?.length !== ids.length) return { ...base, note: 'waiting for gossip' };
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
      received: true,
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
