/** Notices a peer that answers, directly or through a member, but receives none of this host's changes. Pure. */
import type { PeerId } from '../../../events/brand.ts';
import { type PeerReason, peerReason } from '../../../events/reasons/peer.ts';
import type { Link } from './links.ts';

/** Follows the next event that the peer needs, so a peer that is far behind but advances never counts. */
export function followDelivery(
  { known, lacks }: Pick<Link, 'known' | 'lacks'>,
  own: { readonly origin: PeerId; readonly seq: number },
  now: number,
): Link['lacks'] {
  const seq = (known.get(own.origin)?.seq ?? 0) + 1;
  if (seq > own.seq) return undefined;
  return lacks?.seq === seq ? lacks : { seq, since: now };
}

/** `overdue`: the monotonic time before which an event should have arrived. */
export function cutOffOf(
  { copy, lacks }: Pick<Link, 'copy' | 'lacks'>,
  overdue: number,
): PeerReason | undefined {
  if (copy === 'other') return peerReason('other_history');
  return lacks !== undefined && lacks.since <= overdue ? peerReason('receives_nothing') : undefined;
}
