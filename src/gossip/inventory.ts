/** The contents of a cluster, as an operator and the admitting member see them before a join. */

import type { Log, LogReader } from '../../events/log/contract.ts';
import { rowDigest } from '../../projections/digest.ts';
import { namesIn } from '../../projections/names.ts';
import type { Views } from '../../projections/views.ts';
import { invitationState } from '../commands/invitation-state.ts';
import { isMember } from '../commands/peers.ts';
import type { ClientId, PeerId, ServiceId } from '../vocabulary/brand.ts';
import type { InventoryItem } from '../vocabulary/inventory.ts';
import { splitAddress } from '../vocabulary/net/address.ts';

/** Anybody with the license may have bootstrapped this host from the network. */
function wasBootstrappedHere(log: Pick<LogReader, 'read'>, host: PeerId): boolean {
  const [event] = log.read({ entity: host, origin: host, types: ['peer.registered'] });
  if (event?.type !== 'peer.registered') return false;
  const from = event.actor.address;
  return from === null || /^(::1$|127\.)/.test(from) || from === splitAddress(event.data.address).host;
}

/** Departed peers are listed because their changes stay. The asker is not, so a repeated handshake finds the same list. */
export function inventoryOf(
  { views, log }: { readonly views: Views; readonly log: Pick<LogReader, 'read'> },
  host: PeerId,
  asker: PeerId,
  now: number,
): InventoryItem[] {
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
          bootstrap_of === host && made_by === host && wasBootstrappedHere(log, host),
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
      .sites()
      .all.map(({ id, name, networks }) => ({ ...item('site', id, 1, networks.join(', ')), name })),
    ...views
      .admission()
      .invitations.filter((one) => invitationState(views, one, now) === 'valid')
      .map(({ id, issuer }) => item('invitation', id, 1, `issued by ${nameOf(issuer)}`)),
  ];
}

/** What the guest of a join reports of its own cluster, apart from itself and root's credential (commands/imports.ts). */
export function guestTerms(
  { views, log }: { readonly views: Views; readonly log: Pick<Log, 'read' | 'versionVector'> },
  host: PeerId,
  asker: PeerId,
  now: number,
) {
  // A reported fork can hide a peer from the views, but not from the log.
  const known = new Set([...views.peers.list().map(({ id }) => id), ...Object.keys(log.versionVector())]);
  const items = inventoryOf({ views, log }, host, asker, now);
  // A handshake is small, and one service is enough for a refusal.
  const first = items.find(({ kind }) => kind === 'service' || kind === 'site');
  const inventory = items
    .filter((one) => !one.from_bootstrap)
    .filter((one) => one === first || one.kind === 'credential' || one.kind === 'invitation')
    .map((one) => ({ ...one, name: '', detail: '' }));
  return { known_peers: [...known], inventory };
}

export const inventoryDigest = (items: readonly InventoryItem[]): string => rowDigest(items);

/** Leaves out the items that this cluster already has, as it does when a former member returns. */
export const newItems = (views: Views, items: readonly InventoryItem[]): InventoryItem[] =>
  items.filter(({ kind, id, version }) => {
    if (kind === 'peer') return !isMember(views.peers.get(id as PeerId));
    if (kind === 'site') return views.sites().get(id) === undefined;
    if (kind === 'invitation') return !views.admission().invitations.some((one) => one.id === id);
    const known = views.credentials.get(id as ClientId) ?? views.services.get(id as ServiceId);
    return known === undefined || known.version < version;
  });
