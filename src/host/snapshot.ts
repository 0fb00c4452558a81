/** The host's links, addresses, routes and routing rules at one moment, and the named facts that follow from them. */

import type { Hop } from '../../projections/desired/contract.ts';
import type { DefaultRoute, InterfaceFacts } from '../../projections/desired/interface-roles.ts';
import { isDefault, MAX_DEFAULT_LENGTH } from '../../projections/desired/site-networks.ts';
import type { Address, Link, PolicyRule, Route, Rtnetlink } from '../kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../kernel/rt/schema.ts';
import { isOwnRoute } from '../reconcilers/ownership.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { familyOf, prefixLength } from '../vocabulary/net/cidr.ts';

export interface HostSnapshot {
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
  /** The unicast routes of all tables. Of a routing daemon's, only the widest are here. */
  readonly routes: readonly Route[];
  readonly rules: readonly PolicyRule[];
}

const MAIN_TABLE = 254;
/** By RTPROT_*. */
const KINDS: Readonly<Record<number, Hop['kind']>> = { 2: 'connected', 3: 'static', 4: 'static' };
/** Router advertisements and DHCP. dhcpcd replaces the kernel's route to each connected network with one of these. */
const OF_LEASES = [9, 16];
/** Zebra, BIRD and BGP may have a million routes. */
const OF_THE_INTERNET = [11, 12, 186];
const MULTICAST = /^(22[4-9]\.|23\d\.|ff..:)/;
/** ARPHRD_ETHER and ARPHRD_INFINIBAND. */
const LAN_HARDWARE = [1, 32];
/** The ports that Proxmox, libvirt and container runtimes add to a bridge. */
const GUEST_PORT = /^(tap|veth|vnet|fwpr)/;

export async function readRoutes(rt: Rtnetlink): Promise<readonly Route[]> {
  const routes = await rt.routes({
    where: (length, protocol) =>
      protocol !== ARCTIC_PROTOCOL && (length <= MAX_DEFAULT_LENGTH || !OF_THE_INTERNET.includes(protocol)),
  });
  // The tables of the uplinks have copies of the host's routes. The kernel sends no notice when the agent deletes one.
  const isCopy = (route: Route): boolean => isOwnRoute(route) && !isDefault(route.destination);
  return routes.filter((one) => one.type === 'unicast' && !MULTICAST.test(one.destination) && !isCopy(one));
}

/** @param routes replaces the list of routes, which is slow on a router */
export const readSnapshot = async (rt: Rtnetlink, routes = () => readRoutes(rt)): Promise<HostSnapshot> => ({
  links: await rt.links(),
  addresses: await rt.addresses(),
  routes: await routes(),
  rules: await rt.rules(),
});

/** The default routes of the main table, the lowest metric first. */
export const mainDefaults = ({ routes }: Pick<HostSnapshot, 'routes'>): readonly Route[] =>
  routes
    .filter(({ table, destination }) => table === MAIN_TABLE && destination.endsWith('/0'))
    .sort((a, b) => a.metric - b.metric);

export const isOwnLink = ({ name, alias }: Link): boolean =>
  /^(lo$|arctun|svc_)/.test(name) || alias?.startsWith('arctic:') === true;

export function hopsOf({ links, routes }: Pick<HostSnapshot, 'links' | 'routes'>): readonly Hop[] {
  const names = new Map(links.flatMap((link) => (isOwnLink(link) ? [] : [[link.index, link.name]])));
  return routes.flatMap(({ destination, protocol, table, ...route }) =>
    (route.nextHops ?? [route]).flatMap(({ oif = 0, gateway }) => {
      const name = names.get(oif);
      const isPrefix =
        OF_LEASES.includes(protocol) && gateway === undefined && !/^[\d.]+\/32$|\/(0|128)$/.test(destination);
      const kind = table !== MAIN_TABLE ? 'policy' : isPrefix ? 'connected' : (KINDS[protocol] ?? 'other');
      return name === undefined ? [] : { cidr: destination as Cidr, interface: name, kind };
    }),
  );
}

/** Of the interfaces that are up, or still have a route in the snapshot. */
export function interfacesOf(
  { links, addresses }: Pick<HostSnapshot, 'links' | 'addresses'>,
  hops: readonly Hop[],
): readonly InterfaceFacts[] {
  const addressesOf = Map.groupBy(addresses, ({ linkIndex }) => linkIndex);
  const portsOf = Map.groupBy(links, ({ masterIndex }) => masterIndex);
  const defaultsOf = Map.groupBy(
    hops.filter(({ cidr }) => isDefault(cidr)),
    (hop) => hop.interface,
  );
  return links
    .filter(({ up, name }) => up || defaultsOf.has(name))
    .map(({ index, name, kind, hardwareType = 1 }) => {
      const own = addressesOf.get(index) ?? [];
      const defaultRoutes: Partial<Record<'ipv4' | 'ipv6', DefaultRoute>> = {};
      for (const { cidr, kind: of } of defaultsOf.get(name) ?? [])
        if (of !== 'policy' && prefixLength(cidr) === 0) defaultRoutes[familyOf(cidr)] = 'main';
        else defaultRoutes[familyOf(cidr)] ??= 'policy';
      return {
        name,
        addresses: own.map(({ cidr }) => cidr),
        defaultRoutes,
        isTunnel: kind === 'tun' || !LAN_HARDWARE.includes(hardwareType),
        isLeased: own.some(({ leased }) => leased),
        isHostOnly:
          kind === 'bridge' && (portsOf.get(index) ?? []).every((port) => GUEST_PORT.test(port.name)),
      };
    });
}
