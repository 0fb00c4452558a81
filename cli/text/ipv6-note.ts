/** The note that a route to all of IPv4 leaves IPv6 unencrypted. */

import type { Prefixes } from '../../projections/desired/local-networks.ts';
import { destinationOf, isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { withNetworks } from './route-sides.ts';

/** All public IPv6 addresses (RFC 4291). */
const GLOBAL_UNICAST = '2000::/3';

export const takesAllIpv4 = (route: Prefixes): boolean => destinationOf(route) === '0.0.0.0/0';

/** @param services all that begin at the same entry */
export function ipv6Notes(
  name: string,
  services: readonly { readonly routes: readonly Prefixes[] }[],
  remedy: string,
): readonly string[] {
  const isRouted = services.some(({ routes }) =>
    routes.flatMap(withNetworks).some((route) => isWithin(GLOBAL_UNICAST, destinationOf(route))),
  );
  return isRouted
    ? []
    : [
        `Note: service ${name} has a route to all of IPv4, but IPv6 is bypassed, NOT encrypted. To carry it too, ${remedy}.`,
      ];
}
