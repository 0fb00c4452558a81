import type { PeerId } from '../../vocabulary/brand.ts';
import type { Tips } from './tips.ts';

/** An event that only one of two peers holds. Following one event tells a standstill from the brief lag of a busy cluster. */
export interface Gap {
  readonly origin: PeerId;
  /** The last sequence number that both hold. */
  readonly shared: number;
  readonly behind: 'peer' | 'local';
  /** Monotonic times of the first and the latest heartbeat that showed it. */
  readonly since: number;
  readonly seenAt: number;
}

/** The earlier gap if it is still open, else any other. `limitOf` gives the last event of an origin that counts. */
export function followGap(
  earlier: Gap | undefined,
  {
    ours,
    theirs,
    limitOf,
  }: { readonly ours: Tips; readonly theirs: Tips; readonly limitOf: (origin: PeerId) => number },
  now: number,
): Gap | undefined {
  const gapOf = (origin: PeerId): Gap | undefined => {
    const here = ours.get(origin)?.seq ?? 0;
    const there = theirs.get(origin)?.seq ?? 0;
    if (here === there || here === Math.min(there, limitOf(origin))) return undefined;
    return {
      origin,
      shared: Math.min(here, there),
      behind: here > there ? 'peer' : 'local',
      since: now,
      seenAt: now,
    };
  };
  if (earlier !== undefined && gapOf(earlier.origin)?.shared === earlier.shared)
    return { ...earlier, seenAt: now };
  // The search starts after the earlier origin, so that a busy origin cannot hide a stalled one.
  const origins = [...new Set([...ours, ...theirs].map(([origin]) => origin))];
  const next = earlier === undefined ? 0 : origins.indexOf(earlier.origin) + 1;
  for (const origin of [...origins.slice(next), ...origins.slice(0, next)]) {
    const gap = gapOf(origin);
    if (gap !== undefined) return gap;
  }
  return undefined;
}
