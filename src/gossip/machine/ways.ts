import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { type PeerReason, peerReason } from '../../vocabulary/reasons/peer.ts';
import type { Way } from '../contract.ts';
import type { TransportFault } from '../failures.ts';
import { heldEndpoint, splicedEndpoint } from '../held/endpoint.ts';
import { leaveStandby, redialPause, requestTimeout, WAY_SEARCH, wayLifetime } from '../parameters.ts';
import type { CallResult, Channel } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { withFormer } from './former-endpoints.ts';
import { endpointsOf, type Link } from './links.ts';
import { withUplinks } from './uplink-endpoints.ts';

/**
 * Chooses the way to a peer's API: a dial while dials are answered, else the connections that the peer holds (holding.ts), else
 * a third member (hearsay.ts). Gossip itself uses only the first two, so a hub's connections grow with the number of its spokes, and
 * not with its square.
 */
export interface Ways {
  /**
   * Runs a request over the best way, and again if the peer opens a better one meanwhile. `settle` takes the reason of a failure.
   * It answers false when the request was repeated, and its result is then to be ignored.
   */
  attempt(
    link: Link,
    run: (endpoints: readonly string[], settle: (fault?: PeerReason) => boolean) => void,
  ): void;
  /** The peer has left spares of a new generation. */
  held(peer: PeerId): void;
  /** False for a machine without `MachineDeps.held`. */
  readonly canHold: boolean;
  /** This host has a way of its own to the peer, or had one a moment ago. */
  isOpen(link: Link): boolean;
  reachedBy(link: Link): 'direct' | 'held' | 'member' | null;
  /** The endpoint to dial, also after a lost heartbeat. The caller must have the peer prove its identity there. */
  dialed(peer: PeerId): string | undefined;
  /** Tries the peer now if no way is known. */
  find(link: Link, done: (way: Way) => void): void;
  tick(): void;
}

export interface WaysDeps {
  readonly machine: MachineDeps;
  readonly channel: Channel;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly contact: (link: Link, done: () => void) => void;
  /** `link.direct` has changed. */
  readonly onDirect: (link: Link) => void;
}

const SEARCH_PAUSE = 50;
const NOTHING = { kind: 'offer' as const, vector: [] };

export const faultReason = (fault: TransportFault | 'invalid' | 'no_session'): PeerReason =>
  peerReason(fault === 'invalid' || fault === 'no_session' ? 'unverified' : fault);

/** Undefined after an answer. */
export const faultOf = (result: CallResult): PeerReason | undefined =>
  result.ok ? undefined : faultReason(result.fault);

export const wayThrough = (peer: PeerId, thirds: readonly PeerId[]): Way => ({
  by: 'member',
  endpoints: thirds.map((third) => splicedEndpoint(peer, third)),
});

