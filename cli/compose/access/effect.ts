/** Puts the access rules on top of a plan's routes. Pure. */

import { accessAt } from '../../../projections/effect/access.ts';
import type { Routing } from '../../../projections/effect/routing.ts';
import { isInternetRoute } from '../../../projections/sites/connections.ts';
import { countedAfterMove, tellsBranches } from '../../../projections/sites/layout.ts';
import type { RouteView } from '../../../projections/views.ts';
import type { PeerId, SiteId } from '../../../src/vocabulary/brand.ts';
import { ALL_SITES } from '../../../src/vocabulary/sites.ts';
import { linksOf } from '../sites/spec.ts';
import type { SiteSpec } from '../spec.ts';
import type { PlannedRule } from './plan.ts';
import { type RuleSite, sitesFor } from './spec.ts';

export function withAccess(
  routing: Routing,
  rules: readonly PlannedRule[],
  sites: readonly RuleSite[],
  peerId: (name: string) => string,
): Routing {
  // The routes already have the networks of their sites.
  const links = linksOf(sites as readonly SiteSpec[]).filter(({ is_direct }) => is_direct);
  const behindHub = new Set(
    sites.flatMap(({ internet_through, gateways = [] }) =>
      internet_through === 'hub' ? gateways.map(peerId) : [],
    ),
  );
  const routes = () =>
    routing.map(({ entry, exits, routes: all }) => {
      const link = links.find(
        (one) => peerId(one.entry) === entry.id && one.exits.some((exit) => peerId(exit) === exits[0]?.id),
      );
      const own = all
        .filter(({ dest_site_id: to }) => to !== ALL_SITES && (!link || to !== link.to))
        .filter((route) => !(behindHub.has(entry.id) && isInternetRoute(route)));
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

/** When the agent moves the hub, it keeps both sites in `branches` or out of it. */
export function withHubMoved(
  before: readonly RuleSite[],
  after: readonly RuleSite[],
  rules: readonly PlannedRule[],
): readonly RuleSite[] {
  const [was, is] = [before, after].map((sites) => sites.find(({ hub }) => hub));
  const [from, to = ''] = [was?.id, is?.id];
  if (!from || !is || from === to || !tellsBranches(is.branches_reach, rules)) return after;
  const isKept = ({ id, counts_as = 'auto' }: RuleSite): boolean =>
    counts_as === (before.find((one) => one.id === id)?.counts_as ?? 'auto');
  return after.map((site) =>
    (site === is || site.id === from) && isKept(site)
      ? { ...site, counts_as: countedAfterMove({ ...site, id: (site.id ?? '') as SiteId }, from, to) }
      : site,
  );
}
