/** The state of each peer as this host sees it, and the reason for it. Only transitions become events. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { isBehindNat } from '../../../projections/desired/site-networks.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { type PeerReason, peerReason } from '../../vocabulary/reasons/peer.ts';
import type { PeerObservation } from '../contract.ts';
import type { HandshakeFailure } from '../failures.ts';
import { HANDSHAKE_TRIES, redialPause, retryHandshake, SKEW_LIMIT, wayLifetime } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Hearsay } from './hearsay.ts';
import type { Link } from './links.ts';
import type { Rest } from './rest.ts';
import type { Silence } from './silence.ts';
import { nextSkew, type Skew, type SkewBounds } from './skew.ts';

interface PeerStatesDeps extends Pick<Silence, 'firstWordDue'> {
  readonly machine: MachineDeps;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly rest: Pick<Rest, 'wake' | 'wakePartnersOf'>;
  readonly hearsay: Pick<Hearsay, 'mayBeIndirect' | 'isUnrelated'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly jitter: (ms: number) => number;
}

export interface PeerStates {
  /** An authentic word of the peer came in. */
  heard(link: Link, skew: SkewBounds): void;
  setUnreachable(link: Link, reason: PeerReason, failure?: HandshakeFailure): void;
  /** Records an unreachable peer as lost, unless a third member reaches it or may still say so. */
  judge(link: Link): void;
  /** A third member reaches the peer, and this host needs no session with it. */
  isIndirect(link: Link): boolean;
  reportSkew(peer: PeerId, ms: number): void;
  /** The state that operators see. */
  stateOf(link: Link): Pick<PeerObservation, 'state' | 'reason' | 'reason_code'>;
}

const BEFORE_RESTORE: readonly PeerReason['code'][] = ['not_bootstrapped', 'invalid_signature'];

/** A NAT, or another host with the same private address, fails a dial in these ways. */
const DIAL_FAULTS: readonly PeerReason['code'][] = [
  'refused',
  'reset',
  'no_route',
  'not_arctic',
  'unverified',
];