export function createWays(deps: WaysDeps, { heartbeat }: { readonly heartbeat: number }): Ways {
  const { links } = deps;
  const { clock, random, views, held } = deps.machine;
  /** Requests under way, each with the step that repeats it. */
  const underWay = new Map<Link, Set<() => void>>();
  /** When a peer that holds connections is dialed again, and how often that has failed. */
  const redials = new WeakMap<Link, { at: number; failures: number }>();
  /** When the active uplinks of a peer are tried that is dialed at a standby. */
  const leaves = new WeakMap<Link, number>();
  const searches = new Map<Link, ((way: Way) => void)[]>();

  const canHold = held !== undefined;

  const heldOf = (link: Link): string | undefined => {
    const generation = link.direct ? undefined : held?.generationOf(link.peer);
    return generation && heldEndpoint(link.peer, generation);
  };

  const uplinksOf = (link: Link) => {
    const view = views.peers.get(link.peer);
    const hosts = view?.uplinks && deps.machine.uplinkHosts?.(link.peer);
    return view && hosts && withUplinks(view, endpointsOf(view, link), hosts);
  };

  /** A peer that can dial this host chooses its own uplink, and holds connections over it. */
  const needsStandby = ({ state, holdAskedAt, suspectSince }: Link): boolean =>
    state !== 'active' ||
    holdAskedAt !== undefined ||
    clock.monotonic() - (suspectSince ?? Infinity) > heartbeat;

  const addressesOf = (link: Link): readonly string[] => withFormer(declaredOf(link), link);

  const declaredOf = (link: Link): readonly string[] => {
    const uplinks = uplinksOf(link);
    if (uplinks !== undefined) {
      const all = [
        ...uplinks.active,
        ...(uplinks.active.length === 0 || needsStandby(link) ? uplinks.standby : []),
      ];
      return [...new Set([...all.filter((url) => url === link.lastEndpoint), ...all])];
    }
    const listed = endpointsOf(views.peers.get(link.peer), link);
    return listed.length > 0 || link.lastEndpoint === undefined ? listed : [link.lastEndpoint];
  };

  const noteDial = (link: Link, fault: PeerReason | undefined): void => {
    link.dialFault = fault;
    if (link.direct === (fault === undefined)) return;
    link.direct = fault === undefined;
    deps.onDirect(link);
  };

  const attempt: Ways['attempt'] = (link, run) => {
    const endpoint = heldOf(link);
    const all = underWay.get(link) ?? new Set();
    const leave = (): boolean => {
      const had = all.delete(repeat);
      if (had && all.size === 0) underWay.delete(link);
      return had;
    };
    const repeat = (): void => {
      if (heldOf(link) !== endpoint && leave()) attempt(link, run);
    };
    underWay.set(link, all.add(repeat));
    run(endpoint === undefined ? addressesOf(link) : [endpoint], (fault) => {
      if (!leave()) return false;
      if (endpoint === undefined) noteDial(link, fault);
      return true;
    });
  };

  /** A failure says nothing about the peer: another agent may have its private address. */
  const redial = (link: Link, failures: number): void => {
    const next = { at: Number.POSITIVE_INFINITY, failures: failures + 1 };
    redials.set(link, next);
    deps.channel.call(link.peer, addressesOf(link), NOTHING, requestTimeout(heartbeat), (result) => {
      next.at = clock.monotonic() + redialPause(heartbeat, failures) * (0.9 + 0.2 * random.fraction());
      if (!result.ok || links.get(link.peer) !== link) return;
      link.lastEndpoint = result.endpoint ?? link.lastEndpoint;
      redials.delete(link);
      noteDial(link, undefined);
    });
  };

  /** Moves gossip and its spares from the peer's standby to an active uplink that answers. */
  const tryActive = (link: Link): void => {
    const uplinks = link.direct ? uplinksOf(link) : undefined;
    if (!uplinks?.standby.includes(link.lastEndpoint ?? '')) return void leaves.delete(link);
    const at = leaves.get(link) ?? clock.monotonic() + leaveStandby(heartbeat);
    leaves.set(link, clock.monotonic() < at ? at : Number.POSITIVE_INFINITY);
    if (clock.monotonic() < at) return;
    deps.channel.call(link.peer, uplinks.active, NOTHING, requestTimeout(heartbeat), (result) => {
      leaves.delete(link);
      if (!result.ok || links.get(link.peer) !== link) return;
      link.lastEndpoint = result.endpoint ?? link.lastEndpoint;
      deps.onDirect(link);
    });
  };

  const ownWay = (link: Link): 'direct' | 'held' | undefined =>
    link.direct ? 'direct' : heldOf(link) === undefined ? undefined : 'held';

  const wayOf = (link: Link): Way | undefined => {
    if (link.direct && link.lastEndpoint !== undefined) return { by: 'direct', endpoint: link.lastEndpoint };
    const endpoint = heldOf(link);
    if (endpoint !== undefined) return { by: 'held', endpoints: [endpoint] };
    // The third member names the target's certificate, so it could read the request.
    const thirds = link.through.filter((third) => !isLimited(deps.machine.views, third));
    if (thirds.length > 0) return wayThrough(link.peer, thirds);
    if (link.through.length > 0)
      return { by: 'none', fault: 'only limited members reach it, and requests do not pass through them' };
    // A limited member must not have requests sent to an address of its choice.
    return canHold || isLimited(deps.machine.views, link.peer) ? undefined : { by: 'address' };
  };

  const search = (link: Link): void => {
    const limit = clock.monotonic() + WAY_SEARCH;
    let tried = false;
    const look = (): void => {
      const way = wayOf(link);
      // An active peer that this host has not been dialing is about to hold a connection.
      const expected = link.state === 'active' && link.lastWay?.by !== 'direct';
      if (way === undefined && (!tried || expected) && clock.monotonic() < limit)
        return void clock.after(SEARCH_PAUSE, look);
      const waiting = searches.get(link) ?? [];
      searches.delete(link);
      const { code, text } = link.dialFault ?? faultReason('timeout');
      for (const done of waiting) done(way ?? { by: 'none', fault: text, code });
    };
    deps.contact(link, () => {
      tried = true;
    });
    look();
  };

  return {
    attempt,
    canHold,
    held(peer) {
      const link = links.get(peer);
      if (link === undefined) return;
      // The peer may have changed its line.
      redials.delete(link);
      link.nextTryAt = 0;
      link.nextPingAt = 0;
      for (const repeat of [...(underWay.get(link) ?? [])]) repeat();
    },
    isOpen: ({ state, lastWay, suspectSince }) =>
      (state === 'active' || clock.monotonic() - (suspectSince ?? -Infinity) < 2 * heartbeat) &&
      lastWay !== undefined &&
      clock.monotonic() - lastWay.at < wayLifetime(heartbeat),
    reachedBy: (link) =>
      (link.state === 'unreachable' ? undefined : ownWay(link)) ??
      (link.through.length > 0 ? 'member' : null),
    dialed(peer) {
      const link = links.get(peer);
      const dials = link && (ownWay(link) ?? link.lastWay?.by) === 'direct';
      return dials ? link.lastEndpoint : undefined;
    },
    find(link, done) {
      const way = wayOf(link);
      if (way !== undefined) return done(way);
      const waiting = searches.get(link);
      if (waiting !== undefined) return void waiting.push(done);
      searches.set(link, [done]);
      search(link);
    },
    tick() {
      if (held === undefined) return;
      const now = clock.monotonic();
      for (const link of links.values()) {
        const by = ownWay(link);
        if (by !== undefined) link.lastWay = { by, at: now };
        const { at, failures } = redials.get(link) ?? { at: now, failures: 0 };
        if (by === 'held' && now >= at) redial(link, failures);
        tryActive(link);
      }
    },
  };
}
