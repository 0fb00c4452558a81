import { awakeAfterChange, awakeAfterTraffic, pingInterval, restPatience, restPause } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';
import type { Pairing } from './pairing.ts';

/**
 * Saves the heartbeats of an idle pair. A ping proposes a rest and its pong agrees. The proposer then pings seldom, and the other peer
 * only answers.
 */
export interface Rest {
  proposes(link: Link): boolean;
  /** A ping has come. `proposed`: with a proposal and this host's own digest. True if this host agrees. */
  pinged(link: Link, proposed: boolean): boolean;
  /** A pong has come. */
  ponged(link: Link, agreed: boolean): void;
  /** A ping has had no answer. */
  unanswered(link: Link): void;
  /** No ping is due now. */
  isResting(link: Link): boolean;
  /** The peer rests and cannot be dialed, so its silence is no reason for suspicion. */
  isExcused(link: Link): boolean;
  /** The way to the peer has changed, so no new rest begins for a while. */
  keepAwake(link: Link): void;
  /** The pair's services have traffic. */
  wake(link: Link): void;
  /** The log has changed. */
  wakeAll(): void;
  /** This peer may be lost. Heartbeats ask the members that keep a session with it, and the other pairs rest on. */
  wakePartnersOf(lost: Link): void;
}

export interface RestDeps extends Pick<MachineDeps, 'clock' | 'random'> {
  readonly links: ReadonlyMap<unknown, Link>;
  readonly pairing: () => Pairing;
  readonly peerCount: () => number;
}

export function createRest(
  { clock, random, links, pairing, peerCount }: RestDeps,
  { heartbeat, rests }: { readonly heartbeat: number; readonly rests: boolean },
): Rest {
  let allAwakeUntil = clock.monotonic() + awakeAfterChange(heartbeat);
  /** Monotonic times: no rest begins before the first, no ping leaves before the second, no suspicion begins before the third. */
  const times = new WeakMap<
    Link,
    { awakeUntil: number; restsUntil: number; excusedUntil: number; dialable: boolean }
  >();
  function of(link: Link) {
    const own = times.get(link) ?? { awakeUntil: 0, restsUntil: 0, excusedUntil: 0, dialable: false };
    times.set(link, own);
    return own;
  }
  const proposes = (link: Link): boolean =>
    rests && clock.monotonic() >= Math.max(allAwakeUntil, of(link).awakeUntil);
  /** Spread over the pause between two pings: a large cluster must not ping everybody at once. */
  function endRest(link: Link): void {
    if (!rests) return;
    const at = clock.monotonic() + random.fraction() * pingInterval(heartbeat, peerCount());
    of(link).restsUntil = Math.min(of(link).restsUntil, at);
  }
  function keepAwake(link: Link): void {
    of(link).awakeUntil = clock.monotonic() + awakeAfterChange(heartbeat);
  }

  return {
    proposes,
    pinged(link, proposed) {
      const agrees = proposed && proposes(link);
      of(link).restsUntil = agrees ? clock.monotonic() + restPatience(heartbeat, peerCount()) : 0;
      // The pings of a peer that cannot be dialed are its only sign of life, and this host cannot ask for an earlier one.
      of(link).excusedUntil = of(link).dialable ? 0 : of(link).restsUntil;
      return agrees;
    },
    ponged(link, agreed) {
      of(link).dialable = true;
      const rested = agreed && proposes(link);
      of(link).restsUntil = rested
        ? clock.monotonic() + restPause(heartbeat) * (0.9 + 0.2 * random.fraction())
        : 0;
    },
    unanswered(link) {
      of(link).dialable = false;
    },
    isResting: (link) => clock.monotonic() < (times.get(link)?.restsUntil ?? 0),
    isExcused: (link) => clock.monotonic() < (times.get(link)?.excusedUntil ?? 0),
    keepAwake,
    wake(link) {
      of(link).awakeUntil = Math.max(of(link).awakeUntil, clock.monotonic() + awakeAfterTraffic(heartbeat));
      of(link).restsUntil = 0;
    },
    wakeAll() {
      if (clock.monotonic() >= allAwakeUntil) for (const link of links.values()) endRest(link);
      allAwakeUntil = clock.monotonic() + awakeAfterChange(heartbeat);
    },
    wakePartnersOf(lost) {
      const partners = pairing()
        .partnersOf(lost.peer)
        .flatMap((peer) => links.get(peer) ?? []);
      for (const link of [lost, ...partners]) {
        endRest(link);
        keepAwake(link);
      }
    },
  };
}
