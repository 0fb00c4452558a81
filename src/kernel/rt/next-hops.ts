/** Next-hop objects (linux/nexthop.h). With `net.ipv4.nexthop_compat_mode=0` a route that uses one shows only its number. */
import { readHost32 } from '../../native/byte-order.ts';
import type { Route } from '../contract.ts';
import type { Of, Schema } from '../netlink/codec.ts';
import { textOfAddress } from './cidr.ts';

export const nextHopSchema = {
  id: [1, 'u32'],
  /** struct nexthop_grp: id u32, weight and padding u32; one for each member. */
  group: [2, 'hex'],
  oif: [5, 'u32'],
  gateway: [6, 'hex'],
} as const satisfies Schema;

/** struct nhmsg */
export const NEXT_HOP_HEADER = Buffer.alloc(8);

export const lacksNextHop = (route: Route): boolean =>
  route.nextHopId !== undefined && route.oif === undefined;

/** The routes as the kernel shows them in its default mode. */
export function withNextHops(
  routes: readonly Route[],
  objects: readonly Of<typeof nextHopSchema>[],
): Route[] {
  const byId = new Map(objects.map((one) => [one.id, one]));
  function hopsOf(id: number | undefined): NonNullable<Route['nextHops']> {
    const { group, oif, gateway } = byId.get(id) ?? {};
    if (group === undefined) return [{ gateway: textOfAddress(gateway), oif }];
    return (group.match(/.{16}/g) ?? []).flatMap((one) => hopsOf(readHost32(Buffer.from(one, 'hex'), 0)));
  }
  return routes.map((route) => {
    if (!lacksNextHop(route)) return route;
    const hops = hopsOf(route.nextHopId);
    return hops.length > 1 ? { ...route, oif: hops[0]?.oif, nextHops: hops } : { ...route, ...hops[0] };
  });
}
