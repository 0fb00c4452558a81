/** The clients that their site keeps local on purpose, whose network an operator has removed, or that it shows only under a mapped prefix. Other sites refuse them, and that is no fault of a service. Pure. */
import type { ServiceId } from '../../src/vocabulary/brand.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { hostCidr } from '../desired/local-networks.ts';
import type { Views } from '../views.ts';
import { isHub } from './layout.ts';
import { hiddenNetworks } from './mappings.ts';

export function isLocalClient(views: Views, serviceId: string, address: string): boolean {
  const service = views.services.get(serviceId as ServiceId);
  if (!service?.keep_source) return false;
  const site = views.sites().get(views.peers.get(service.source_peer_id)?.site_id);
  const has = (networks: readonly string[] = []) =>
    networks.some((cidr) => isWithin(hostCidr(address), cidr));
  const { all, layout, blocked } = views.sites();
  // The hub's services also carry the clients of the branches.
  const isOfHub = isHub(layout, site?.id);
  const removed = blocked.flatMap(({ cidr, site_id }) => (isOfHub || site_id === site?.id ? cidr : []));
  if (!has(site?.local_networks) && !has(removed) && !has(hiddenNetworks(site))) return false;
  const carried = isOfHub ? all : [site];
  return !carried.some((one) => has(one?.networks));
}
