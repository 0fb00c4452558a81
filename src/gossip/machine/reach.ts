import { isDeepStrictEqual } from 'node:util';
import { apiPortOf, dataEndpointsOf } from '../../../projections/data-endpoint.ts';
import { memoEach, memoLast } from '../../../projections/desired/memo.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { DataPlaneTry } from '../../engines/reach/contract.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { DataEndpoint, DataPort } from '../../vocabulary/net/data-ports.ts';
import type { ClosedPort } from '../contract.ts';
import type { DataPortMessage, Reply, Request } from '../messages.ts';
import {
  MAX_REACH_LIMIT,
  REACH_ANSWERING,
  REACH_LIMIT,
  REACH_POLL,
  REACH_ROUND_TRIPS,
  retryUnreachable,
} from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { addressEndpoints, type Link } from './links.ts';

/** Whether both ways are open for the traffic itself, which the ways between the APIs do not tell. */
export interface Reach {
  /** Where the data planes may dial a peer, the recorded address first. */
  listed(peer: PeerId): readonly DataEndpoint[];
  /** The port at which the peer's API takes links at one of those hosts. */
  apiPort(peer: PeerId, host: string): number | undefined;
  /** Where the data planes dial a peer. */
  endpointOf(peer: PeerId): DataEndpoint | undefined;
  /** Tries both ways, and notes the closed ports; `done` when that is known, or cannot be. */
  test(link: Link, done: () => void): void;
  closedOf(link: Link): readonly ClosedPort[];
  /** The peer tests; this side tries its own way to it meanwhile. */
  answer(link: Link, request: Extract<Request, { kind: 'reach' }>): Reply;
  /** What was closed is tried again now and then. */
  tick(): void;
  stop(): void;
}

export interface ReachDeps {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
}

/** Ports that are closed from this host to the peer, and back. */
interface Found {
  readonly out: readonly DataPort[];
  readonly in: readonly DataPort[];
}

const isTcp = ({ protocol }: DataPort): boolean => protocol === 'tcp';
const tunnelAt = (at: DataEndpoint): DataPort => ({ protocol: 'udp', port: at.tunnel_port });

/**
 * Those of the ports `closed` at one end that the traffic misses although the other end can dial back. The links and the holes for
 * KCP then come from the end that cannot be dialed, and the tunnel follows whichever end it hears.
 */
function missed(
  closed: readonly DataPort[],
  back: readonly DataPort[],
  isTunnel: (port: DataPort) => boolean,
) {
  const isCalledBack = closed.some(isTcp) && !back.some(isTcp);
  return closed.filter((port) => (isTunnel(port) ? back.some(isTunnel) : !isCalledBack));
}

/** `out: "udp 61000"`: of the peer, and `in`: of this host. */
const named = (closed: readonly ClosedPort[]): Readonly<Record<string, string>> =>
  Object.fromEntries(
    (['out', 'in'] as const).map((way) => [
      way,
      closed
        .filter(({ direction }) => direction === way)
        .map(({ protocol, port, host }) => `${protocol} ${port} of ${host}`)
        .join(', '),
    ]),
  );

