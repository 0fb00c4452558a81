/** A join unites two logs. Unless an operator asks for a merge, the new member's log must add nothing but that member. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Views } from '../../projections/views.ts';
import type { ClientId, PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { InventoryItem } from '../vocabulary/inventory.ts';
import { HandshakeError, otherReason } from '../vocabulary/reasons/peer.ts';

export interface Guest {
  readonly peer_id: PeerId;
  /** The peers in its history, departed ones included. */
  readonly knownPeers: readonly PeerId[];
  readonly inventory?: readonly InventoryItem[] | undefined;
}

const mergeNeeded = (what: string) =>
  new HandshakeError(
    'HANDSHAKE_FAILED',
    otherReason(
      `${what}, and a join imports nothing; delete that host's database and bootstrap it again, ` +
        "or merge both clusters with 'arctic peers add --merge'",
    ),
  );

/** A peer that has gone may have left changes, also in the guest's name, so the whole history is refused. */
export function refuseOtherPeers(views: Views, { peer_id, knownPeers }: Guest, localPeer: PeerId): void {
  const returns = views.peers.get(peer_id) !== undefined;
  const other = knownPeers.find(
    (id) => id !== peer_id && id !== localPeer && !(returns && views.peers.get(id)),
  );
  if (other !== undefined) throw mergeNeeded(`${other} is or was in the cluster of the new host`);
}

/**
 * The events that void the credentials and invitations of a full guest. Root on a full member may change everything anyway, so
 * its own credential is not in the inventory. A limited guest needs none of this: its credentials work only on its own host.
 */
export function decideImportNothing(views: Views, { peer_id, inventory = [] }: Guest): AnyNewEvent[] {
  const service = inventory.find(
    ({ kind, id }) => ['service', 'site'].includes(kind) && !views.services.get(id as ServiceId),
  );
  // A former member returns with its copy of this cluster, in which a service may be deleted by now.
  if (service !== undefined && views.peers.get(peer_id) === undefined)
    throw mergeNeeded(`the new host has ${service.kind}s of its own`);
  const known = new Set(views.admission().invitations.map(({ id }) => id));
  return inventory.flatMap(({ id }): AnyNewEvent[] => {
    if (/^inv_\w{26}$/.test(id) && !known.has(id))
      return [{ type: 'invitation.revoked', entity: id, data: {} }];
    if (!/^cli_\w{26}$/.test(id) || views.credentials.get(id as ClientId)) return [];
    return [{ type: 'credential.revoked', entity: id, data: {} }];
  });
}
