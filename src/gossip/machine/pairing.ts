/**
 * Decides which members keep a session with each other. Every pair does, except two limited members that share neither a service
 * nor a site. Full members then pass on their events, and report their states (reports.ts). Pure.
 */
import type { PeerId } from '../../../events/brand.ts';
import { supports } from '../../../events/features.ts';
import { memoLast } from '../../../projections/desired/memo.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import type { PeerView, ServiceView, Views } from '../../../projections/views.ts';
import { isPartner } from './links.ts';

export interface Pairing {
  /** This host is among them. */
  readonly members: readonly PeerView[];
  /** It keeps sessions only where `needsSession` says so, and relies on full members for the rest. */
  isSparse(peer: PeerId): boolean;
  needsSession(one: PeerId, other: PeerId): boolean;
  shareService(one: PeerId, other: PeerId): boolean;
}

/** A newcomer's version may arrive after its admission. Taking it for an older one would make every branch dial it. */
const isCurrent = ({ agent_version }: PeerView): boolean =>
  agent_version === undefined || supports(agent_version, 'sparseSessions');

function pairingOf(peers: readonly PeerView[], services: readonly ServiceView[]): Pairing {
  const members = peers.filter(isPartner);
  const hasReporter = members.some((one) => one.role === undefined && isCurrent(one));
  // An older limited member expects an answer from everybody, so it keeps all its sessions.
  const sparse = new Map(
    members.flatMap((one) =>
      hasReporter && one.role !== undefined && isCurrent(one) ? [[one.id, one]] : [],
    ),
  );
  const exitsOf = new Map<PeerId, Set<PeerId>>();
  for (const service of services) {
    const exits = exitsOf.get(service.source_peer_id) ?? new Set();
    for (const exit of namedExits(service)) exits.add(exit);
    exitsOf.set(service.source_peer_id, exits);
  }
  const shareService: Pairing['shareService'] = (one, other) =>
    exitsOf.get(one)?.has(other) === true || exitsOf.get(other)?.has(one) === true;
  return {
    members,
    shareService,
    isSparse: (peer) => sparse.has(peer),
    needsSession(one, other) {
      const [a, b] = [sparse.get(one), sparse.get(other)];
      if (a === undefined || b === undefined) return true;
      return (a.site_id != null && a.site_id === b.site_id) || shareService(one, other);
    },
  };
}

/** The result gives the same object until a peer or a service changes. */
export function followPairing(views: Pick<Views, 'peers' | 'services'>): () => Pairing {
  const memo = memoLast(pairingOf);
  return () => memo(views.peers.list(), views.services.list());
}
