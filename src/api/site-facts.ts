/** Compares the sites with this host's LANs, and with the clients that an exit has refused. Pure. */

import type { HostInterface } from '../../projections/desired/interface-roles.ts';
import { hostCidr, isWide, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import { formerNetworks } from '../../projections/sites/blocked.ts';
import { freePrefix } from '../../projections/sites/free-prefix.ts';
import { isHub } from '../../projections/sites/layout.ts';
import { isLocalClient } from '../../projections/sites/local-clients.ts';
import { hiddenAt, hiddenNetworks, mappingsOf, unaddressed } from '../../projections/sites/mappings.ts';
import { overlapsAmong, ownedNetworks, ownersIn } from '../../projections/sites/ownership.ts';
import { isWaiting } from '../../projections/sites/view.ts';
import type { SiteView, Views } from '../../projections/views.ts';
import type { SiteFacts, UndeclaredNetwork } from '../health/facts.ts';
import type { ServiceClient } from '../measurements/contract.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { bitsOf, cidrOfBits, isCidr } from '../vocabulary/net/cidr.ts';
import { isWithin, overlaps } from '../vocabulary/net/route-choice.ts';

interface Host {
  readonly id: PeerId;
  readonly networks: readonly LocalNetwork[];
  readonly interfaces?: readonly Pick<HostInterface, 'name' | 'role'>[] | undefined;
  /** The networks that take part of a route, and have a condition of their own. */
  readonly taken?: readonly string[];
  /** Their clients appear as this host, so they need no declaration. */
  readonly masqueraded?: readonly string[] | undefined;
  /** The clients that have sent traffic lately. An exit drops a refused datagram without telling the entry. */
  readonly senders?: readonly ServiceClient[];
  /** The clients whose traffic has failed or was dropped lately. `isFailure`: the cause need not be their address. */
  readonly failing: readonly {
    readonly service: string;
    readonly address: string;
    readonly isFailure?: boolean;
  }[];
}

/** One summary can contain every other network. */
const MAX_OVERLAPS = 20;

/** Only the client's own gateway knows the prefix length. Other hosts assume the usual one of a LAN. */
function networkAround(host: string, lans: readonly LocalNetwork[]) {
  const lan = lans.find(({ cidr }) => isWithin(host, cidr));
  return {
    cidr: lan?.cidr ?? cidrOfBits(bitsOf(host).slice(0, 1 + (host.includes(':') ? 64 : 24))),
    isAssumed: lan === undefined,
  };
}

function undeclaredNetworks(
  views: Views,
  owned: readonly string[],
  host: Host,
): readonly UndeclaredNetwork[] {
  const siteOf = (peer: PeerId) => views.sites().get(views.peers.get(peer)?.site_id);
  const own = siteOf(host.id);
  const served = [...owned, ...hiddenNetworks(own), ...(host.masqueraded ?? [])];
  const isFree = (cidr: string) => isCidr(cidr) && !served.some((one) => overlaps(one, cidr));
  const roles = new Map(host.interfaces?.map(({ name, role }) => [name, role]));
  const lans = host.networks.filter(
    ({ cidr, interface: device }) =>
      roles.get(device) === 'lan' && isFree(cidr) && !own?.local_networks?.some((one) => isWithin(cidr, one)),
  );
  const isOuter = (one: LocalNetwork) =>
    ['uplink', 'shared', 'unclear'].includes(roles.get(one.interface) ?? '');
  const inner = host.networks.filter((one) => !isOuter(one) && roles.get(one.interface) !== 'guests');
  const strays: Host['failing'] = (host.senders ?? []).filter(({ address }) =>
    inner.some(({ cidr }) => isWithin(hostCidr(address), cidr)),
  );
  const used = [...strays, ...host.failing].flatMap(({ service: id, address: client, isFailure }) => {
    const service = views.services.get(id as ServiceId);
    const site = service?.keep_source ? siteOf(service.source_peer_id) : undefined;
    const address = hostCidr(client);
    if (service === undefined || site === undefined || !isFree(address)) return [];
    if (isLocalClient(views, id, client)) return [];
    const network = networkAround(address, site === own ? host.networks : []);
    // Anybody on an uplink can send a packet that a route takes.
    const isOnUplink = host.networks.some((one) => one.cidr === network.cidr && isOuter(one));
    if (network.isAssumed ? !isPrivate(address) : isOnUplink) return [];
    // The hub's services also carry the clients of the branches, whose open connections outlast the removal of their network.
    if (isFailure && network.isAssumed && isHub(views.sites().layout, site.id)) return [];
    return { site, ...network, refused: { service: service.name, client } };
  });
  const idle = own ? lans.map(({ cidr }) => ({ site: own, cidr, isAssumed: false })) : [];
  const all = [...idle, ...used];
  return [...new Map(all.map((one) => [`${one.site.id} ${one.cidr}`, one])).values()];
}

/**
 * Between a hub and a branch, because those must reach each other. Shops with one subnet seldom do.
 * A hub's summary is left out: it says nothing about the addresses that the hub's hosts have.
 */
function sameSubnets(
  views: Views,
  host: Host,
  concerns: (site: SiteView) => boolean,
): SiteFacts['sameSubnets'] {
  const { all, layout, get } = views.sites();
  const hub = get(layout?.hub_id);
  if (hub === undefined) return [];
  const pairs = all.flatMap((site) =>
    site !== hub && concerns(site) ? [[site, hub] as const, [hub, site] as const] : [],
  );
  const found = pairs.flatMap(([site, far]) =>
    unaddressed(site, { ...far, networks: far.networks.filter((cidr) => !isWide(cidr)) }).map((cidr) => ({
      site,
      far,
      cidr,
    })),
  );
  const used = () => [
    ...all.flatMap((one) => [...one.networks, ...mappingsOf(one).map(({ real }) => real)]),
    ...host.networks.map(({ cidr }) => cidr),
  ];
  return [...Map.groupBy(found, ({ far, cidr }) => `${far.id} ${cidr}`).values()]
    .slice(0, MAX_OVERLAPS)
    .flatMap(([one]) =>
      one
        ? { site: one.site.name, far: one.far.name, cidr: one.cidr, free: freePrefix(one.cidr, used()) }
        : [],
    );
}

/** A branch reports only the problems of its own site. */
export function siteFactsAt(views: Views, host: Host): SiteFacts {
  const { all, layout, nameOf } = views.sites();
  const owned = ownedNetworks(ownersIn(views));
  const own = all.find(({ gateways }) => gateways.includes(host.id));
  const isFull = views.peers.get(host.id)?.role === undefined;
  const concerns = ({ gateways }: { readonly gateways: readonly PeerId[] }) =>
    isFull || gateways.includes(host.id);
  const isStandby =
    own?.gateways.some((id) => id !== host.id && views.peers.get(id)?.is_active_gateway) === true;
  const isHidden = hiddenAt(own);
  return {
    own: own && { name: own.name, isStandby },
    sites: all
      .filter((site) => concerns(site) && !isWaiting(site))
      .map(({ id, name, gateways, shared_address }) => ({
        id,
        name,
        gateways: gateways.length,
        hasSharedAddress: shared_address !== null,
      })),
    undeclared:
      all.length === 0
        ? []
        : undeclaredNetworks(
            views,
            owned.map(({ cidr }) => cidr),
            host,
          ),
    awaited: all.filter(isWaiting).flatMap(({ networks }) => networks),
    blocked: formerNetworks(views.sites())
      .filter(({ site_id }) => isFull || (own && own.id !== site_id))
      .map(({ cidr, site_id }) => ({
        cidr,
        site: nameOf(site_id) ?? site_id,
      })),
    clashes: (layout && own ? all : [])
      .filter((site) => site !== own)
      .flatMap(({ name, networks }) =>
        networks.flatMap((cidr) => {
          const lan = host.networks.find((one) => isWithin(cidr, one.cidr));
          return lan && !isHidden(cidr) && !host.taken?.includes(lan.cidr)
            ? { site: name, cidr, device: lan.interface, local: lan.cidr }
            : [];
        }),
      ),
    sameSubnets: sameSubnets(views, host, concerns),
    overlaps: overlapsAmong(owned)
      .filter(({ outer, inner }) => concerns(outer.owner) || concerns(inner.owner))
      .sort((a, b) => Number(b.outer.cidr === b.inner.cidr) - Number(a.outer.cidr === a.inner.cidr))
      .slice(0, MAX_OVERLAPS),
  };
}
