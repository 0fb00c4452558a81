import { awakeAfterChange, awakeAfterTraffic, restPatience, restPause } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

/**
 * Saves the heartbeats of an idle pair. A ping proposes a rest and its pong agrees. The proposer then pings seldom, and the other peer
 * only answers. Agents before 1.6 neither propose nor agree, so they get every heartbeat.
 */
export interface Rest {
  proposes(link: Link): boolean;
  /** A ping has come. `proposed`: with a proposal and this host's own digest. True if this host agrees. */
  pinged(link: Link, proposed: boolean): boolean;
  /** A pong has come. */
  ponged(link: Link, agreed: boolean): void;
  /** The pair's services have traffic. */
  wake(link: Link): void;
  /** The log has changed, or a peer is lost. */
  wakeAll(): void;
}

export function createRest(
  { clock, random }: Pick<MachineDeps, 'clock' | 'random'>,
  links: ReadonlyMap<unknown, Link>,
  { heartbeat, rests }: { readonly heartbeat: number; readonly rests: boolean },
): Rest {
  let allAwakeUntil = clock.monotonic() + awakeAfterChange(heartbeat);
  const proposes = (link: Link): boolean =>
    rests && clock.monotonic() >= Math.max(allAwakeUntil, link.awakeUntil);

  return {
    proposes,
    pinged(link, proposed) {
      const agrees = proposed && proposes(link);
      link.restsUntil = agrees ? clock.monotonic() + restPatience(heartbeat) : 0;
      // The pings of a peer that cannot be dialed are its only sign of life, and this host cannot ask for an earlier one.
      link.excusedUntil = link.dialable ? 0 : link.restsUntil;
      return agrees;
    },
    ponged(link, agreed) {
      const rested = agreed && proposes(link);
      link.restsUntil = rested
        ? clock.monotonic() + restPause(heartbeat) * (0.9 + 0.2 * random.fraction())
        : 0;
    },
    wake(link) {
      link.awakeUntil = clock.monotonic() + awakeAfterTraffic(heartbeat);
      link.restsUntil = 0;
    },
    wakeAll() {
      const now = clock.monotonic();
      // Spread over a heartbeat: a large cluster must not ping everybody at once.
      if (rests && now >= allAwakeUntil)
        for (const link of links.values())
          link.restsUntil = Math.min(link.restsUntil, now + random.fraction() * heartbeat);
      allAwakeUntil = now + awakeAfterChange(heartbeat);
    },
  };
}