export function createPeerStates(deps: PeerStatesDeps, heartbeat: number): PeerStates {
  const { links, record, jitter } = deps;
  const { clock, identity, report, views } = deps.machine;
  const viewOf = (link: Link) => views.peers.get(link.peer);

  const setUnreachable = (link: Link, reason: PeerReason, failure?: HandshakeFailure): void => {
    // A final refusal is not authenticated either, so it does not silence a peer for ever.
    // An empty agent, or one with another key, often stands at a peer's address just before the peer is restored there.
    const isFinal = failure?.retry === false && !BEFORE_RESTORE.includes(reason.code);
    const pause = retryHandshake(heartbeat, links.size) * (isFinal ? 10 : 1);
    // A spoke of a star would otherwise dial every other spoke twice a minute.
    const rarely = isIndirect(link) ? redialPause(heartbeat, Math.max(0, link.tries - HANDSHAKE_TRIES)) : 0;
    link.nextTryAt = clock.monotonic() + jitter(Math.max(pause, rarely));
    link.suspectSince = undefined;
    link.reason = reason;
    link.gap = undefined;
    if (link.state === 'unreachable') return;
    if (link.state === 'pending' && [...links.values()].some((one) => one !== link && !one.lost))
      link.undecidedUntil = Math.min(clock.monotonic() + wayLifetime(heartbeat), deps.firstWordDue(link));
    // The members have given up on it too.
    if (link.state === 'suspect' && !link.isVouched) link.vouchedUntil = 0;
    link.state = 'unreachable';
    link.direct = false;
    // The other members are asked about it in heartbeats.
    deps.rest.wakePartnersOf(link);
    judge(link, failure);
  };

  const isIndirect = (link: Link): boolean =>
    clock.monotonic() < link.vouchedUntil && deps.hearsay.mayBeIndirect(link);

  /** Two sites behind NAT can have the same private address. This host then dials itself, and the peer's key is not at fault. */
  const reasonOf = (link: Link): PeerReason | null => {
    const [{ reason, lastWay }, view] = [link, viewOf(link)];
    if (reason === null || view === undefined) return reason;
    const isUndialable = lastWay ? lastWay.by === 'held' : isBehindNat(view);
    if (isUndialable && DIAL_FAULTS.includes(reason.code)) return peerReason('silent');
    return reason.code === 'invalid_signature' &&
      view.address === views.peers.get(identity.peerId)?.address &&
      [...links.values()].some(({ holds }) => holds)
      ? peerReason('same_private_address')
      : reason;
  };

  const setFound = (link: Link): void => {
    link.lost = false;
    if (link.recorded !== 'loss') return;
    link.recorded = 'contact';
    record([{ type: 'peer.reachable', entity: link.peer, data: { peer_id: link.peer } }]);
    report('info', 'peer is reachable again', { peer: link.peer });
  };

  const judge = (link: Link, failure?: HandshakeFailure): void => {
    const undecided =
      !link.lost && clock.monotonic() < link.undecidedUntil && deps.hearsay.mayBeIndirect(link);
    const lost = !undecided && !isIndirect(link);
    if (!lost) {
      if (!link.lost) return;
      // A member hears it again, so this host may too.
      link.nextTryAt = link.nextPingAt = 0;
      setFound(link);
      return;
    }
    // A new service needs a session with the peer.
    if (!link.lost && link.isVouched) link.nextTryAt = 0;
    link.lost = true;
    if (link.recorded === 'loss' || deps.hearsay.isUnrelated(link)) return;
    link.recorded = 'loss';
    const reason = (reasonOf(link) ?? peerReason('silent')).text;
    const address = viewOf(link)?.address ?? null;
    record([
      ...(failure === undefined
        ? []
        : [
            {
              type: 'handshake.failed',
              entity: link.peer,
              data: { peer_id: link.peer, address, reason },
            } satisfies AnyNewEvent,
          ]),
      { type: 'peer.unreachable', entity: link.peer, data: { peer_id: link.peer, reason } },
    ]);
    report('warn', 'peer is unreachable', { peer: link.peer, reason });
  };

  const heard: PeerStates['heard'] = (link, skew) => {
    link.lastSeenAt = clock.now();
    link.heardAt = clock.monotonic();
    link.suspectSince = undefined;
    link.tries = 0;
    link.refused = false;
    if (link.state !== 'active') {
      if (link.state === 'unreachable') {
        link.nextTryAt = 0;
        // The engines seldom probe a dead standby. A new session makes them try at once.
        link.renew ||= [identity.peerId, link.peer].some(
          (id) => views.peers.get(id)?.standby_uplinks?.length,
        );
      }
      link.state = 'active';
      link.reason = null;
      link.vouchedUntil = 0;
      link.undecidedUntil = 0;
      if (link.lost) setFound(link);
    }
    noteSkew(link, skew);
  };

  /** The late requests of skew.ts, and the peers whose skew has been reported. */
  const [lateRequests, skewReported] = [new WeakMap<Link, Skew['late']>(), new WeakSet<Link>()];
  const noteSkew = (link: Link, bounds: SkewBounds): void => {
    const { ms, late } = nextSkew({ ms: link.skew, late: lateRequests.get(link) }, bounds, clock.monotonic());
    if (late !== undefined && !lateRequests.has(link)) {
      deps.rest.wake(link);
      link.nextPingAt = 0;
    }
    link.skew = ms;
    if (late === undefined) lateRequests.delete(link);
    else lateRequests.set(link, late);
    const skew = ms ?? 0;
    const excessive = Math.abs(skew) > SKEW_LIMIT;
    if (excessive && !skewReported.has(link)) reportSkew(link.peer, skew);
    skewReported[excessive ? 'add' : 'delete'](link);
  };

  const reportSkew: PeerStates['reportSkew'] = (peer, ms) => {
    record([{ type: 'clock.skew_detected', entity: peer, data: { peer_id: peer, skew_ms: Math.round(ms) } }]);
    report('warn', 'clocks differ by more than 60 s; synchronize them (chrony, systemd-timesyncd)', {
      peer,
      skew_ms: Math.round(ms),
    });
  };

  return {
    heard,
    setUnreachable,
    judge,
    isIndirect,
    reportSkew,
    stateOf(link) {
      const [{ state }, reason] = [link, reasonOf(link)];
      const why = { reason: reason?.text ?? null, reason_code: reason?.code };
      if (state === 'active' || state === 'suspect') return { state: 'active', ...why };
      if (link.lost) return { state, ...why };
      return isIndirect(link) ? { state: 'active', reason: null } : { state: 'pending', ...why };
    },
  };
}
