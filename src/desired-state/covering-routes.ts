/** Finds the routes that cover a network of this host, and takes those networks out of the capture. */
import type { Cidr } from '../../events/brand.ts';
import type { ClassRoute, RouteClass, Spared } from '../../projections/desired/contract.ts';
import { classKey, classOfRoute } from '../../projections/desired/firewall.ts';
import { withSpared } from '../../projections/desired/firewall-digest.ts';
import { coverageOf, type LocalNetwork, type Prefixes } from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { Projections } from '../../projections/runner.ts';
import type { CoveringRoute, Observed } from './contract.ts';

/** The result lists them as of now. It follows the changes of routes, so that one change does not cost a scan of 100,000. */
export function trackCoveringRoutes(
  projections: Pick<Projections, 'desired' | 'firewallChanges' | 'views'>,
  networks: Pick<Observed<readonly LocalNetwork[]>, 'current'>,
): () => readonly CoveringRoute[] {
  const { views } = projections;
  const candidates = new Map<string, ClassRoute>();
  let known: readonly LocalNetwork[] | undefined;
  let coverage = coverageOf([]);
  let revision = 0;

  function note(prefixes: Prefixes, route: ClassRoute | null): void {
    if (coverage(prefixes, []).length === 0) return;
    const pair = `${prefixes.source_cidr} ${prefixes.dest_cidr}`;
    if (route === null) candidates.delete(pair);
    else candidates.set(pair, route);
  }

  return () => {
    const since = projections.firewallChanges(revision);
    revision = since.revision;
    if (since.changes !== undefined && known === networks.current()) {
      for (const change of since.changes) note(change, change.route);
    } else {
      known = networks.current();
      coverage = coverageOf(known);
      candidates.clear();
      for (const { routes } of projections.desired('firewall').classes)
        for (const route of routes) note(route, route);
    }
    return [...candidates.values()].flatMap(({ key, service_id }) => {
      const [route, service] = [views.routes.get(key), views.services.get(service_id)];
      if (route === undefined || service === undefined) return [];
      const covered = coverage(route, namedExits(service));
      return covered.length === 0 ? [] : [{ route, networks: covered }];
    });
  };
}

/** Gives each class the traffic that its routes with `include_local: false` leave alone. Pure. */
export function spareNetworks(
  classes: readonly RouteClass[],
  covering: readonly CoveringRoute[],
): readonly RouteClass[] {
  const byClass = new Map<string, Map<string, Spared>>();
  for (const { route, networks } of covering) {
    if (route.include_local !== false) continue;
    const key = classKey(classOfRoute(route));
    const spared = byClass.get(key) ?? new Map<string, Spared>();
    byClass.set(key, spared);
    const { source_cidr } = route;
    for (const { cidr } of networks)
      spared.set(`${source_cidr} ${cidr}`, { source_cidr, dest_cidr: cidr as Cidr });
  }
  return classes.map((one) => {
    const spared = byClass.get(classKey(one));
    return spared === undefined
      ? one
      : withSpared(
          one,
          [...spared].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, pair]) => pair),
        );
  });
}
