/**
 * Decides which members keep a session with each other. Every pair does, except two limited members that share neither a service
 * nor a site. Full members then pass on their events, and report their states (reports.ts). Pure.
 */

import { memoLast } from '../../../projections/desired/memo.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import type { PeerView, ServiceView, Views } from '../../../projections/views.ts';
import type { PeerId, SiteId } from '../../vocabulary/brand.ts';
import { isPartner } from './links.ts';

export interface Pairing {
  /** This host is among them. */
  readonly members: readonly PeerView[];
  /** It keeps sessions only where `needsSession` says so, and relies on full members for the rest. */
  isSparse(peer: PeerId): boolean;
  needsSession(one: PeerId, other: PeerId): boolean;
  /** The members with which a peer needs a session. */
  partnersOf(peer: PeerId): readonly PeerId[];
  /** A link does not count, because its traffic can take the hub. */
  shareService(one: PeerId, other: PeerId): boolean;
}

const idOf = ({ id }: PeerView): PeerId => id;

function endsAmong(services: readonly ServiceView[]): ReadonlyMap<PeerId, ReadonlySet<PeerId>> {
  const endsOf = new Map<PeerId, Set<PeerId>>();
  for (const service of services)
    for (const exit of namedExits(service)) {
      endsOf.getOrInsert(service.source_peer_id, new Set()).add(exit);
      endsOf.getOrInsert(exit, new Set()).add(service.source_peer_id);
    }
  return endsOf;
}

function pairingOf(peers: readonly PeerView[], services: readonly ServiceView[], hub?: SiteId): Pairing {
  const members = peers.filter(isPartner);
  const hasReporter = members.some((one) => one.role === undefined);
  const sparse = new Map(
    members.flatMap((one) => (hasReporter && one.role !== undefined ? [[one.id, one]] : [])),
  );
  const dense = members.map(idOf).filter((id) => !sparse.has(id));
  const bySite = Map.groupBy(
    members.filter(({ site_id }) => site_id !== undefined),
    ({ site_id }) => site_id,
  );
  const endsOf = endsAmong(services);
  const withoutLinks = endsAmong(
    services.filter(({ connects }) => !connects || connects.site_id === hub || connects.to_site_id === hub),
  );
  const shareService: Pairing['shareService'] = (one, other) => withoutLinks.get(one)?.has(other) === true;
  const needsSession: Pairing['needsSession'] = (one, other) => {
    const [a, b] = [sparse.get(one), sparse.get(other)];
    if (a === undefined || b === undefined) return true;
    return (a.site_id != null && a.site_id === b.site_id) || endsOf.get(one)?.has(other) === true;
  };
  return {
    members,
    shareService,
    isSparse: (peer) => sparse.has(peer),
    needsSession,
    partnersOf(peer) {
      const self = sparse.get(peer);
      const ids = self
        ? new Set([...dense, ...(endsOf.get(peer) ?? []), ...(bySite.get(self.site_id) ?? []).map(idOf)])
        : members.map(idOf);
      return [...ids].filter((id) => id !== peer);
    },
  };
}

/** The result gives the same object until a peer or a service changes. */
export function followPairing(views: Pick<Views, 'peers' | 'services' | 'sites'>): () => Pairing {
  const memo = memoLast(pairingOf);
  return () => memo(views.peers.list(), views.services.list(), views.sites().layout?.hub_id);
}
