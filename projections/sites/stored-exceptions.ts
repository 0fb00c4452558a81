/**
 * For the states before `site.services_retired`. There, a route for the internet with a source outranked the routes to the sites, so
 * 1.11 gave it their networks as exceptions. Pure.
 */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { prefixLength, widerNetworks } from '../../src/vocabulary/net/cidr.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import type { RouteSites } from '../../src/vocabulary/sites.ts';
import { isPrivate } from '../desired/site-networks.ts';

interface Sides extends RouteSites {
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
}

/** The engines count a route's exceptions in one byte, and the operator may have 64 of them. */
const MAX_EXCEPTIONS = 190;

export const isForInternet = ({ source_cidr, source_site_id, dest_cidr }: Sides): boolean =>
  (source_cidr ?? source_site_id) != null && dest_cidr?.endsWith('/0') === true;

/** The networks within the destination. Too many of them become fewer and wider ones, as long as those are private. */
export function exceptedNetworks(networks: readonly Cidr[], destination: Cidr): readonly Cidr[] {
  let all = networks.filter((cidr) => cidr !== destination && isWithin(cidr, destination));
  for (let length = 127; all.length > MAX_EXCEPTIONS && length > 0; length -= 1) {
    const widened = (cidr: Cidr): Cidr => {
      const [wider] = prefixLength(cidr) > length ? widerNetworks(cidr) : [];
      return wider !== undefined && isPrivate(wider) ? wider : cidr;
    };
    all = [...new Set(all.map(widened))];
  }
  return all.slice(0, MAX_EXCEPTIONS);
}
