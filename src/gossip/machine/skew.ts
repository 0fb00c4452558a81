/**
 * Estimates a peer's clock minus this host's, in ms. Pure.
 *
 * A message can be late, but never early. So a request gives only a lower bound, and a round trip gives both bounds. The estimate
 * changes only when the bounds exclude it, and then to the value nearest to zero.
 */

export interface SkewBounds {
  readonly min: number;
  /** Infinite for a request. */
  readonly max: number;
}

export interface Skew {
  /** Undefined while only late requests have come. */
  readonly ms: number | undefined;
  /** The equally late requests since the last other message. `since` is monotonic. */
  readonly late?: { readonly min: number; readonly since: number; readonly count: number } | undefined;
}

/** A request that seems so old is late, or its sender's clock has stepped back. A round trip tells which. */
const LATE_MS = 2_000;
/**
 * A peer that this host cannot reach answers no request, so its own requests must prove a slow clock. They do if they are equally late
 * for a minute. The requests that wait out an outage arrive sooner after each other, or with different ages.
 */
const STEADY = { count: 3, forMs: 60_000, withinMs: 1_000 };

/** @param age this host's wall clock minus the time in the message */
export const boundsOf = (age: number, roundTripMs = Number.POSITIVE_INFINITY): SkewBounds => ({
  min: -age,
  max: roundTripMs - age,
});

export function nextSkew({ ms, late }: Skew, { min, max }: SkewBounds, now: number): Skew {
  const known = ms ?? 0;
  // A request that is still late does not show that a slow clock was set.
  if (known < min && min < -LATE_MS && !Number.isFinite(max)) return { ms: Math.round(min) };
  if (known < min || known > max) return { ms: Math.round(Math.min(Math.max(0, min), max)) || 0 };
  if (Number.isFinite(max) || known - min < LATE_MS) return { ms: known };
  if (late === undefined || Math.abs(min - late.min) > STEADY.withinMs)
    return { ms, late: { min, since: now, count: 1 } };
  const count = late.count + 1;
  return count >= STEADY.count && now - late.since >= STEADY.forMs
    ? { ms: Math.round(Math.max(min, late.min)) }
    : { ms, late: { ...late, count } };
}
