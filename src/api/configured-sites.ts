/** The part of the sites' answers that follows from the log alone, and so is also known for a past moment. */
import type { Static } from 'typebox';
import { connectionsIn, missingConnections } from '../../projections/sites/stored-connections.ts';
import { branchOf } from '../../projections/sites/table.ts';
import type { SiteView, Views } from '../../projections/views.ts';
import { requirePeer } from '../commands/peers.ts';
import { changedIn } from '../vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../vocabulary/site-settings.ts';
import type { ConfiguredSite, SiteLayout } from './schemas/sites.ts';

export function shownLayout(views: Views): Static<typeof SiteLayout> | null {
  const { layout, nameOf } = views.sites();
  if (layout === undefined) return null;
  const { links, ...roles } = layout;
  const name = (id: string): string => nameOf(id) ?? id;
  return {
    ...roles,
    hub: name(roles.hub_id),
    direct_paths: roles.direct_paths ?? 'off',
    ...(roles.standby_hub_id && { standby_hub: name(roles.standby_hub_id) }),
    ...(links && { links: links.map((pair) => [...pair]) }),
  };
}

export function configuredSites(views: Views): (site: SiteView) => Static<typeof ConfiguredSite> {
  const { layout } = views.sites();
  const links = Map.groupBy(connectionsIn(views), branchOf);
  const unlinked = new Set(missingConnections(views).flatMap((one) => (one.is_direct ? [] : branchOf(one))));
  return ({ id, name, networks, shared_address, gateways, declared_networks, ...added }) => ({
    id,
    name,
    is_hub: layout?.hub_id === id,
    networks: [...networks],
    gateway_ids: [...gateways],
    gateways: gateways
      .map((one) => requirePeer(views, one))
      .map((peer) => ({
        id: peer.id,
        name: peer.name,
        is_active: shared_address !== null && peer.is_active_gateway === true,
      })),
    shared_address,
    ...changedIn(ADDED_SITE_SETTINGS, added),
    state: declared_networks
      ? 'waiting'
      : gateways.length === 0
        ? 'no_gateway'
        : !layout || unlinked.has(id)
          ? 'not_connected'
          : 'connected',
    services: (links.get(id) ?? []).map(({ service }) => ({ id: service.id, name: service.name })),
  });
}
