/** The two sides of a route in the API. A side without a network is "any" only if it names no site. */

import type { Prefixes } from '../../projections/desired/local-networks.ts';
import { siteText } from '../../src/vocabulary/sites.ts';

export interface Sides extends Prefixes {
  readonly source_site?: string | null;
  readonly dest_site?: string | null;
}

export const hasSite = ({ source_site, dest_site }: Sides): boolean => (source_site ?? dest_site) != null;

/** Null for a side that matches every address. */
export const sideText = (route: Sides, side: 'source' | 'dest'): string | null =>
  siteText(route[`${side}_site`]) ?? route[`${side}_cidr`];

/** The route once for each pair of networks that it stands for. */
export const withNetworks = <Route extends Prefixes & { readonly matches?: readonly Prefixes[] }>(
  route: Route,
): readonly Route[] => route.matches?.map((match) => ({ ...route, ...match })) ?? [route];
