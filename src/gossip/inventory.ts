/** The contents of a cluster, as an operator sees them before a merge. */
import type { ClientId, PeerId, ServiceId } from '../../events/brand.ts';
import type { InventoryItem } from '../../events/inventory.ts';
import { rowDigest } from '../../projections/digest.ts';
import { namesIn } from '../../projections/names.ts';
import type { Views } from '../../projections/views.ts';
import { invitationState } from '../commands/invitation-state.ts';
import { isMember } from '../commands/peers.ts';

/** Departed peers are listed because their changes stay. The asker is not, so a repeated handshake finds the same list. */
export function inventoryOf(views: Views, host: PeerId, asker: PeerId, now: number): InventoryItem[] {
  const nameOf = (id: string): string => namesIn(views)(id) ?? id;
  const item = (kind: string, id: string, version: number, detail: string, from_bootstrap = false) => ({
    kind,
    id,
    name: nameOf(id),
    detail,
    version,
    from_bootstrap,
  });
  return [
    ...views.peers
      .list()
      .filter(({ id }) => id !== asker)
      .map(({ id, version, address, membership }) =>
        item('peer', id, version, `${address}, ${membership}`, id === host),
      ),
    ...views.credentials
      .list()
      .filter(({ revoked }) => !revoked)
      .map(({ client_id, version, scopes, made_by, bootstrap_of }) =>
        item(
          'credential',
          client_id,
          version,
          `${scopes.join(' ')}, created on ${nameOf(made_by)}`,
          bootstrap_of === host && made_by === host,
        ),
      ),
    ...views.services
      .list()
      .map(({ id, version, source_peer_id, target_peer_id }) =>
        item(
          'service',
          id,
          version,
          `${nameOf(source_peer_id)} to ${nameOf(target_peer_id)}, routes: ${views.routes.countOf(id)}`,
        ),
      ),
    ...views
      .admission()
      .invitations.filter((one) => invitationState(views, one, now) === 'valid')
      .map(({ id, issuer }) => item('invitation', id, 1, `issued by ${nameOf(issuer)}`)),
  ];
}

export const inventoryDigest = (items: readonly InventoryItem[]): string => rowDigest(items);

/** Leaves out the items that this cluster already has, as it does when a former member returns. */
export const newItems = (views: Views, items: readonly InventoryItem[]): InventoryItem[] =>
  items.filter(({ kind, id, version }) => {
    if (kind === 'peer') return !isMember(views.peers.get(id as PeerId));
    if (kind === 'invitation') return !views.admission().invitations.some((one) => one.id === id);
    const known = views.credentials.get(id as ClientId) ?? views.services.get(id as ServiceId);
    return known === undefined || known.version < version;
  });
