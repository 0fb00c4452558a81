import { widerNetworks } from '../../events/net/cidr.ts';
import { type AnyChoice, destinationOf, isExcepted } from '../../events/net/route-choice.ts';

/** A network that a host is directly connected to. */
export interface LocalNetwork {
  readonly interface: string;
  /** The host's own address in it. */
  readonly address: string;
  readonly cidr: string;
  /** The peers that the host reaches over this interface. */
  readonly leads_to: readonly string[];
}

export interface Prefixes extends AnyChoice {
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
}

/** The local networks that a route covers. `exits`: those of its service. */
export type Coverage = (route: Prefixes, exits: readonly string[]) => readonly LocalNetwork[];

/**
 * A route covers a local network if its destination is wider, equal or absent. A narrower prefix is intended, and so is an equal
 * one on the link to the exit: neither counts. Nor does a network that the route excepts.
 */
export function coverageOf(networks: readonly LocalNetwork[]): Coverage {
  const byPrefix = new Map<string, LocalNetwork[]>();
  for (const network of networks)
    for (const prefix of [network.cidr, ...widerNetworks(network.cidr)]) {
      const within = byPrefix.get(prefix) ?? [];
      within.push(network);
      byPrefix.set(prefix, within);
    }
  return (route, exits) => {
    const { dest_cidr } = route;
    const within = byPrefix.get(destinationOf(route))?.filter(({ cidr }) => !isExcepted(route, cidr)) ?? [];
    const isIntended = within.some(
      ({ cidr, leads_to }) => cidr === dest_cidr && exits.some((exit) => leads_to.includes(exit)),
    );
    return isIntended ? within.filter(({ cidr }) => cidr !== dest_cidr) : within;
  };
}

/** Of the networks that a route covers, those that it leaves to the next route. */
export const sparedBy = (
  { include_local }: { readonly include_local?: boolean | undefined },
  covered: readonly LocalNetwork[],
): readonly LocalNetwork[] => (include_local === false ? covered : []);
