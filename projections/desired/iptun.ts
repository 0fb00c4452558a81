import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { ServiceView, Views } from '../views.ts';
import type { DesiredIptun } from './contract.ts';
import { markOf, NUMBERED } from './marks.ts';
import { exitsOf, type Relevant } from './relevant.ts';
import { treatmentOf } from './treatment.ts';

/** One tunnel for each peer at the other end of a service, whichever end is this host. */
export function deriveIptun(
  views: Views,
  { entries, exits }: Relevant,
  numbers: ReadonlyMap<PeerId, number>,
): DesiredIptun {
  const byPeer = new Map<PeerId, DesiredIptun['peers'][number]['services'][number][]>();
  const add = (peer: PeerId, service: ServiceView, standby = false): void => {
    const { id, bandwidth_limit_mbps } = service;
    const services = byPeer.get(peer) ?? [];
    byPeer.set(peer, services);
    services.push({
      service_id: id,
      bandwidth_limit_mbps,
      ...treatmentOf(service),
      ...(standby ? { standby } : {}),
    });
  };
  for (const service of entries)
    for (const [rank, exit] of exitsOf(views, service).entries()) add(exit, service, rank > 0);
  for (const service of exits) add(service.source_peer_id, service);
  return {
    peers: [...byPeer.keys()].sort().map((peer_id) => ({
      peer_id,
      mark: markOf(NUMBERED.tunnel, numbers.get(peer_id) ?? 0),
      services: byPeer.get(peer_id) ?? [],
    })),
  };
}
