/**
 * Finds the private networks that this host has on another interface than its default route. When such a port goes down, the kernel
 * sends their traffic towards the internet. So they are remembered, and the guard keeps decrypted packets to them off that way. Pure.
 */
import type { Cidr } from '../../events/brand.ts';
import { familyOf, prefixLength } from '../../events/net/cidr.ts';
import { isWithin } from '../../events/net/route-choice.ts';
import type { InnerNetwork } from '../../projections/desired/contract.ts';
import { isInternalInterface, isPrivate } from '../../projections/desired/site-networks.ts';

/** One next hop of a unicast route in the main table. */
export interface Hop {
  readonly cidr: Cidr;
  readonly interface: string;
  /** `connected`: the kernel has made it for an address. `static`: an operator has added it. */
  readonly kind: 'connected' | 'static' | 'other';
}

export interface KnownNetwork extends InnerNetwork {
  readonly interface: string;
  /** No route names it now. */
  readonly isLost: boolean;
}

const sorted = <T extends string>(all: readonly T[]): T[] => [...new Set(all)].sort();

/** `uplinks`: the declared ones, which lead outside also while they have no route. */
export function innerNetworks(
  known: readonly KnownNetwork[],
  hops: readonly Hop[],
  uplinks: readonly string[],
): KnownNetwork[] {
  const connected = hops.filter(({ cidr, kind }) => kind === 'connected' && !/^fe[89ab]/.test(cidr));
  const defaults = hops.filter(({ cidr }) => prefixLength(cidr) === 0);

  /** The last ones stand while there is no default route, so that a flapping line changes no rule. */
  function outerOf(cidr: Cidr): readonly string[] {
    const now = defaults.filter((one) => familyOf(one.cidr) === familyOf(cidr)).map((one) => one.interface);
    const before = known.find((one) => familyOf(one.cidr) === familyOf(cidr))?.outer ?? [];
    return sorted([...uplinks, ...(now.length > 0 ? now : before)]);
  }

  /** The port has been renumbered, or the network has another place. */
  const isGivenUp = (old: KnownNetwork): boolean =>
    connected.some((one) => one.interface === old.interface && familyOf(one.cidr) === familyOf(old.cidr)) ||
    hops.some(({ cidr, kind }) => cidr === old.cidr && kind !== 'other');

  const places = new Map(
    [...known.filter((old) => !isGivenUp(old)), ...connected].map((one) => [one.cidr, one.interface]),
  );
  return sorted([...places.keys()]).flatMap((cidr) => {
    const [name = '', outer] = [places.get(cidr), outerOf(cidr)];
    if (!isPrivate(cidr) || isInternalInterface(name) || outer.length === 0 || outer.includes(name))
      return [];
    const within = hops.filter((one) => isWithin(one.cidr, cidr));
    const routed = sorted(within.filter((one) => outer.includes(one.interface)).map((one) => one.cidr));
    return { cidr, outer, routed, interface: name, isLost: !within.some((one) => one.cidr === cidr) };
  });
}
