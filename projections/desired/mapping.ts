/** What a gateway needs to translate the mapped networks of its site. Pure. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { mappingsOf, viewersOf } from '../sites/mappings.ts';
import { tableOf } from '../sites/table.ts';
import type { Views } from '../views.ts';
import type { DesiredMapping, DesiredServices } from './contract.ts';

/** Undefined unless the host is a gateway of a site with a mapped network. */
export function desiredMapping(
  views: Views,
  local: PeerId,
  { exits }: DesiredServices['tproxy'],
): DesiredMapping | undefined {
  const sites = views.sites();
  const own = sites.get(views.peers.get(local)?.site_id);
  const networks = mappingsOf(own).map(({ real, seen, isSecond }) => ({
    real,
    seen,
    ...(isSecond && {
      viewers: viewersOf(sites.all, real).flatMap((one) => (one === own ? [] : one.networks)),
    }),
  }));
  if (networks.length === 0) return undefined;
  const isRouted = (cidr: string) => sites.layout !== undefined && tableOf(sites).ownerOf(cidr) !== undefined;
  const shown = new Set([...new Set(exits.map(({ kept_sources = [] }) => kept_sources))].flat());
  return { networks, clients: [...shown].filter((cidr) => !isRouted(cidr)) };
}
