import type { Clock } from '../../vocabulary/clock.ts';

export interface RateLimitOptions {
  /** Requests that may come at once. */
  readonly burst: number;
  /** Requests a second after that. */
  readonly perSecond: number;
  /** Buckets kept; the longest unused go first, so that memory is bounded. */
  readonly maxKeys: number;
}

/** A token bucket a key. */
export interface RateLimit {
  /** Takes tokens, by default one; 0 when there were enough, else the seconds until there will be. */
  take(key: string, count?: number): number;
}

export function createRateLimit(options: RateLimitOptions, deps: { readonly clock: Clock }): RateLimit {
  const { burst, perSecond, maxKeys } = options;
  const buckets = new Map<string, { tokens: number; at: number }>();
  return {
    take(key, count = 1) {
      const at = deps.clock.monotonic();
      const held = buckets.get(key);
      const tokens =
        held === undefined ? burst : Math.min(burst, held.tokens + ((at - held.at) / 1_000) * perSecond);
      // Put at the end again: a Map keeps insertion order, which makes it the order of use.
      buckets.delete(key);
      buckets.set(key, { tokens: tokens >= count ? tokens - count : tokens, at });
      if (buckets.size > maxKeys) {
        const [oldest] = buckets.keys();
        if (oldest !== undefined) buckets.delete(oldest);
      }
      return tokens >= count ? 0 : Math.ceil((count - tokens) / perSecond);
    },
  };
}