export function createReach(deps: ReachDeps, options: { readonly heartbeat: number }): Reach {
  const { machine, links, call } = deps;
  const { clock, random, identity, report, views } = machine;
  const plane = machine.dataPlane;
  /** Tests of this host under way, by peer. */
  const testing = new Map<PeerId, DataPlaneTry>();
  /** Tests of peers. */
  const answering = new Map<PeerId, { readonly token: string; readonly attempt: DataPlaneTry; at: number }>();
  /** When what is closed is tried again, monotonic ms. */
  const due = new Map<PeerId, number>();
  const closedPorts = new WeakMap<Link, readonly ClosedPort[]>();
  const closedOf: Reach['closedOf'] = (link) => closedPorts.get(link) ?? [];

  /** Traffic follows gossip to a hint. If that address is silent, it may find the recorded one, or the one before a wrong change. */
  const viewOf = (peer: PeerId) => {
    const view = views.peers.get(peer);
    const { hints, formerEndpoint: former } = links.get(peer) ?? {};
    if (view === undefined || (hints?.proved ?? former) === undefined) return view;
    const endpoints = [view.endpoints, addressEndpoints(view.address), former ?? []].flat();
    return { ...view, address: hints?.proved ?? view.address, endpoints };
  };
  const listerOf = memoEach((view: PeerView) =>
    memoLast((dialed: string | undefined) => (plane ? dataEndpointsOf(view, dialed) : [])),
  );
  const listed: Reach['listed'] = (peer) => {
    const view = viewOf(peer);
    return view ? listerOf(view)(links.get(peer)?.lastEndpoint) : [];
  };
  const apiPort: Reach['apiPort'] = (peer, host) => {
    const view = viewOf(peer);
    return view && apiPortOf(view, host);
  };
  const endpointOf: Reach['endpointOf'] = (peer) => plane?.inUse?.(peer) ?? listed(peer)[0];

  /** `isWhole`: both directions were tried. */
  const note = (link: Link, found: Found, again: number, isWhole = true): void => {
    const [there, here] = [endpointOf(link.peer), endpointOf(identity.peerId)];
    if (there === undefined || here === undefined) return;
    // The peer may have dialed this host at its inside port.
    const tunnels = [there.tunnel_port, here.tunnel_port, plane?.ports.tunnel_port];
    const isTunnel = (one: DataPort): boolean => !isTcp(one) && tunnels.includes(one.port);
    const out = isWhole ? missed(found.out, found.in, isTunnel) : found.out;
    const into = isWhole ? missed(found.in, found.out, isTunnel) : found.in;
    const before = closedOf(link);
    const closed = [
      ...out.map((port) => ({ ...port, direction: 'out' as const, host: there.host })),
      ...into.map((port) => ({ ...port, direction: 'in' as const, host: here.host })),
    ];
    closedPorts.set(link, closed);
    if (closed.length > 0) due.set(link.peer, clock.monotonic() + again * (0.9 + 0.2 * random.fraction()));
    else due.delete(link.peer);
    if (isDeepStrictEqual(closed, before)) return;
    if (closed.length === 0) report('info', 'the ports that the traffic needs are open', { peer: link.peer });
    else
      report('warn', 'ports that the traffic needs are closed', {
        peer: link.peer,
        ...named(closed),
      });
  };

  const endAnswering = (peer: PeerId): void => {
    answering.get(peer)?.attempt.end();
    answering.delete(peer);
  };

  const test: Reach['test'] = (link, done) => {
    const [there, here] = [endpointOf(link.peer), endpointOf(identity.peerId)];
    if (plane === undefined || there === undefined || here === undefined || testing.has(link.peer)) {
      done();
      return;
    }
    const token = Buffer.from(random.bytes(16)).toString('hex');
    const attempt = plane.try(link.peer, there, token);
    testing.set(link.peer, attempt);
    const startedAt = clock.monotonic();
    let theirs: Extract<Reply, { kind: 'reached' }> | undefined;
    /** The peer does not know this host's address yet, so it cannot try. */
    let deaf = false;
    /** The ports of an agent that has died look closed, too. */
    let isAlive = false;
    /** The slowest answer to a question, ms. The tries of the ports wait in the same queue. */
    let roundTrip = 0;

    const conclude = (): void => {
      if (!isAlive) return void due.set(link.peer, clock.monotonic() + retryUnreachable(options.heartbeat));
      const out = [...(attempt.closed() ?? []), ...(theirs?.heard === false ? [tunnelAt(there)] : [])];
      const into =
        theirs === undefined ? [] : [...(theirs.closed ?? []), ...(attempt.heard() ? [] : [tunnelAt(here)])];
      note(link, { out, in: into }, retryUnreachable(options.heartbeat), theirs?.closed != null);
      if (theirs !== undefined) call(link, { kind: 'reach', token, found: { out, in: into } }, () => {});
    };
    const finish = (): void => {
      if (links.get(link.peer) === link) conclude();
      attempt.end();
      testing.delete(link.peer);
      done();
    };
    const ask = (): void => {
      // Stopped meanwhile.
      if (testing.get(link.peer) !== attempt) return;
      const known = theirs !== undefined && theirs.closed !== null && theirs.heard && attempt.heard();
      const askedAt = clock.monotonic();
      const isOpen = known && theirs?.closed?.length === 0 && attempt.closed()?.length === 0;
      const hasWaited = askedAt - startedAt >= Math.min(REACH_ROUND_TRIPS * roundTrip, MAX_REACH_LIMIT);
      const over = askedAt - startedAt >= REACH_LIMIT;
      if (isOpen || (hasWaited && (over || ((known || deaf) && attempt.closed() !== undefined)))) {
        finish();
        return;
      }
      if (deaf) {
        clock.after(REACH_POLL, ask);
        return;
      }
      call(link, { kind: 'reach', token }, (result) => {
        isAlive = result.ok;
        if (result.ok) roundTrip = Math.max(roundTrip, clock.monotonic() - askedAt);
        if (result.ok && result.reply.kind === 'reached') theirs = result.reply;
        else deaf = theirs === undefined && result.ok;
        clock.after(REACH_POLL, ask);
      });
    };
    ask();
  };

  return {
    closedOf,
    listed,
    apiPort,
    endpointOf,
    test,
    answer(link, { token, found }) {
      const there = endpointOf(link.peer);
      if (plane === undefined || there === undefined) return { kind: 'ok' };
      const now = clock.monotonic();
      let current = answering.get(link.peer);
      if (found !== undefined) {
        if (current?.token !== token) return { kind: 'ok' };
        endAnswering(link.peer);
        // The peer tries again before this side would.
        note(link, { out: found.in, in: found.out }, 2 * retryUnreachable(options.heartbeat));
        return { kind: 'ok' };
      }
      if (current === undefined || current.token !== token) {
        // One who asks without end must not make this host dial without end.
        if (current !== undefined && now - current.at < REACH_LIMIT / 4)
          return { kind: 'reached', closed: null, heard: false };
        endAnswering(link.peer);
        const attempt = plane.try(link.peer, there, token);
        current = { token, attempt, at: now };
        answering.set(link.peer, current);
      }
      return {
        kind: 'reached',
        closed: current.attempt.closed()?.map((port): DataPortMessage => port) ?? null,
        heard: current.attempt.heard(),
      };
    },
    tick() {
      const now = clock.monotonic();
      for (const [peer, { at }] of [...answering]) if (now - at > REACH_ANSWERING) endAnswering(peer);
      for (const [peer, at] of [...due]) {
        if (now < at) continue;
        const link = links.get(peer);
        due.delete(peer);
        if (link === undefined || closedOf(link).length === 0) continue;
        // A tunnel over TCP tries UDP itself, for far fewer bytes.
        if (link.state === 'active' && plane?.isWithoutUdp?.(peer) !== true) test(link, () => {});
        else due.set(peer, now + retryUnreachable(options.heartbeat));
      }
    },
    stop() {
      for (const attempt of testing.values()) attempt.end();
      testing.clear();
      for (const peer of [...answering.keys()]) endAnswering(peer);
      due.clear();
    },
  };
}
