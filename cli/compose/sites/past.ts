/** The sites that a rollback returns to. Pure. */

import type { AccessRuleView, SiteLayout, SiteView } from '../../../projections/views.ts';
import { EXIT } from '../../../src/vocabulary/errors.ts';
import { ADDED_SITE_SETTINGS } from '../../../src/vocabulary/site-settings.ts';
import { Failure } from '../../failure.ts';
import type { ClusterState } from '../cluster-state.ts';
import type { SiteSpec } from '../spec.ts';
import { placeIn } from './spec.ts';

const DEFAULTS = Object.fromEntries(ADDED_SITE_SETTINGS.map((row) => [row.field, row.default]));

export interface PastSites {
  readonly cluster?: {
    readonly sites?: readonly SiteView[];
    readonly site_layout?: SiteLayout;
    readonly access_rules?: readonly AccessRuleView[];
  };
  readonly peers: readonly { readonly id: string; readonly site_id?: string }[];
}

/**
 * The past of the touched sites, and the present of the others. The events of a site's networks and gateways belong to peers.
 * @param names the name that each member will have, by id
 * @throws Failure when a deleted site has no gateway left
 */
export function wantedSites(
  past: PastSites,
  { sites = [] }: ClusterState,
  isTouched: (id: string) => boolean,
  names: ReadonlyMap<string, string>,
): readonly (SiteSpec & { readonly id: string })[] {
  const named = (ids: readonly string[]) => ids.flatMap((id) => names.get(id) ?? []);
  const gatewaysNow = (id: string) => sites.find((site) => site.id === id)?.gateway_ids ?? [];
  const returns = ({ id }: { readonly id: string }): boolean =>
    [
      'sites',
      id,
      ...gatewaysNow(id),
      ...past.peers.flatMap((peer) => (peer.site_id === id ? peer.id : [])),
    ].some(isTouched);
  const nameOf = (id: string) =>
    ((returns({ id }) ? past.cluster?.sites : sites) ?? []).find((site) => site.id === id)?.name;
  const restored = (past.cluster?.sites ?? []).filter(returns).map((site) => {
    const gateways = named(named(site.gateways).length > 0 ? site.gateways : gatewaysNow(site.id));
    if (gateways.length === 0 && !sites.some(({ id }) => id === site.id))
      throw new Failure(
        EXIT.general,
        `site '${site.name}' cannot be restored: none of its gateways is still a member. Nothing was changed.`,
      );
    return { ...DEFAULTS, ...site, ...placeIn(past.cluster?.site_layout, site.id, nameOf), gateways };
  });
  const others = sites.filter((site) => !returns(site));
  return [...others.map((site) => ({ ...site, gateways: named(gatewaysNow(site.id)) })), ...restored];
}
