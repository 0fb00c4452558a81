import { silenceLimits } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { Link } from './links.ts';

/**
 * Bounds the time in which a dead peer is noticed. SWIM (detection.ts) counts failed pings, and slows them down after each failure,
 * so it takes minutes on a host with few peers. This part counts the time without any sign of life instead:
 *
 *   quiet --overdue--> probed once a second --no reply--> suspect --no reply--> unreachable
 *
 * The tunnel's probes are signs of life too, so an idle pair with a service needs no further ping.
 */
export interface Silence {
  /** The tunnel received an authenticated packet from the peer so long ago, ms. */
  heardInTunnel(link: Link, agoMs: number): void;
  isProbing(link: Link): boolean;
  /** Several probes in a row have had no reply. */
  isSuspect(link: Link): boolean;
  /** This host stood still for so long, ms. That time does not count as probing. */
  stalled(ms: number): void;
  /** The monotonic time at which a peer that this run has never heard is unreachable. */
  firstWordDue(link: Link): number;
  review(link: Link): void;
}

export interface SilenceDeps {
  readonly clock: MachineDeps['clock'];
  readonly localPeer: string;
  readonly peerCount: () => number;
  /** False leaves the peer to SWIM. */
  readonly isWatched: (link: Link) => boolean;
  /** The first probe waits for its reply until the end, for the sake of slow paths. The others are retries for lossy ones. */
  readonly probe: (link: Link, isFirst: boolean) => void;
  readonly suspect: (link: Link) => void;
  readonly giveUp: (link: Link, silentMs: number) => void;
}

export function createSilence(deps: SilenceDeps, heartbeat: number): Silence {
  const { clock } = deps;
  const tunnelHeardAt = new WeakMap<Link, number>();
  const probes = new WeakMap<
    Link,
    { readonly since: number; readonly stalledMs: number; isSuspect: boolean }
  >();
  /** In all, and the end of the last stall. */
  let [stalledMs, resumedAt] = [0, Number.NEGATIVE_INFINITY];

  const limitsOf = (link: Link) => silenceLimits(heartbeat, deps.peerCount(), deps.localPeer < link.peer);
  function firstWordDue(link: Link): number {
    const { overdue, unreachable } = limitsOf(link);
    return Math.max(link.awaitedAt ?? Number.POSITIVE_INFINITY, resumedAt) + overdue + unreachable;
  }

  return {
    firstWordDue,
    heardInTunnel: (link, agoMs) => void tunnelHeardAt.set(link, clock.monotonic() - agoMs),
    isProbing: (link) => link.state !== 'unreachable' && probes.has(link),
    isSuspect: (link) => link.state !== 'active' && probes.get(link)?.isSuspect === true,
    stalled(ms) {
      stalledMs += ms;
      resumedAt = clock.monotonic();
    },
    review(link) {
      const since = link.heardAt ?? link.awaitedAt;
      if (since === undefined || link.state === 'unreachable') return;
      const now = clock.monotonic();
      if (link.state === 'pending') {
        // The handshakes are its probes, and a refusal is a sign of life.
        if (link.attempted && !link.refused && now >= firstWordDue(link)) deps.giveUp(link, now - since);
        return;
      }
      const { overdue, suspect, unreachable } = limitsOf(link);
      const aliveAt = Math.max(since, tunnelHeardAt.get(link) ?? 0);
      // A peer that another member still reaches is not dead.
      if (now - aliveAt < overdue || (link.vouchedAt ?? 0) > aliveAt + overdue || !deps.isWatched(link))
        return void probes.delete(link);
      const known = probes.get(link);
      const run = known && known.since > aliveAt ? known : { since: now, stalledMs, isSuspect: false };
      probes.set(link, run);
      const probedMs = now - run.since - (stalledMs - run.stalledMs);
      // Replies may still wait in the sockets after a stall.
      if (probedMs >= unreachable && now - resumedAt >= suspect) return deps.giveUp(link, now - aliveAt);
      deps.probe(link, run !== known);
      if (run.isSuspect || probedMs < suspect) return;
      run.isSuspect = true;
      deps.suspect(link);
    },
  };
}
