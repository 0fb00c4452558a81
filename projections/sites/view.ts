/** Joins the stored facts of sites with their gateways. Pure. */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { changedIn } from '../../src/vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import type { BlockedNetwork, PeerView, SiteRecord, SitesView, SiteView } from '../views.ts';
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

export function siteWith(record: SiteRecord, gateways: readonly Gateway[]): SiteView {
  const { id, name, shared_address, declared_networks, ...added } = record;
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
}

export function sitesWith(records: readonly SiteRecord[], peers: readonly Gateway[]): readonly SiteView[] {
  const bySite = Map.groupBy(records.length === 0 ? [] : peers, ({ site_id }) => site_id);
  return records.map((record) => siteWith(record, bySite.get(record.id) ?? []));
}

/** The places in a list of sites. It only grows, so the lists that continue that one can share it. */
export class SiteIndex {
  readonly byId = new Map<string | undefined, number>();
  /** By the composed form of each name that a site has had. */
  readonly byName = new Map<string, Set<number>>();

  constructor(all: readonly SiteRecord[] = []) {
    for (const site of all) this.place(site);
  }

  place({ id, name }: SiteRecord): number {
    const [at, composed] = [this.byId.get(id) ?? this.byId.size, name.normalize()];
    this.byId.set(id, at);
    this.byName.set(composed, (this.byName.get(composed) ?? new Set<number>()).add(at));
    return at;
  }
}

/** `past` answers for deleted sites and former gateways. */
export function sitesView(
  all: readonly SiteView[],
  { layout, hasTable }: Pick<SitesView, 'layout' | 'hasTable'>,
  blocked: readonly BlockedNetwork[],
  past?: Pick<SitesView, 'nameOf' | 'hasHad'>,
  index = new SiteIndex(all),
): SitesView {
  const get = (id: string | undefined) => all[index.byId.get(id) ?? all.length];
  let unserved: readonly BlockedNetwork[] | undefined;
  return {
    all,
    get blocked() {
      if (unserved !== undefined) return unserved;
      // A member of 1.10 gives a network to a site without releasing it.
      const served = new Set(servedNetworks(blocked.length > 0 && layout ? all : []).map(({ cidr }) => cidr));
      unserved = blocked.filter(({ cidr }) => !served.has(cidr)).sort((a, b) => (a.cidr < b.cidr ? -1 : 1));
      return unserved;
    },
    layout: layoutAmong(layout, (id) => get(id) !== undefined),
    hasTable,
    get,
    named(name) {
      const places = [...(index.byName.get(name.normalize()) ?? [])].sort((a, b) => a - b);
      const alike = places.flatMap((at) =>
        all[at]?.name.normalize() === name.normalize() ? (all[at] as SiteView) : [],
      );
      return alike.find((site) => site.name === name) ?? alike[0];
    },
    nameOf: (id) => get(id)?.name ?? past?.nameOf(id),
    hasHad: (peer) => past?.hasHad(peer) ?? false,
  };
}
