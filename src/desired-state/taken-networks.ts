/** Lists the local networks that bear on this host's routes, and the parts that they take from services. Pure. */

import type { RouteClass, TableRoute } from '../../projections/desired/contract.ts';
import { findRoute } from '../../projections/desired/find-route.ts';
import { type LocalNetwork, sparedBy } from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { ServiceView } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import { addressHex, prefixLength } from '../vocabulary/net/cidr.ts';
import type { CoveringRoute, TakenNetwork } from './contract.ts';

/** Only a route for every protocol takes it. */
const ANY_TRAFFIC = { protocol: 255 };

/** Other routes carry both ends of the network, which this one leaves. */
function isCarriedAnyway(classes: readonly RouteClass[], route: TableRoute, cidr: string): boolean {
  const first = addressHex(cidr);
  const hosts = (1n << BigInt(4 * first.length - prefixLength(cidr))) - 1n;
  const last = (BigInt(`0x${first}`) | hosts).toString(16).padStart(first.length, '0');
  const source = route.source_cidr === null ? '0'.repeat(first.length) : addressHex(route.source_cidr);
  const [one, other] = [first, last].map((address) => findRoute(classes, source, address, ANY_TRAFFIC));
  return one !== undefined && one === other;
}

/** Sorted, so that the order of routes and interfaces is no change. Each service has a network once. */
export function* reviewNetworks(
  covering: readonly CoveringRoute[],
  classes: readonly RouteClass[],
  serviceOf: (id: ServiceId) => ServiceView | undefined,
): Work<{ readonly networks: readonly LocalNetwork[]; readonly taken: readonly TakenNetwork[] }> {
  /** With the exits of the routes that equal the network. Its other peers decide nothing. */
  const relevant = new Map<LocalNetwork, Set<string>>();
  const taken = new Map<string, TakenNetwork>();
  yield* forEachOf(covering, (covered) => {
    const { route } = covered;
    const service = serviceOf(route.service_id);
    for (const network of covered.networks) {
      const exits = relevant.get(network) ?? new Set();
      relevant.set(network, exits);
      if (service && network.cidr === route.dest_cidr)
        for (const exit of namedExits(service)) exits.add(exit);
    }
    for (const { cidr, network, isConflict } of sparedBy(route, covered)) {
      const key = `${route.service_id} ${cidr}`;
      if (service && network && isConflict && !taken.has(key) && !isCarriedAnyway(classes, route, cidr))
        taken.set(key, { route, network, on_failure: service.on_failure });
    }
  });
  const nameOf = (one: LocalNetwork): string => `${one.cidr} ${one.interface}`;
  return {
    networks: [...relevant]
      .map(([one, exits]) => ({ ...one, leads_to: one.leads_to.filter((peer) => exits.has(peer)) }))
      .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1)),
    taken: [...taken].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one),
  };
}
