/** The connected sites at a position of the log, for the console's map. */
import type { Static } from 'typebox';
import { endsIn } from '../../../projections/access/ends.ts';
import { listedRules } from '../../../projections/access/listing.ts';
import type { Views } from '../../../projections/views.ts';
import { INTERNET_ONLY } from '../../vocabulary/access.ts';
import type { SiteId } from '../../vocabulary/brand.ts';
import { networkIndex } from '../../vocabulary/net/network-index.ts';
import { configuredSites, shownLayout } from '../configured-sites.ts';
import type { TimelineState } from '../schemas/timeline.ts';

/** The rules that name the site, or any of its addresses. */
function rulesOf(views: Views, site: string) {
  const { networksOf, sitesOf } = endsIn(views.sites());
  const { overlaps } = networkIndex(networksOf([site as SiteId]));
  return listedRules(views).filter(({ key, from, to }) =>
    (key === INTERNET_ONLY ? [from] : [from, to]).some(
      (ends) => sitesOf(ends).some((id) => id === site) || networksOf(ends).some(overlaps),
    ),
  );
}

export function siteMapOf(
  views: Views,
  site: string | undefined,
): Pick<Static<typeof TimelineState>, 'site_map'> {
  const layout = shownLayout(views);
  if (layout === null) return {};
  const sites = views.sites().all.map(configuredSites(views));
  return { site_map: { layout, sites, ...(site && { access_rules: rulesOf(views, site) }) } };
}
