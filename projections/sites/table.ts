/**
 * The table of sites: from a prefix to its site, and from the site to its gateways. It decides where a packet goes, and which
 * sources a gateway may use. Pure.
 *
 * Next hops lead one way: from a branch to the hub, and from both to the standby, which has none. So no packet can loop.
 */

import type { Cidr, PeerId, SiteId } from '../../src/vocabulary/brand.ts';
import { addressHex, networkHex, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { ALL_SITES, INTERNET } from '../../src/vocabulary/sites.ts';
import { memoEach } from '../desired/memo.ts';
import type { Connection, PeerView, SiteLayout, SitesView, SiteView, Views } from '../views.ts';
import { hubsOf, linkedWith } from './layout.ts';
import { hiddenAt } from './mappings.ts';
import { isWaiting } from './view.ts';

export interface SiteTable {
  /** The networks of all sites, each once. */
  readonly networks: readonly Cidr[];
  siteOf(gateway: PeerId | undefined): SiteView | undefined;
  /** The site that has exactly this network. */
  ownerOf(cidr: string): SiteView | undefined;
  /** The site with the narrowest network that contains this one. */
  siteAround(cidr: Cidr): SiteView | undefined;
  /** The prefix length of the narrowest network of a site that contains this network. */
  lengthAround(cidr: Cidr): number | undefined;
}

export const tableOf = memoEach((sites: SitesView): SiteTable => {
  // No route leads to a site that waits, and every gateway blocks its networks (blocked.ts).
  const all = sites.all.filter((site) => !isWaiting(site));
  const networks = [...new Set(all.flatMap((site) => site.networks))];
  const byGateway = new Map(all.flatMap((site) => site.gateways.map((id) => [id, site])));
  const lengths = [...new Set(networks.map(prefixLength))].sort((a, b) => b - a);
  let prefixes: ReadonlyMap<string, SiteView> | undefined;
  let owners: ReadonlyMap<string, SiteView> | undefined;
  function narrowestAround(cidr: Cidr) {
    prefixes ??= new Map(
      all
        .toReversed()
        .flatMap((site) => site.networks.map((one) => [`${addressHex(one)}/${prefixLength(one)}`, site])),
    );
    const [address, own] = [addressHex(cidr), prefixLength(cidr)];
    for (const length of lengths) {
      const site = length <= own && prefixes.get(`${networkHex(address, length)}/${length}`);
      if (site) return { site, length };
    }
    return undefined;
  }
  return {
    networks,
    ownerOf(cidr) {
      owners ??= new Map(all.toReversed().flatMap((site) => site.networks.map((one) => [one, site])));
      return owners.get(cidr);
    },
    siteOf: (gateway) => gateway && byGateway.get(gateway),
    siteAround: (cidr) => narrowestAround(cidr)?.site,
    lengthAround: (cidr) => narrowestAround(cidr)?.length,
  };
});

export const isConnected = (sites: SitesView, entry: PeerId | undefined): boolean =>
  sites.layout !== undefined && tableOf(sites).siteOf(entry) !== undefined;

/** The site, if it is a branch and this gateway belongs to another one. */
export function otherBranch(
  views: Pick<Views, 'sites'>,
  gateway: PeerId,
  site: SiteId | undefined,
): SiteId | undefined {
  const sites = views.sites();
  const [own, hub] = [tableOf(sites).siteOf(gateway)?.id, sites.layout?.hub_id];
  return hub && own && own !== hub && site !== hub && site !== own ? site : undefined;
}

/** Whether the table of sites ranks the routes of this entry (desired/precedence.ts). */
export const isRankedBySites = (sites: SitesView, entry: PeerId | undefined): boolean =>
  sites.hasTable && isConnected(sites, entry);

/** The networks that a destination site stands for. The entry's own networks, seen or real, stay local, even if another site claims them too. */
export function networksReached(sites: SitesView, named: string, entry: PeerId | undefined): readonly Cidr[] {
  const table = tableOf(sites);
  const [own, isHidden] = [new Set(table.siteOf(entry)?.networks), hiddenAt(table.siteOf(entry))];
  const reached = named === ALL_SITES ? table.networks : (sites.get(named)?.networks ?? []);
  return reached.filter((cidr) => !own.has(cidr) && !isHidden(cidr));
}

export const isToInternet = ({ dest_site_id }: { readonly dest_site_id?: string }): boolean =>
  dest_site_id === INTERNET;

/** The far end in IDs and events. A connection to the internet has its own site there, so it stays the same when the hub moves. */
export const farEndOf = (one: Connection): SiteId => (isToInternet(one) ? one.from : one.to);

export const connectionKey = (one: Connection): string => `${one.entry} ${one.from} ${farEndOf(one)}`;

/** The sites whose clients reach the internet through the hub. */
export const sitesBehindHub = ({ all, layout }: SitesView): readonly SiteView[] =>
  layout ? all.filter(({ id, internet_through }) => internet_through === 'hub' && id !== layout.hub_id) : [];

/** The branch that a connection serves. */
export const branchOf = ({ from, to, dest_site_id }: Connection): SiteId => (dest_site_id === to ? to : from);

export function connectionIn(layout: SiteLayout, entry: PeerId, from: SiteId, to: SiteId): Connection {
  const hubs = hubsOf(layout);
  return {
    entry,
    from,
    to,
    dest_site_id: to === layout.hub_id ? ALL_SITES : to,
    is_direct: from !== layout.hub_id && to !== layout.hub_id,
    via: hubs.slice(hubs.indexOf(from) + 1).filter((hub) => hub !== to),
  };
}

/** The sites that send to this branch without a further hop. */
export const sendersTo = (layout: SiteLayout, branch: SiteId): readonly SiteId[] =>
  [...new Set([...hubsOf(layout), ...linkedWith(layout, branch)])].filter((site) => site !== branch);

/** Each gateway of a branch sends to the hub. Each gateway of the hub, of the standby and of a linked site sends to the branch. */
export function connectionsAmong(
  { layout, all, get }: SitesView,
  gatewaysOf = (site: SiteId): readonly PeerId[] => get(site)?.gateways ?? [],
): readonly Connection[] {
  if (layout === undefined) return [];
  const between = (from: SiteId, to: SiteId) =>
    gatewaysOf(from).map((entry) => connectionIn(layout, entry, from, to));
  return all
    .filter(({ id }) => id !== layout.hub_id)
    .flatMap(({ id, internet_through }) => [
      ...between(id, layout.hub_id),
      ...(internet_through === 'hub' ? between(id, layout.hub_id) : []).map((one) => ({
        ...one,
        dest_site_id: INTERNET,
      })),
      ...sendersTo(layout, id).flatMap((from) => between(from, id)),
    ]);
}

/** A site that has lost its gateways keeps the last one as an end. Its traffic is then rejected, and its settings wait for the next gateway. */
export function endsOfSites(
  sites: SitesView,
  peers: readonly PeerView[],
): (site: SiteId) => readonly PeerId[] {
  const leftAt = ({ departures }: PeerView): string => departures[0] ?? '~';
  return (site) => {
    const { gateways = [] } = sites.get(site) ?? {};
    if (gateways.length > 0) return gateways;
    const former = peers.filter(({ site_id }) => site_id === site);
    return former
      .sort((a, b) => (leftAt(a) < leftAt(b) ? -1 : 1))
      .slice(-1)
      .map(({ id }) => id);
  };
}

/** The gateways that pass a connection's traffic on. */
export const relaysOf = (sites: SitesView, { via }: Connection): readonly PeerId[] =>
  via.flatMap((site) => sites.get(site)?.gateways ?? []);
