/** Gives each interface of a host its role. Setup, `doctor`, the routes and the guard all ask here. Pure. */
import { bitsOf, cidrOfBits, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { isInternalInterface, isPrivate, isTransit } from './site-networks.ts';

/** `main`: the host's own traffic may take it. `policy`: it is in another table, or covers only a part of the internet. */
export type DefaultRoute = 'main' | 'policy';

export interface InterfaceFacts {
  readonly name: string;
  /** With their prefix lengths. */
  readonly addresses: readonly string[];
  readonly defaultRoutes?: Partial<Record<'ipv4' | 'ipv6', DefaultRoute>>;
  /** A VPN, or a point-to-point device such as a modem. */
  readonly isTunnel?: boolean;
  /** It has an IPv4 address from DHCP. */
  readonly isLeased?: boolean;
  /** A bridge whose ports are all virtual machines or containers of this host. */
  readonly isHostOnly?: boolean;
}

/** The facts that the kernel does not have. All but `site` are names of interfaces. */
export interface Evidence {
  /** The uplinks that the operator has declared. */
  readonly declared?: readonly string[];
  /** The host reaches another peer over these. */
  readonly toPeers?: readonly string[];
  /** The host sends its services' traffic over these, or had its last default route there. */
  readonly inUse?: readonly string[];
  /** Networks or addresses that belong to this host's site. */
  readonly site?: readonly string[];
}

/**
 * - `lan`: it has hosts of the site.
 * - `shared`: it has hosts of the site, and their router.
 * - `uplink`: it leads to a provider or a modem.
 * - `unclear`: it is `shared` or an `uplink`, and only the operator knows which.
 * - `guests`: it has containers or virtual machines of this host, or is a device of Arctic.
 * - `vpn`: another VPN.
 * - `transit`: it has no network with room for clients.
 * - `leased`, `public`: it has a DHCP lease or only public addresses, beside a better LAN. It is probably a spare line.
 */
export type Role =
  'lan' | 'shared' | 'uplink' | 'unclear' | 'guests' | 'vpn' | 'transit' | 'leased' | 'public';

export interface HostInterface {
  readonly name: string;
  readonly networks: readonly string[];
  readonly role: Role;
  /** The host sends to the outside over it, whatever its role. Its neighbors may be strangers, so they take nothing from a route with `reject`. */
  readonly leadsOut: boolean;
  /** It has a default route, or a part of one, in some table. The guard goes by this, because it must not guess. */
  readonly mayLeadOut: boolean;
}

const MODEM = /^(ww|ppp|usb\d|lte|rmnet|modem)/;
const VPN = /^(wg|tun|tap|tailscale|zt|nebula|ipsec|vti)/;
/** In addition to those of `isInternalInterface`. */
const GUESTS = /^(cali|cilium|kube-|weave|incusbr|mpqemubr|vboxnet|vmnet)/;
const NAMED_LAN = /^(br-)?lan/;
const NAMED_WAN = /^(br-)?wan/;

const isIPv4 = (cidr: string): boolean => !cidr.includes(':');
const hostBitsOf = (address: string): string =>
  bitsOf(address.replace(/\d+$/, isIPv4(address) ? '32' : '128')).slice(1 + prefixLength(address));

/** Not a single address, loopback or link-local. */
export const hasNeighbors = (address: string): boolean =>
  !address.endsWith(isIPv4(address) ? '/32' : '/128') && !/^(127\.|169\.254\.|fe[89ab].:)/i.test(address);

export const networksOn = ({ addresses }: Pick<InterfaceFacts, 'addresses'>): readonly string[] => [
  ...new Set(addresses.filter(hasNeighbors).map((address) => cidrOfBits(bitsOf(address)))),
];

/** By convention a router has the first or the last address of its network. */
const isRouterOn = ({ name, addresses, isHostOnly }: InterfaceFacts): boolean =>
  NAMED_LAN.test(name) ||
  (!isHostOnly && addresses.some((one) => hasNeighbors(one) && /^(0+1|1+0)$/.test(hostBitsOf(one))));

/** A LAN can have an IPv6 router of its own, so IPv4 decides for an interface that has it. */
const defaultRouteOf = ({ addresses, defaultRoutes }: InterfaceFacts): DefaultRoute | undefined =>
  defaultRoutes?.[addresses.some(isIPv4) ? 'ipv4' : 'ipv6'];

const roomyNetworks = (one: InterfaceFacts) => networksOn(one).filter((cidr) => !isTransit(cidr));

/** `provider`: an uplink with public addresses. `outer` and `inner` depend on the other interfaces. */
type Kind = Role | 'provider' | 'outer' | 'inner';

/** The first rule that fits decides. */
function kindOf(one: InterfaceFacts, isOuter: boolean, site: readonly string[]): Kind {
  const networks = roomyNetworks(one);
  const isPolicy = defaultRouteOf(one) === 'policy';
  if (isInternalInterface(one.name) || GUESTS.test(one.name)) return 'guests';
  if (MODEM.test(one.name)) return 'uplink';
  if (one.isTunnel || VPN.test(one.name)) return isOuter || isPolicy ? 'uplink' : 'vpn';
  if (networks.length === 0) return isOuter || isPolicy ? 'uplink' : 'transit';
  if (networks.some((cidr) => site.some((own) => overlaps(own, cidr)))) return isOuter ? 'shared' : 'lan';
  if (!isOuter && !isPolicy) return 'inner';
  if (!networks.some(isPrivate) || networks.some((cidr) => isIPv4(cidr) && !isPrivate(cidr)))
    return 'provider';
  return !isOuter && !one.isLeased && isRouterOn(one) ? 'inner' : 'outer';
}

/** Lower is more like a LAN. A modem that looks like Ethernet leases an address to the host, whereas a gateway has a static one on its LAN. */
const rankOf = (one: InterfaceFacts): number =>
  (roomyNetworks(one).some(isPrivate) ? 0 : 2) + (one.isLeased ? 1 : 0);

export function rolesOf(
  interfaces: readonly InterfaceFacts[],
  { declared = [], toPeers = [], inUse = [], site = [] }: Evidence = {},
): readonly HostInterface[] {
  const isOuter = (one: InterfaceFacts): boolean =>
    defaultRouteOf(one) === 'main' || declared.includes(one.name) || toPeers.includes(one.name);
  const kinds = new Map(interfaces.map((one) => [one, kindOf(one, isOuter(one), site)]));
  const all = (...wanted: Kind[]) => interfaces.filter((one) => wanted.includes(kinds.get(one) as Kind));

  const ofSite = all('lan', 'shared');
  const bestRank = ofSite.length > 0 ? 0 : Math.min(...all('inner').map(rankOf));
  const lans = all('inner').filter((one) => rankOf(one) === bestRank);
  const routesItsSite = ofSite.length > 0 || lans.some(isRouterOn);
  const isOneArmed = lans.length + ofSite.length === 0 && all('outer', 'provider').length === 1;

  /** A private network with a way out is the office's LAN if the host stands beside the router, and else a modem's network. */
  function roleOfOuter({ name }: InterfaceFacts): Role {
    if (isOneArmed || (NAMED_LAN.test(name) && !declared.includes(name))) return 'shared';
    const isKnown = routesItsSite || NAMED_WAN.test(name) || (lans.length > 0 && declared.includes(name));
    return isKnown ? 'uplink' : 'unclear';
  }

  function roleOf(one: InterfaceFacts, kind: Kind): Role {
    if (kind === 'provider') return 'uplink';
    if (kind === 'outer') return roleOfOuter(one);
    if (kind !== 'inner') return kind;
    if (lans.includes(one)) return 'lan';
    return one.isLeased ? 'leased' : 'public';
  }

  return [...kinds].map(([one, kind]) => {
    const { name, defaultRoutes = {} } = one;
    const routes = Object.values(defaultRoutes);
    return {
      name,
      networks: networksOn(one),
      role: roleOf(one, kind),
      leadsOut: routes.includes('main') || declared.includes(name) || inUse.includes(name),
      mayLeadOut: routes.length > 0,
    };
  });
}
