/** The networks in a site's card. A hub's routes also name the networks of the sites that it connects. Pure. */
import { isWithin } from '../vocabulary/net/route-choice.ts';
import type { Network, Site } from './answers.ts';

export function networksOf(site: Site, { sites, services }: Network, most: number): readonly string[] {
  const own = services.filter((one) => [one.source_peer_id, one.target_peer_id].includes(site.id));
  const sides = own.flatMap(({ source_peer_id, target_peer_id, routes }) =>
    routes.map(({ source_cidr, dest_cidr }) =>
      target_peer_id === site.id
        ? { near: dest_cidr, far: source_cidr, peer: source_peer_id, any: 'any server' }
        : { near: source_cidr, far: dest_cidr, peer: target_peer_id, any: 'any client' },
    ),
  );
  const declared = site.client_networks ?? [];
  /** The service's other end is left out, because two sites may have wide routes to each other. */
  const isAtThirdSite = (cidr: string, peer: string): boolean =>
    sides.some((side) => side.peer !== peer && side.far === cidr) ||
    sites.some(
      ({ id, client_networks }) =>
        id !== peer && id !== site.id && client_networks?.some((one) => isWithin(cidr, one)),
    );
  const routed = sides.flatMap(({ near, peer, any }) => {
    if (near === null) return declared.length > 0 ? [] : any;
    return isAtThirdSite(near, peer) ? [] : near;
  });
  const networks = [...new Set([...declared, ...routed])];
  // The answer has only the first routes of each service.
  const isPartial = own.some((one) => one.routes.length < one.route_count);
  return networks.length > (isPartial ? 0 : most) ? [...networks.slice(0, most - 1), 'and more'] : networks;
}
