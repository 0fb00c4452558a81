/** Decides whether the recorded address of this host is an operator's word, and whether it still leads here. */
import { isIP } from 'node:net';
import type { AnyEvent } from '../../events/envelope.ts';
import { isPrivateAddress } from '../../projections/desired/public-address.ts';
import { compareStamps } from '../../projections/folds/stamp.ts';
import { splitAddress } from '../vocabulary/net/address.ts';

/**
 * The address that an operator has written for a peer, until its agent announces another or the peer is added anew. An admission
 * by a newcomer only observes an address, so it ends nothing. `events` are the peer's `peer.updated` and `peer.admitted`.
 */
export function declaredIn(events: readonly AnyEvent[]): string | undefined {
  let declared: string | undefined;
  for (const event of [...events].sort(compareStamps)) {
    if (event.type === 'peer.admitted' && event.data.readmits !== undefined) declared = undefined;
    if (event.type !== 'peer.updated' || (event.data.address ?? declared) === declared) continue;
    declared = event.actor.kind === 'system' ? undefined : event.data.address;
  }
  return declared;
}

/**
 * Whether a member's hint shows that the recorded address does not lead to this host. A private hint may be a shortcut over a LAN.
 * A recorded name may resolve to the hint, and a hint that is a name may resolve to a public address.
 */
export const contradicts = (hint: string, recorded: string): boolean =>
  hint !== recorded &&
  !isPrivateAddress(hint) &&
  isNumeric(recorded) &&
  (isNumeric(hint) || isPrivateAddress(recorded));

const isNumeric = (address: string): boolean => isIP(splitAddress(address).host) !== 0;
