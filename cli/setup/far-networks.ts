/** The networks behind an exit: those that setup offers, and those that a service leaves out. Pure. */

import { UNDECLARED } from '../../projections/desired/declared-networks.ts';
import { coverageOf, type LocalNetwork } from '../../projections/desired/local-networks.ts';
import { type Segment, segmentsOf, siteSegments } from '../../projections/desired/segments.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';

export interface Sites {
  /** This host's id and networks. */
  readonly self: string;
  readonly own: readonly LocalNetwork[];
  readonly theirs: readonly LocalNetwork[];
  /** The destinations of this host's services. */
  readonly routed: readonly string[];
}

export interface Offer {
  readonly cidrs: readonly string[];
  readonly where: string;
  /** The servers are probably there. */
  readonly isLikely: boolean;
}

const isIPv6 = (cidr: string): boolean => cidr.includes(':');

const farSegments = ({ self, own, theirs }: Sites): readonly Segment[] =>
  segmentsOf(theirs, self)
    .filter(({ leadsThere, cidrs }) => !(leadsThere && own.some(({ cidr }) => cidrs.includes(cidr))))
    .map((one) => ({ ...one, cidrs: one.cidrs.filter((far) => !own.some(({ cidr }) => cidr === far)) }));

const unrouted = ({ routed }: Sites, cidrs: readonly string[]): readonly string[] =>
  cidrs.filter((cidr) => !routed.some((destination) => isWithin(cidr, destination)));

/** One offer for each interface of the exit, the likely ones first. No client sends IPv6 to a host without it. */
export function offersOf(sites: Sites): readonly Offer[] {
  const segments = farSegments(sites);
  const likely = siteSegments(segments);
  const hasIPv6 = sites.own.some(({ cidr }) => isIPv6(cidr));
  return [...new Set([...likely, ...segments])]
    .map((one) => ({
      cidrs: unrouted(sites, one.cidrs).filter((cidr) => hasIPv6 || !isIPv6(cidr)),
      where: `on its ${one.interface}${one.leadsThere && !likely.includes(one) ? ', the uplink' : ''}`,
      isLikely: likely.includes(one),
    }))
    .filter(({ cidrs }) => cidrs.length > 0);
}

/** A server with two addresses is reached directly over the family that no route names. */
export function otherFamily(sites: Sites, destinations: readonly string[]): readonly string[] {
  const touches = (cidr: string) => destinations.some((one) => isWithin(one, cidr) || isWithin(cidr, one));
  return farSegments(sites).flatMap(({ cidrs }) => {
    const families = new Set(cidrs.filter(touches).map(isIPv6));
    return families.size === 0 ? [] : unrouted(sites, cidrs).filter((cidr) => !families.has(isIPv6(cidr)));
  });
}

/** A new route to a network of this host carries nothing. */
export const ownNetwork = ({ own }: Sites, dest_cidr: string, exit: string): LocalNetwork | undefined =>
  coverageOf(own)(
    { source_cidr: null, dest_cidr },
    { exits: [exit], on_failure: 'direct', declared: UNDECLARED },
  ).parts.find(({ cidr }) => cidr === dest_cidr)?.network;
