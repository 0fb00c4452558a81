import { isLimited } from '../../../projections/roles.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { PeerReason } from '../../vocabulary/reasons/peer.ts';
import type { TransportFault } from '../failures.ts';
import type { Request } from '../messages.ts';
import {
  INDIRECT_PROBES,
  MAX_HEALTH_SCORE,
  OWN_LATENESS,
  PUSH_ALL_LIMIT,
  requestTimeout,
  retryUnreachable,
  suspicionTimeout,
  vouchLifetime,
} from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { MachineDeps } from './core.ts';
import { type Link, sample } from './links.ts';
import { faultReason } from './ways.ts';

export interface DetectionDeps {
  readonly machine: Pick<MachineDeps, 'clock' | 'random' | 'views'>;
  readonly links: ReadonlyMap<PeerId, Link>;
  readonly peerCount: () => number;
  /** Requests can be sent to it, and it keeps a session with the target. */
  readonly canProbe: (link: Link, target: Link) => boolean;
  readonly call: (link: Link, request: Request, done: (result: CallResult) => void) => void;
  /** A way through a third member is known, and is enough. */
  readonly isIndirect: (link: Link) => boolean;
  readonly isExcused: (link: Link) => boolean;
  readonly giveUp: (link: Link, reason: PeerReason) => void;
}

/**
 * Failure detection after SWIM: a peer whose probe fails is suspected, others are asked to look, and only silence towards all of
 * them ends it. Lifeguard: what this host's own slowness explains is not held against its peers.
 */
export interface Detection {
  /** A request of ours to the peer came back. */
  answered(): void;
  /** A probe of the peer failed. */
  silent(link: Link, fault: TransportFault | 'invalid'): void;
  /** Suspects the peer, and asks other members to probe it. */
  suspect(link: Link): void;
  /** Another member says that it reached the peer. */
  vouched(link: Link): void;
  /** Another member asks about a peer: it suspects it too. */
  suspectedBy(link: Link, by: Link): void;
  /** A timer of this host came this much after its time, ms. True if that shows that this host is slow. */
  late(ms: number): boolean;
  /** By what the limit of a request is multiplied (Lifeguard: 1 + local health score). */
  patience(): number;
  /** Until the next probe of the peer, ms, before jitter. */
  pause(link: Link): number;
}

export function createDetection(
  deps: DetectionDeps,
  { heartbeat }: { readonly heartbeat: number },
): Detection {
  /** The members that have suspected a peer since this host does. */
  const confirmedBy = new WeakMap<Link, Set<PeerId>>();
  const { links } = deps;
  const { clock, random } = deps.machine;
  /** Lifeguard: 0 when our own probes come back; grows when they do not, for then the fault may be ours. */
  let health = 0;
  /** Until then failures are put down to this host itself: its timers were late. */
  let slowUntil = Number.NEGATIVE_INFINITY;

  const mayConfirm = (peer: PeerId): boolean => !isLimited(deps.machine.views, peer);
  const confirm = (link: Link, by: PeerId): void => {
    if (!mayConfirm(by)) return;
    confirmedBy.set(link, (confirmedBy.get(link) ?? new Set<PeerId>()).add(by));
  };

  /** SWIM: others may reach the peer although we do not. Their answer comes as `probed`. */
  const probeIndirectly = (link: Link): void => {
    const candidates = [...links.values()].filter(
      (one) => one !== link && one.state === 'active' && deps.canProbe(one, link),
    );
    for (const one of sample(candidates, INDIRECT_PROBES, () => random.fraction()))
      deps.call(one, { kind: 'probe', target: link.peer }, (result) => {
        if (result.ok && result.reply.kind === 'ok' && result.reply.silent === true) confirm(link, one.peer);
      });
  };

  const beginSuspicion = (link: Link): number => {
    if (link.suspectSince === undefined) confirmedBy.delete(link);
    link.state = 'suspect';
    link.suspectSince ??= clock.monotonic();
    return link.suspectSince;
  };

  return {
    suspect(link) {
      beginSuspicion(link);
      probeIndirectly(link);
    },
    answered() {
      health = Math.max(0, health - 1);
    },
    silent(link, fault) {
      const now = clock.monotonic();
      // Whatever was under way while this host stood still says nothing about the peer.
      if (now < slowUntil || deps.isExcused(link)) return;
      // The silence of a star's other spokes says nothing about this host.
      if (link.state === 'unreachable' && !link.lost) return;
      health = Math.min(MAX_HEALTH_SCORE, health + 1);
      const reason = faultReason(fault);
      // What it was given up for stays the reason; the pings that go on only notice its return.
      if (link.state === 'unreachable') return;
      const since = beginSuspicion(link);
      const possible = [...links.keys()].filter((peer) => peer !== link.peer && mayConfirm(peer)).length;
      const limit = suspicionTimeout(heartbeat, deps.peerCount() + 1, {
        possible,
        given: confirmedBy.get(link)?.size ?? 0,
      });
      if (now - since < limit) {
        probeIndirectly(link);
        return;
      }
      const vouched = link.vouchedAt !== undefined && now - link.vouchedAt < vouchLifetime(heartbeat);
      if (vouched && !deps.isIndirect(link)) {
        link.reason = { ...reason, text: `responds to other members but not to this host: ${reason.text}` };
        probeIndirectly(link);
      } else {
        deps.giveUp(link, reason);
      }
    },
    vouched(link) {
      link.vouchedAt = clock.monotonic();
    },
    suspectedBy(link, by) {
      if (link.suspectSince !== undefined) confirm(link, by.peer);
    },
    late(ms) {
      if (ms < OWN_LATENESS * heartbeat) return false;
      health = Math.min(MAX_HEALTH_SCORE, health + 1);
      slowUntil = clock.monotonic() + requestTimeout(heartbeat) * (1 + health);
      for (const link of links.values()) {
        if (link.suspectSince === undefined) continue;
        link.suspectSince = clock.monotonic();
        confirmedBy.delete(link);
      }
      return true;
    },
    patience: () => 1 + health,
    pause(link) {
      const many = Math.max(1, Math.ceil(deps.peerCount() / PUSH_ALL_LIMIT));
      return link.state === 'unreachable'
        ? retryUnreachable(heartbeat)
        : heartbeat * Math.max(many, 1 + health);
    },
  };
}
