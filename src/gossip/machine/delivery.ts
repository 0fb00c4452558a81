/** Notices a peer that answers, directly or through a member, but receives none of this host's changes. */
import type { PeerId } from '../../vocabulary/brand.ts';
import { type PeerReason, peerReason } from '../../vocabulary/reasons/peer.ts';
import type { Link } from './links.ts';

export function createDelivery() {
  /** The next event of this host that a peer lacks, and since when (monotonic ms). */
  const lacking = new WeakMap<Link, { readonly seq: number; readonly since: number }>();
  return {
    /** Follows only the next event, so a peer that is far behind but advances never counts. */
    follow(link: Link, own: { readonly origin: PeerId; readonly seq: number }, now: number): void {
      const seq = (link.known.get(own.origin)?.seq ?? 0) + 1;
      if (link.lost || seq > own.seq) lacking.delete(link);
      else if (lacking.get(link)?.seq !== seq) lacking.set(link, { seq, since: now });
    },
    /** `overdue`: the monotonic time before which an event should have arrived. */
    cutOffOf(link: Link, overdue: number): PeerReason | undefined {
      if (link.copy === 'other') return peerReason('other_history');
      return (lacking.get(link)?.since ?? Infinity) <= overdue ? peerReason('receives_nothing') : undefined;
    },
  };
}
