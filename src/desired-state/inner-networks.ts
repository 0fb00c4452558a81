/**
 * Finds the private networks that this host reaches by another interface than its default route. When such a port goes down, the kernel
 * sends their traffic towards the internet. So they are remembered, and the guard keeps decrypted packets to them off that way. Pure.
 */
import type { Cidr } from '../../events/brand.ts';
import { familyOf, prefixLength } from '../../events/net/cidr.ts';
import { isWithin } from '../../events/net/route-choice.ts';
import type { InnerNetwork } from '../../projections/desired/contract.ts';
import { isInternalInterface, isPrivate, PRIVATE } from '../../projections/desired/site-networks.ts';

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

/** Each is compared with all routes. */
const MAX_STATIC_ROUTES = 200;

const sorted = <T extends string>(all: readonly T[]): T[] => [...new Set(all)].sort();

/** `uplinks`: the declared ones, which lead outside also while they have no route. */
export function innerNetworks(
  before: readonly KnownNetwork[],
  hops: readonly Hop[],
  uplinks: readonly string[],
): KnownNetwork[] {
  const known = before.filter(({ behind }) => behind !== 'assumed');
  const connected = hops.filter(({ cidr, kind }) => kind === 'connected' && !/^fe[89ab]/.test(cidr));
  const defaults = hops.filter(({ cidr }) => prefixLength(cidr) === 0);

  /** The last ones stand while there is no default route, so that a flapping line changes no rule. */
  function outerOf(cidr: Cidr): readonly string[] {
    const now = defaults.filter((one) => familyOf(one.cidr) === familyOf(cidr)).map((one) => one.interface);
    const last = known.find((one) => familyOf(one.cidr) === familyOf(cidr))?.outer ?? [];
    return sorted([...uplinks, ...(now.length > 0 ? now : last)]);
  }

  /** The port has been renumbered, or the network has another place. */
  const isGivenUp = (old: KnownNetwork): boolean =>
    connected.some((one) => one.interface === old.interface && familyOf(one.cidr) === familyOf(old.cidr)) ||
    hops.some(({ cidr, kind }) => cidr === old.cidr && kind !== 'other');

  const routedOut = (cidr: Cidr, outer: readonly string[]) =>
    sorted(
      hops.filter((one) => isWithin(one.cidr, cidr) && outer.includes(one.interface)).map((one) => one.cidr),
    );

  const beyond = hops
    .filter(({ kind }) => kind === 'static')
    .slice(0, MAX_STATIC_ROUTES)
    .map((one) => ({ ...one, behind: 'router' as const }));
  const places = new Map<Cidr, Pick<KnownNetwork, 'interface' | 'behind'>>(
    [...known.filter((old) => !isGivenUp(old)), ...beyond, ...connected].map((one) => [one.cidr, one]),
  );
  const found = sorted([...places.keys()]).flatMap((cidr): KnownNetwork[] => {
    const [{ interface: name = '', behind } = {}, outer] = [places.get(cidr), outerOf(cidr)];
    if (!isPrivate(cidr) || isInternalInterface(name) || outer.length === 0 || outer.includes(name))
      return [];
    const isLost = !hops.some((one) => one.cidr === cidr);
    return [
      { cidr, outer, routed: routedOut(cidr, outer), interface: name, isLost, ...(behind && { behind }) },
    ];
  });
  // A host with one interface reaches its site's other networks by the default route.
  const assumed = (found.length === 0 ? [] : (PRIVATE as Cidr[])).flatMap((cidr): KnownNetwork[] => {
    const outer = outerOf(cidr).filter((name) =>
      connected.some(
        (one) => one.interface === name && familyOf(one.cidr) === familyOf(cidr) && !isPrivate(one.cidr),
      ),
    );
    return outer.length === 0
      ? []
      : [{ cidr, outer, routed: routedOut(cidr, outer), interface: '', isLost: false, behind: 'assumed' }];
  });
  return [...found, ...assumed];
}
