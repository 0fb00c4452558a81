/** Finds the networks of a site to which its gateway has lost the way. Pure. */
import type { Hop } from '../../projections/desired/contract.ts';
import { isDefault, isInternalInterface } from '../../projections/desired/site-networks.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { overlaps } from '../vocabulary/net/route-choice.ts';
import type { KnownNetwork } from './inner-networks.ts';

interface Port {
  readonly name: string;
  readonly up: boolean;
  readonly noCarrier?: true;
}

export interface LostLan {
  readonly cidr: string;
  readonly interface: string;
  readonly fault: 'interface_down' | 'no_carrier' | 'no_route';
  readonly isBehindRouter: boolean;
}

export interface LostLans {
  readonly lost: readonly LostLan[];
  /** The gateway can deliver to none of the site's networks. */
  readonly isWhole: boolean;
}

export const NO_LOST_LANS: LostLans = { lost: [], isWhole: false };

/**
 * The networks of the site that once had a route, and have no working one now.
 * @param unrouted the site's networks that have never had a route, and that no default route may take
 */
export function lostLans(
  site: readonly Cidr[],
  unrouted: readonly Cidr[],
  known: readonly KnownNetwork[],
  host: { readonly hops: readonly Hop[]; readonly links: readonly Port[] },
): LostLans {
  const portOf = new Map(host.links.map((one) => [one.name, one]));
  const lost = known.flatMap(({ cidr, interface: name, behind, isLost }): LostLan | [] => {
    const { up = false, noCarrier } = portOf.get(name) ?? {};
    if (behind === 'assumed' || !(isLost || noCarrier) || !site.some((one) => overlaps(one, cidr))) return [];
    const fault = up ? (noCarrier ? 'no_carrier' : 'no_route') : 'interface_down';
    return { cidr, interface: name, fault, isBehindRouter: behind === 'router' };
  });
  if (lost.length === 0) return NO_LOST_LANS;
  const outer = new Set(known.flatMap((one) => one.outer));
  const working = host.hops.filter(
    (hop) => !isDefault(hop.cidr) && !outer.has(hop.interface) && !portOf.get(hop.interface)?.noCarrier,
  );
  const isCutOff = (cidr: Cidr): boolean =>
    (unrouted.includes(cidr) || lost.some((one) => overlaps(one.cidr, cidr))) &&
    !working.some((hop) => overlaps(hop.cidr, cidr));
  if (site.every(isCutOff)) return { lost, isWhole: true };
  // A bridge has no carrier while its containers are stopped.
  const isMissed = ({ cidr, interface: name }: LostLan): boolean =>
    !isInternalInterface(name) && !working.some((hop) => overlaps(hop.cidr, cidr));
  return { lost: lost.filter(isMissed), isWhole: false };
}
