/** Gathers the signs that the recorded address of this host no longer leads to it. */

import { limitedMembers } from '../../projections/roles.ts';
import { contradicts } from '../commands/own-address.ts';
import { requirePeer } from '../commands/peers.ts';
import type { OwnAddressFacts } from '../health/facts.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import type { ApiContext } from './context.ts';

export function ownAddressFacts(context: ApiContext): OwnAddressFacts {
  const { views, identity, peerSide, isAdvertised = false } = context;
  const { name, address: recorded, role, uplink_addresses = {} } = requirePeer(views, identity.peerId);
  // No member depends on the address of a limited one.
  if (role === 'limited') return { name, recorded, isAdvertised };
  const next = context.replacement?.();
  const uplinks = Object.values(uplink_addresses).flat();
  const reports = limitedMembers(views).flatMap(({ id, name: by }) => {
    const { state, dials_at: at = recorded } = peerSide.observed(id);
    return state === 'active' ? { by, at } : [];
  });
  const isUnused = reports.every(
    ({ at }) => contradicts(at, recorded) && !uplinks.includes(splitAddress(at).host),
  );
  return {
    name,
    recorded,
    isAdvertised,
    // An uplink that is down has conditions of its own.
    movedTo: next?.isSubstitute ? undefined : next?.address,
    reached: isUnused ? reports[0] : undefined,
  };
}
