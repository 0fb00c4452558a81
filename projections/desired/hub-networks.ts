/** The traffic that a hub keeps, because a route covers one of its own networks. Pure. */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import type { AnyChoice } from '../../src/vocabulary/net/route-choice.ts';
import type { Prefixes, RouteClass } from './contract.ts';
import { classKey, classOfRoute } from './firewall.ts';
import type { LocalPart } from './local-networks.ts';

interface Covering {
  readonly route: Prefixes & AnyChoice & { readonly include_local?: boolean | undefined };
  readonly parts: readonly LocalPart[];
}

/**
 * A route that covers the hub's own networks is a catch-all, and does not say that a destination is at the far site. It takes no
 * traffic from another service, which may be meant for a network behind the hub's router. With `reject` it does, because that traffic
 * must not leave unencrypted. No route takes traffic that is meant for the hub's own networks themselves.
 * @returns by the key of the class
 */
export function keptByClass<One extends Covering>(
  covering: readonly One[],
  isDirect: (one: One) => boolean,
): ReadonlyMap<string, Pick<RouteClass, 'kept' | 'home'>> {
  const kept = new Map<string, Set<Cidr | null>>();
  const home = new Map<string, Set<Cidr>>();
  for (const one of covering) {
    const { route, parts } = one;
    if (parts.length === 0) continue;
    const key = classKey(classOfRoute(route));
    if (isDirect(one)) kept.set(key, (kept.get(key) ?? new Set()).add(route.dest_cidr));
    // Other routes spare those networks anyway.
    if (route.include_local !== false)
      for (const { cidr } of parts) home.set(key, (home.get(key) ?? new Set()).add(cidr as Cidr));
  }
  return new Map(
    [...kept.keys(), ...home.keys()].map((key) => {
      const [destinations, networks] = [kept.get(key), home.get(key)];
      return [
        key,
        {
          ...(destinations && { kept: [...destinations].sort() }),
          ...(networks && { home: [...networks].sort() }),
        },
      ];
    }),
  );
}
