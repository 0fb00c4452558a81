/** Joins the stored facts of sites with their gateways. Pure. */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import type { BlockedNetwork, PeerView, SiteRecord, SitesView } from '../views.ts';
import { layoutAmong } from './layout.ts';

type Gateway = Pick<PeerView, 'id' | 'membership' | 'site_id' | 'client_networks'>;

export const hasDeparted = ({ membership }: Pick<PeerView, 'membership'>): boolean =>
  membership === 'left' || membership === 'removed';

/** The site was declared, and has never had a gateway. Unlike a site that has lost its gateway, it is no fault. */
export const isWaiting = ({ declared_networks }: SiteRecord): boolean => declared_networks !== undefined;

/** The networks of the sites that have a gateway. */
export const servedNetworks = (sites: SitesView['all']) =>
  sites.flatMap(({ id, gateways, networks }) =>
    gateways.length === 0 ? [] : networks.map((cidr) => ({ cidr, site_id: id })),
  );

/** `past` answers for deleted sites and former gateways. */
export function sitesView(
  records: readonly SiteRecord[],
  { layout, hasTable }: Pick<SitesView, 'layout' | 'hasTable'>,
  peers: readonly Gateway[],
  blocked: readonly BlockedNetwork[],
  past?: Pick<SitesView, 'nameOf' | 'hasHad'>,
): SitesView {
  const bySite = Map.groupBy(records.length === 0 ? [] : peers, ({ site_id }) => site_id);
  const all = records.map(({ id, name, shared_address, declared_networks, ...added }) => {
    const gateways = bySite.get(id) ?? [];
    const declared = gateways.length === 0 ? declared_networks : undefined;
    return {
      id,
      name,
      shared_address,
      ...(declared && { declared_networks: declared }),
      ...changedIn(ADDED_SITE_SETTINGS, added),
      gateways: gateways.filter((peer) => !hasDeparted(peer)).map((peer) => peer.id),
      networks: (gateways[0]?.client_networks ?? declared ?? []) as readonly Cidr[],
    };
  });
  const byId = new Map(all.map((site) => [site.id as string | undefined, site]));
  // A member of 1.10 gives a network to a site without releasing it.
  const served = new Set(servedNetworks(blocked.length > 0 && layout ? all : []).map(({ cidr }) => cidr));
  return {
    all,
    blocked: blocked.filter(({ cidr }) => !served.has(cidr)).sort((a, b) => (a.cidr < b.cidr ? -1 : 1)),
    layout: layoutAmong(layout, (id) => byId.has(id)),
    hasTable,
    get: (id) => byId.get(id),
    nameOf: (id) => byId.get(id)?.name ?? past?.nameOf(id),
    hasHad: (peer) => past?.hasHad(peer) ?? false,
  };
}
