/** The ways between branches, as their gateways report them. Pure. */
import { type SiteWay, wayOf, wayText } from '../../src/vocabulary/direct-paths.ts';
import type { SitesView } from '../views.ts';

/** By gateway. */
export type ReportedWays = ReadonlyMap<string, readonly SiteWay[]>;

export const shownWay = ({ reason, rtt_ms = null }: Pick<SiteWay, 'reason'> & Partial<SiteWay>) => ({
  way: wayOf(reason),
  reason,
  text: wayText(reason),
  rtt_ms,
});

/**
 * One row for each pair of sites, or two while their gateways give different reasons. The first report of a pair counts, and the direct
 * paths come first.
 */
export function pairWays({ all, nameOf }: Pick<SitesView, 'all' | 'nameOf'>, reported: ReportedWays) {
  const siteOf = new Map<string, string>(all.flatMap(({ id, gateways }) => gateways.map((one) => [one, id])));
  const rows = [...reported].flatMap(([gateway, ways]) => {
    const own = siteOf.get(gateway);
    return own === undefined ? [] : ways.map((way) => ({ way, site_ids: [own, way.site_id] }));
  });
  return [...Map.groupBy(rows, ({ way, site_ids }) => `${site_ids.toSorted()} ${way.reason}`).values()]
    .flatMap(([first]) => first ?? [])
    .map(({ way, site_ids }) => ({
      ...{ site_ids, sites: site_ids.map((id) => nameOf(id) ?? id), ...shownWay(way) },
      ...{ since: way.since, loss: way.loss, hub_rtt_ms: way.hub_rtt_ms },
    }))
    .sort((a, b) => a.way.localeCompare(b.way));
}

export type PairWay = ReturnType<typeof pairWays>[number];
