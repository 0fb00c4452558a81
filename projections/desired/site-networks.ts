/** The networks of a host that its site's clients or servers are in. Pure. */
import { isWithin } from '../../events/net/route-choice.ts';
import type { LocalNetwork } from './local-networks.ts';

/** RFC 1918 and RFC 4193. */
export const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'];
/** Networks of two hosts only join routers. */
const TRANSIT = /^[\d.]+\/3[01]$|\/12[67]$/;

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

export function segmentsOf(networks: readonly LocalNetwork[], otherSite: string): readonly Segment[] {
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
  const usable = segments.filter(
    (one) => !isInternalInterface(one.interface) && !one.cidrs.every((cidr) => TRANSIT.test(cidr)),
  );
  const inner = usable.filter(({ isUplink }) => !isUplink);
  const withPrivate = (some: readonly Segment[]) => some.filter(({ cidrs }) => cidrs.some(isPrivate));
  return [withPrivate(inner), inner].find((some) => some.length > 0) ?? withPrivate(usable);
}
