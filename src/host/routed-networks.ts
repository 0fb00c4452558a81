/** Lists the private networks that this host routes somewhere, by any table and any program but Arctic. */
import { isPrivate } from '../../projections/desired/site-networks.ts';
import type { RoutedNetwork } from '../commands/contract.ts';
import type { Kernel } from '../kernel/contract.ts';
import { isOwnRoute } from '../reconcilers/ownership.ts';

/** The first bytes of private addresses. A router may have a million other routes. */
const FIRST_BYTES = [10, 172, 192, 0xfc, 0xfd];

/** A default route and its pieces are not private. A discard route leads nowhere, so a branch takes nothing from it. */
export async function readRoutedNetworks(
  rt: Pick<Kernel['rt'], 'routes'>,
): Promise<readonly RoutedNetwork[]> {
  const routes = await rt.routes({ where: (_length, _protocol, first) => FIRST_BYTES.includes(first) });
  const found = routes
    .filter((route) => route.type === 'unicast' && !isOwnRoute(route) && isPrivate(route.destination))
    .map(({ destination: cidr, gateway = null }) => ({ cidr, gateway }));
  // The table of each uplink has copies.
  return [...new Map(found.map((one) => [`${one.cidr} ${one.gateway}`, one])).values()];
}
