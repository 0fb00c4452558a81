/**
 * Clients go on sending to a network that has left its site, and the default route would take those packets unencrypted. So the other
 * sites' gateways block it until an operator releases it, or a site has it again. They also block a site that waits for a gateway. Pure.
 */
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import type { BlockedNetwork, PeerView, SitesView, SiteView, Views } from '../views.ts';
import { hasDeparted, isWaiting, servedNetworks } from './view.ts';

type Gateway = Pick<PeerView, 'membership' | 'site_id'>;

const keyOf = ({ cidr, site_id }: BlockedNetwork): string => `${site_id} ${cidr}`;

export const awaitedNetworks = ({ all, layout }: SitesView): readonly BlockedNetwork[] =>
  (layout ? all.filter(isWaiting) : []).flatMap(({ id, networks }) =>
    networks.map((cidr) => ({ cidr, site_id: id })),
  );

export function blockedAfter(before: SitesView, after: SitesView): readonly BlockedNetwork[] {
  function hasLeft({ id, gateways }: SiteView, cidr: Cidr): boolean {
    const site = after.get(id);
    if (after.layout === undefined || site === undefined || !site.networks.some((one) => isWithin(cidr, one)))
      return true;
    return site.gateways.length === 0 && gateways.length > 0;
  }
  const left = (before.layout ? before.all : []).flatMap((site) =>
    site.networks.flatMap((cidr) => (hasLeft(site, cidr) ? { cidr, site_id: site.id } : [])),
  );
  // A summary that the hub had before does not make a former branch a part of it.
  const held = new Set(servedNetworks(before.all).map(keyOf));
  const granted = networkIndex(
    servedNetworks(after.layout ? after.all : []).flatMap((one) => (held.has(keyOf(one)) ? [] : one.cidr)),
  );
  const connected = new Set(after.layout ? servedNetworks(after.all).map(keyOf) : []);
  const kept = [...before.blocked, ...left].filter(
    (one) => !granted.covers(one.cidr) && !connected.has(keyOf(one)),
  );
  return [...new Map([...kept, ...awaitedNetworks(after)].map((one) => [one.cidr, one])).values()];
}

/** The blocked networks that an operator can release. Those of a site that waits are connected when its gateway arrives. */
export function formerNetworks(sites: SitesView): readonly BlockedNetwork[] {
  const awaited = new Set(awaitedNetworks(sites).map(({ cidr }) => cidr));
  return sites.blocked.filter(({ cidr }) => !awaited.has(cidr));
}

/** A site's own traffic to its former network was never carried, so its gateways do not block it. */
export const blockedFor = (sites: SitesView, peer: Gateway | undefined): readonly BlockedNetwork[] =>
  peer?.site_id === undefined || hasDeparted(peer)
    ? []
    : sites.blocked.filter(({ site_id }) => site_id !== peer.site_id);

function blockedAt(sites: SitesView, peer: Gateway | undefined) {
  const networks = blockedFor(sites, peer);
  const index = networkIndex(networks.map(({ cidr }) => cidr));
  const served = servedNetworks(networks.length > 0 && sites.layout ? sites.all : []).map(({ cidr }) => cidr);
  /** `except`: the parts that are still networks of sites. */
  return { networks, except: served.filter(index.covers) };
}

/** The narrowest of the networks that contains the address. */
export const blockedAround = <One extends Pick<BlockedNetwork, 'cidr'>>(
  networks: readonly One[],
  host: string,
) =>
  networks
    .filter(({ cidr }) => isWithin(host, cidr))
    .sort((a, b) => prefixLength(b.cidr) - prefixLength(a.cidr))[0];

/** The network, with the name of its former site, for which a host blocks an address. */
export function blockOf(views: Views, host: PeerId, address: string) {
  const peer = views.peers.get(host);
  const { networks, except } = blockedAt(views.sites(), peer);
  const found = except.some((cidr) => isWithin(address, cidr)) ? undefined : blockedAround(networks, address);
  // In a past state, the host may have run a release without the block.
  if (found === undefined || isOlder(peer?.agent_version ?? '', '1.11.0')) return undefined;
  const { cidr, site_id } = found;
  const isAwaited = views.sites().get(site_id)?.declared_networks?.includes(cidr);
  return { cidr, site: views.sites().nameOf(site_id) ?? site_id, ...(isAwaited && { isAwaited }) };
}
