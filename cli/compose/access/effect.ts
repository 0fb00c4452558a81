/** Puts the access rules on top of a plan's routes. Pure. */
import type { PeerId } from '../../../events/brand.ts';
import { ALL_SITES } from '../../../events/sites.ts';
import { accessAt } from '../../../projections/effect/access.ts';
import type { Routing } from '../../../projections/effect/routing.ts';
import type { RouteView } from '../../../projections/views.ts';
import type { PlannedRule } from './plan.ts';
import { type RuleSite, sitesFor } from './spec.ts';

export function withAccess(
  routing: Routing,
  rules: readonly PlannedRule[],
  sites: readonly RuleSite[],
  peerId: (name: string) => string,
): Routing {
  // The routes already have the networks of their sites.
  const routes = () =>
    routing.map(({ entry, routes: all }) => {
      const own = all.filter(({ dest_site_id }) => dest_site_id !== ALL_SITES);
      const plain = own.map(
        ({ source_site_id: _source, dest_site_id: _dest, ...route }) => route as RouteView,
      );
      return [entry.id as PeerId, plain] as const;
    });
  const accessOf = accessAt({ rules, sites: sitesFor(sites, peerId), routes });
  const entries = new Set(routing.map(({ entry }) => entry.id));
  const access = new Map([...entries].map((entry) => [entry, accessOf(entry as PeerId)]));
  return routing.map((one) => ({ ...one, access: access.get(one.entry.id) }));
}
