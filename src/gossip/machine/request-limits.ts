/**
 * The time that a request to a peer gets. Pure. Times are ms.
 *
 * A request that times out loses its connection, and its retry sends a TLS handshake and all its data again. On a slow line a fixed
 * limit would repeat that for ever. So the limit follows the round trip of the tunnel's probes, and that of a transfer follows the last one.
 */
import type { Request } from '../messages.ts';
import { MAX_REQUEST_TIMEOUT, REQUEST_ROUND_TRIPS } from '../parameters.ts';
import type { CallResult } from './channel.ts';
import type { Link } from './links.ts';

type Kind = Request['kind'] | 'handshake';

/** These carry events or pages of a record, or ask for them. */
const TRANSFERS: ReadonlySet<Kind> = new Set(['push', 'pull', 'copy']);

export function createRequestLimits() {
  const roundTrips = new WeakMap<Link, number>();
  /** The time that the last transfer of each kind took, or after which it timed out. */
  const durations = new WeakMap<Link, Map<Kind, number>>();

  return {
    limitOf(link: Link, kind: Kind, usual: number): number {
      const needed = Math.max(
        REQUEST_ROUND_TRIPS * (roundTrips.get(link) ?? 0),
        2 * (durations.get(link)?.get(kind) ?? 0),
      );
      return Math.max(usual, Math.min(needed, MAX_REQUEST_TIMEOUT));
    },
    noteRoundTrip(link: Link, ms: number): void {
      roundTrips.set(link, ms);
    },
    noteResult(link: Link, kind: Kind, result: CallResult, ms: number): void {
      if (!TRANSFERS.has(kind) || !(result.ok || result.fault === 'timeout')) return;
      durations.set(link, (durations.get(link) ?? new Map<Kind, number>()).set(kind, ms));
    },
  };
}
