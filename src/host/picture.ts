/** Joins a snapshot of the host with the cluster's configuration: the role of each interface, and the local networks of the routes. Pure. */

import type { Hop } from '../../projections/desired/contract.ts';
import { type HostInterface, hasNeighbors, rolesOf } from '../../projections/desired/interface-roles.ts';
import { hostCidr, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { hiddenNetworks } from '../../projections/sites/mappings.ts';
import type { Views } from '../../projections/views.ts';
import { networkOf } from '../kernel/rt/cidr.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import { uplinksOf } from '../vocabulary/net/uplinks.ts';
import { withMainNetworks } from './main-networks.ts';
import type { NextHop, NextHops } from './next-hops.ts';
import { type HostSnapshot, hopsOf, interfacesOf } from './snapshot.ts';

export interface HostPicture {
  readonly snapshot: HostSnapshot;
  readonly hops: readonly Hop[];
  readonly interfaces: readonly HostInterface[];
  readonly networks: readonly LocalNetwork[];
}

export function pictureOf(
  snapshot: HostSnapshot,
  { toPeers, defaults }: NextHops,
  views: Pick<Views, 'peers' | 'services' | 'sites'>,
  local: PeerId,
): HostPicture {
  const self = views.peers.get(local);
  const peers = views.peers.list().flatMap(({ id }) => (id === local ? [] : id));
  const exits = views.services.list().flatMap((one) => (one.source_peer_id === local ? namedExits(one) : []));
  const hopsTo = (some: readonly string[]) => [...new Set(some)].flatMap((id) => toPeers.get(id) ?? []);
  const used = [...defaults, ...hopsTo(exits)];
  const links = new Map(snapshot.links.map((link) => [link.index as number | undefined, link]));
  const namesOf = (some: readonly NextHop[]) => [
    ...new Set(some.flatMap(({ oif }) => links.get(oif)?.name ?? [])),
  ];
  const declared = uplinksOf(self ?? {}).map(({ device }) => device);
  const hops = hopsOf(snapshot);
  const interfaces = rolesOf(interfacesOf(snapshot, hops), {
    declared,
    toPeers: namesOf(hopsTo(peers)),
    inUse: namesOf(used),
    site: [...(self?.client_networks ?? []), ...hiddenNetworks(views.sites().get(self?.site_id))],
  });
  const outer = new Set(interfaces.flatMap(({ name, leadsOut }) => (leadsOut ? name : [])));

  const isDeclared = (index: number): boolean => declared.includes(links.get(index)?.name ?? '');
  // An unknown link may be any. That errs towards capturing, so nothing leaves unencrypted meanwhile.
  const leadsTo = (index: number, peer: string): boolean => {
    const routed = toPeers.get(peer)?.oif ?? index;
    return routed === index || (isDeclared(routed) && isDeclared(index));
  };
  const networks = new Map<string, LocalNetwork>();
  for (const address of snapshot.addresses.filter(({ cidr }) => hasNeighbors(cidr))) {
    const link = links.get(address.linkIndex);
    const cidr = networkOf(address.cidr);
    if (link?.up !== true || link.name === 'lo' || networks.has(`${link.name} ${cidr}`)) continue;
    const gateways = used.flatMap(({ oif, gateway }) => (oif === link.index && gateway) || []);
    const next_hops = [...new Set(gateways)].filter((hop) => isWithin(hostCidr(hop), cidr)).sort();
    networks.set(`${link.name} ${cidr}`, {
      interface: link.name,
      address: address.cidr.slice(0, address.cidr.indexOf('/')),
      cidr,
      leads_to: peers.filter((peer) => leadsTo(link.index, peer)),
      ...(outer.has(link.name) && { is_uplink: true }),
      ...(next_hops.length > 0 && { next_hops }),
    });
  }
  return { snapshot, hops, interfaces, networks: withMainNetworks([...networks.values()]) };
}
