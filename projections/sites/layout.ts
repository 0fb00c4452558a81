/** The roles of the sites: the hub, its standby, and the branches with a link. Pure. */

import type { AccessTerms } from '../../src/vocabulary/access.ts';
import type { SiteId } from '../../src/vocabulary/brand.ts';
import type { Connection, SiteLayout, SiteView } from '../views.ts';

export const pairKey = (sites: readonly string[]): string => sites.toSorted().join(' ');

/** Leaves out the deleted sites, and the hub as a standby or as an end of a link. Concurrent changes can give it both roles. */
export function layoutAmong(stored: SiteLayout | undefined, exists: (id: SiteId) => boolean) {
  if (stored === undefined || !exists(stored.hub_id)) return undefined;
  const { hub_id, branches_reach, standby_hub_id, direct_paths } = stored;
  const isBranch = (id: SiteId): boolean => id !== hub_id && exists(id);
  const pairs = (stored.links ?? []).filter((pair) => pair.every(isBranch));
  const links = [...new Map(pairs.map((pair) => [JSON.stringify(pair.toSorted()), pair.toSorted()]))]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, pair]) => pair);
  return {
    hub_id,
    branches_reach,
    ...(standby_hub_id && isBranch(standby_hub_id) && { standby_hub_id }),
    ...(links.length > 0 && { links }),
    ...(direct_paths === 'auto' && { direct_paths }),
  } as SiteLayout;
}

/** The hub, and then its standby. */
export const hubsOf = (layout: SiteLayout | undefined): readonly SiteId[] =>
  layout?.standby_hub_id ? [layout.hub_id, layout.standby_hub_id] : layout ? [layout.hub_id] : [];

export const isHub = (layout: SiteLayout | undefined, site: string | undefined): boolean =>
  hubsOf(layout).includes(site as SiteId);

/** The branches with which a site has a link. */
export const linkedWith = (layout: Pick<SiteLayout, 'links'> | null | undefined, site: string) =>
  (layout?.links ?? []).flatMap((pair) =>
    pair.includes(site as SiteId) ? pair.filter((id) => id !== site) : [],
  );

/** Whether the connection exists only for a link. The hub then carries its traffic as well, so it needs no direct path. */
export const isOfLink = (layout: SiteLayout | undefined, one: Connection | undefined): boolean =>
  one?.is_direct === true && !isHub(layout, one.from);

type Counted = Pick<SiteView, 'id' | 'counts_as'>;

/** Whether `branches` in an access rule includes the site. */
export const countsAsBranch = (hub: string | undefined, { id, counts_as = 'auto' }: Counted): boolean =>
  counts_as === 'auto' ? id !== hub : counts_as === 'branch';

/** The value of `counts_as` that keeps the site in `branches`, or out of it, when the hub moves. */
export function countedAfterMove(
  site: Counted,
  from: string,
  to: string,
): NonNullable<SiteView['counts_as']> {
  const isBranch = countsAsBranch(from, site);
  return isBranch === (site.id !== to) ? 'auto' : isBranch ? 'branch' : 'head-office';
}

/** Whether any verdict depends on which sites are branches. */
export const tellsBranches = (
  reach: string | null | undefined,
  rules: readonly Pick<AccessTerms, 'from' | 'to'>[],
): boolean =>
  reach === 'hub' || rules.some(({ from, to }) => from.includes('branches') || to.includes('branches'));
