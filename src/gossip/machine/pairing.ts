/**
 * Decides which members keep a session with each other. Every pair does, except two limited members that share neither a service
 * nor a site. Full members then pass on their events, and report their states (reports.ts). Pure.
 */

import { memoLast } from '../../../projections/desired/memo.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import type { PeerView, ServiceView, Views } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { isPartner } from './links.ts';

export interface Pairing {
  /** This host is among them. */
  readonly members: readonly PeerView[];
  /** It keeps sessions only where `needsSession` says so, and relies on full members for the rest. */
  isSparse(peer: PeerId): boolean;
  needsSession(one: PeerId, other: PeerId): boolean;
  /** The members with which a peer needs a session. */
  partnersOf(peer: PeerId): readonly PeerId[];
  shareService(one: PeerId, other: PeerId): boolean;
}

const idOf = ({ id }: PeerView): PeerId => id;

function pairingOf(peers: readonly PeerView[], services: readonly ServiceView[]): Pairing {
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
  const endsOf = new Map<PeerId, Set<PeerId>>();
  const addEnd = (peer: PeerId, end: PeerId) => endsOf.set(peer, (endsOf.get(peer) ?? new Set()).add(end));
  for (const service of services)
    for (const exit of namedExits(service)) {
      addEnd(service.source_peer_id, exit);
      addEnd(exit, service.source_peer_id);
    }
  const shareService: Pairing['shareService'] = (one, other) => endsOf.get(one)?.has(other) === true;
  const needsSession: Pairing['needsSession'] = (one, other) => {
    const [a, b] = [sparse.get(one), sparse.get(other)];
    if (a === undefined || b === undefined) return true;
    return (a.site_id != null && a.site_id === b.site_id) || shareService(one, other);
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
export function followPairing(views: Pick<Views, 'peers' | 'services'>): () => Pairing {
  const memo = memoLast(pairingOf);
  return () => memo(views.peers.list(), views.services.list());
}
