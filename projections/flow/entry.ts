/** Finds the gateway at which a client's traffic enters, so that any member can answer for that client. Pure. */

import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { hiddenAt } from '../sites/mappings.ts';
import { tableOf } from '../sites/table.ts';
import type { SiteView, Views } from '../views.ts';

/** The prefix length of the narrowest of these networks that has the address, or -1. */
const lengthAround = (address: Cidr, networks: readonly string[] = []): number =>
  Math.max(
    -1,
    ...networks.filter((cidr) => isWithin(address, cidr)).map((cidr) => prefixLength(cidr as Cidr)),
  );

/** The site with the narrowest network around the address. Of two with the same network, the older one has it. */
export function siteAt(views: Views, address: Cidr, withLocal = false): SiteView | undefined {
  const table = tableOf(views.sites());
  let [found, longest] = [table.siteAround(address), table.lengthAround(address) ?? -1];
  for (const site of withLocal ? views.sites().all : []) {
    const length = lengthAround(address, site.local_networks);
    if (length > longest) [found, longest] = [site, length];
  }
  return found;
}

/**
 * The asked host is the entry, unless the client belongs to another site.
 * @param attached the networks of the asked host's interfaces. A modem or a guest network may have the same addresses at every site.
 */
export function entryOf(
  views: Views,
  host: PeerId,
  source: Cidr | undefined,
  attached: readonly string[],
): PeerId {
  const site = source && siteAt(views, source, true);
  if (!source || !site || site.gateways.includes(host)) return host;
  const { site_id, client_networks } = views.peers.get(host) ?? {};
  if (hiddenAt(views.sites().get(site_id))(source)) return host;
  const own = site_id === undefined ? [...attached, ...(client_networks ?? [])] : [];
  const isOnlyLocal = lengthAround(source, site.networks) < 0;
  if (lengthAround(source, isOnlyLocal ? attached : own) >= 0) return host;
  return site.gateways.find((id) => views.peers.get(id)?.is_active_gateway) ?? site.gateways[0] ?? host;
}
