/** The networks of this host and its site that lie in the routes of each service, for the conditions. */
import type { TableRoute } from '../../projections/desired/contract.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { isInternalInterface } from '../../projections/desired/site-networks.ts';
import type { RoutedNetwork, ServiceFacts } from '../health/facts.ts';
import type { ApiContext } from './context.ts';

type Kinds = Required<Pick<ServiceFacts, 'neighbours' | 'taken' | 'onUplinks' | 'ofSite'>>;

const rowOf = (route: TableRoute, { cidr, interface: device }: LocalNetwork) => ({
  route: route.number,
  cidr,
  device,
  isOfContainers: isInternalInterface(device),
  ...(route.dest_site_id == null && cidr !== route.dest_cidr && { except: route.except_cidrs ?? [] }),
});

export function localNetworkFacts({ coveringRoutes, takenNetworks }: ApiContext): (service: string) => Kinds {
  const covering = Map.groupBy(coveringRoutes(), ({ route }): string => route.service_id);
  const taken = Map.groupBy(takenNetworks?.() ?? [], ({ route }): string => route.service_id);
  return (service) => {
    const own = covering.get(service)?.sort((a, b) => a.route.number - b.route.number) ?? [];
    return {
      neighbours: own.flatMap(({ route, parts }) =>
        route.include_local === undefined ? parts.map(({ network }) => rowOf(route, network)) : [],
      ),
      taken: taken.get(service)?.map(({ route, network }) => rowOf(route, network)) ?? [],
      onUplinks: own.flatMap(({ route, guarded }) =>
        guarded.map(({ network, isConflict }) => ({ ...rowOf(route, network), isConflict })),
      ),
      ofSite: own.flatMap(({ route, behind }): readonly RoutedNetwork[] =>
        route.include_site === undefined && route.include_local !== true && route.dest_site_id == null
          ? behind.map((cidr) => ({ route: route.number, cidr }))
          : [],
      ),
    };
  };
}
