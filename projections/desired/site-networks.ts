/** The networks of a host that its site's clients or servers are in. Pure. */
import { splitAddress } from '../../events/net/address.ts';
import { checkNetwork } from '../../events/net/cidr.ts';
import { authorityOf } from '../../events/net/endpoint.ts';
import { isWithin } from '../../events/net/route-choice.ts';

/** The fields of a local network (local-networks.ts) that matter here. */
interface Attached {
  readonly interface: string;
  readonly cidr: string;
  readonly leads_to: readonly string[];
}

/** RFC 1918 and RFC 4193. */
export const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'];
/** Networks of two hosts only join routers. */
export const isTransit = (cidr: string): boolean => /^[\d.]+\/3[01]$|\/12[67]$/.test(cidr);

export const isPrivate = (cidr: string): boolean => PRIVATE.some((outer) => isWithin(cidr, outer));

/** Its neighbours are containers and virtual machines of the host, or peers of Arctic. */
export const isInternalInterface = (name: string): boolean =>
  /^(lo$|arctun|svc_|docker|br-[0-9a-f]{12}$|virbr|lx[cd]br|cni|podman|flannel)/.test(name);

/** The networks of one interface, IPv4 first. */
export interface Segment {
  readonly interface: string;
  readonly cidrs: readonly string[];
  /** The host reaches the other site over it. */
  readonly isUplink: boolean;
}

export function segmentsOf(networks: readonly Attached[], otherSite: string): readonly Segment[] {
  return [...new Set(networks.map((one) => one.interface))].map((name) => {
    const own = networks.filter((one) => one.interface === name);
    return {
      interface: name,
      cidrs: own.map(({ cidr }) => cidr).sort((a, b) => Number(a.includes(':')) - Number(b.includes(':'))),
      isUplink: own.some(({ leads_to }) => leads_to.includes(otherSite)),
    };
  });
}

/**
 * The inner segments with private addresses; else the other inner ones, which may be a second uplink. A host without inner segments
 * stands beside a router, and shares its private network with the site. A public uplink belongs to the provider.
 */
export function siteSegments(segments: readonly Segment[]): readonly Segment[] {
  const usable = segments.filter((one) => !isInternalInterface(one.interface) && !one.cidrs.every(isTransit));
  const inner = usable.filter(({ isUplink }) => !isUplink);
  const withPrivate = (some: readonly Segment[]) => some.filter(({ cidrs }) => cidrs.some(isPrivate));
  return [withPrivate(inner), inner].find((some) => some.length > 0) ?? withPrivate(usable);
}

const hostNetwork = (address: string): string | undefined => {
  const { host } = splitAddress(address);
  const network = checkNetwork(`${host}/${host.includes(':') ? 128 : 32}`);
  return 'cidr' in network ? network.cidr : undefined;
};

/** An admission records the address that a host came from as one more endpoint. */
export function isBehindNat(peer: {
  readonly address: string;
  readonly endpoints: readonly string[];
}): boolean {
  const own = hostNetwork(peer.address);
  const others = peer.endpoints.flatMap((endpoint) => hostNetwork(authorityOf(endpoint)) ?? []);
  return own !== undefined && isPrivate(own) && others.some((one) => !isPrivate(one));
}

/** The networks of an entry's clients. A network that the exit itself is in joins the two hosts, and has none. */
export function clientNetworks(
  networks: readonly Attached[],
  exit: { readonly id: string; readonly address: string },
): readonly string[] {
  const host = hostNetwork(exit.address);
  return siteSegments(segmentsOf(networks, exit.id))
    .filter(({ cidrs }) => !(host !== undefined && cidrs.some((cidr) => isWithin(host, cidr))))
    .flatMap(({ cidrs }) => cidrs);
}
