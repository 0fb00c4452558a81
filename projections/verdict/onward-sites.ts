/**
 * Every branch sends to every site through the hub, so the transits of a state grow with the square of the sites. A question about a
 * few of the hub's services needs only the sites to which they lead. Pure.
 */
import type { ServiceId } from '../../src/vocabulary/brand.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import type { Views } from '../views.ts';

/** Views in which a route to all sites has fewer networks, and the same transits into these services. */
export function withSitesOf(views: Views, onward: ReadonlySet<string>): Views {
  const routes = [...onward].flatMap((id) => views.routes.ofService(id as ServiceId));
  const named = new Set(routes.map(({ dest_site_id }) => dest_site_id ?? ALL_SITES));
  if (named.has(ALL_SITES)) return views;
  const sites = views.sites();
  // One of two further sites is not the entry's own, so a part of its traffic does not count as the whole.
  const further = sites.all.filter(({ id, networks }) => !named.has(id) && networks.length > 0).slice(0, 2);
  const fewer = { ...sites, all: sites.all.filter((site) => named.has(site.id) || further.includes(site)) };
  // A fold has its routes in a getter, which the spread omits.
  return { ...views, routes: views.routes, sites: () => fewer };
}
