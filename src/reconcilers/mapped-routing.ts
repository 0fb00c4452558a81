/**
 * Gives each seen prefix of this site the routes of its real network, and this host its own addresses in it (src/rules/guard/mapping.ts).
 * They stay while the agent is stopped, as the guard does. The passes count as those of the reconciler `network`.
 */
import { hostCidr } from '../../projections/desired/local-networks.ts';
import type { Address, Kernel, Route, RouteRequest } from '../kernel/contract.ts';
import { isSameRoute, MTU_LOCK } from '../kernel/rt/encode.ts';
import { ARCTIC_PROTOCOL, KERNEL_PROTOCOL } from '../kernel/rt/schema.ts';
import { prefixLength } from '../vocabulary/net/cidr.ts';
import { imageOf, type Mapping } from '../vocabulary/net/mapping.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import type { Plan, Reconciler } from './contract.ts';
import { addressOf } from './network/addresses.ts';
import { describeRoute } from './network/source-routing.ts';
import { hasSameOptions, notReplaced, toRouteRequest } from './policy-routes.ts';

/** Marks these addresses and routes as Arctic's. Their protocols tell the picture of the host where a network lies. */
const METRIC = 4_101;
const MAIN_TABLE = 254;
const STATIC_PROTOCOL = 4;
/** The addresses are on `lo`. On a LAN's interface, a DHCP client could flush them, and a router daemon could advertise their prefix. */
const LOOPBACK = 1;

interface Observed {
  readonly addresses: readonly Address[];
  /** Of the main table. */
  readonly routes: readonly Route[];
}

interface Changes {
  readonly addresses: readonly string[];
  readonly routes: readonly RouteRequest[];
}

export interface MappedRoutingPlan extends Plan {
  readonly add: Changes;
  readonly remove: Changes;
}

const isOwnAddress = ({ linkIndex, metric }: Address): boolean => linkIndex === LOOPBACK && metric === METRIC;

function seenAddresses({ real, seen }: Mapping, addresses: readonly Address[]): readonly string[] {
  const usable = addresses.filter((one) => !isOwnAddress(one) && !one.temporary && !one.duplicate);
  return usable.flatMap(({ cidr }) => imageOf(hostCidr(addressOf(cidr)), real, seen) ?? []);
}

/** The best route to each part of the real network. A default route needs no copy, and the guard must know that it is one. */
function seenRoutes(
  mapping: Mapping,
  routes: readonly Route[],
  own: string | undefined,
): readonly RouteRequest[] {
  const byPreference = routes
    .filter(
      ({ type, metric, destination }) =>
        type === 'unicast' && metric !== METRIC && !destination.endsWith('/0'),
    )
    .sort((a, b) => prefixLength(b.destination) - prefixLength(a.destination) || a.metric - b.metric);
  const copies = new Map<string, RouteRequest>();
  for (const { family, destination: real, gateway, oif, metrics } of byPreference) {
    const destination = imageOf(real, mapping.real, mapping.seen);
    if (destination === undefined || copies.has(destination) || oif === undefined || oif === LOOPBACK)
      continue;
    // The kernel would resolve the seen address of a neighbor for which it has learned an MTU. With the lock, it fragments.
    // IPv6 ignores the lock, so the guard translates its neighbor discovery.
    const options = metrics ?? (family === 'ipv4' && gateway === undefined ? MTU_LOCK : undefined);
    copies.set(destination, {
      ...{ family, table: MAIN_TABLE, type: 'unicast', destination, oif, metric: METRIC },
      ...(gateway === undefined
        ? { protocol: KERNEL_PROTOCOL }
        : { protocol: STATIC_PROTOCOL, gateway, onLink: true }),
      ...(own !== undefined && { source: addressOf(own) }),
      ...(options !== undefined && { metrics: options }),
    });
  }
  return [...copies.values()];
}

/** Pure. */
export function planMappedRouting(mappings: readonly Mapping[], host: Observed): MappedRoutingPlan {
  const held = host.addresses.filter(isOwnAddress).map(({ cidr }) => cidr);
  const addresses = [...new Set(mappings.flatMap((one) => seenAddresses(one, host.addresses)))];
  // A route keeps its source, so a shared address that arrives changes none.
  const routes = mappings.flatMap((one) => {
    const current = host.routes.find(
      ({ metric, source, destination }) => metric === METRIC && source && isWithin(destination, one.seen),
    );
    // Beside a router with VLANs, the host has an address in only one of the networks.
    const candidates = [one.seen, one.seen.includes(':') ? '::/0' : '0.0.0.0/0'].flatMap((network) =>
      addresses.filter((cidr) => isWithin(cidr, network)),
    );
    const own = candidates.find((cidr) => addressOf(cidr) === current?.source) ?? candidates[0];
    return seenRoutes(one, host.routes, own);
  });
  const present = host.routes.filter(({ metric, oif }) => metric === METRIC && oif !== LOOPBACK);
  const isSame = (there: Route, asked: RouteRequest) =>
    isSameRoute(there, asked) && hasSameOptions(there, asked);
  const add = {
    addresses: addresses.filter((cidr) => !held.includes(cidr)),
    routes: routes.filter((asked) => !present.some((there) => isSame(there, asked))),
  };
  const stale = present.filter((there) => !routes.some((asked) => isSame(there, asked)));
  const remove = {
    addresses: held.filter((cidr) => !addresses.includes(cidr)),
    routes: notReplaced(
      stale.map((route) => toRouteRequest(route)),
      add.routes,
    ),
  };
  const itemsOf = (some: Changes) => [
    ...some.addresses.map((cidr) => `address ${cidr}`),
    ...some.routes.map(describeRoute),
  ];
  return {
    differences: [
      ...itemsOf(add).map((item) => ({ item, desired: 'present', observed: null })),
      ...itemsOf(remove).map((item) => ({ item, desired: null, observed: 'present' })),
    ],
    add,
    remove,
    // The digest of the desired state lacks the mappings, so the end of the last one must change the inputs.
    ...(mappings.length + held.length + present.length > 0 && {
      inputs: JSON.stringify([addresses, routes]),
    }),
  };
}

export function createMappedRoutingReconciler({
  kernel: { rt },
  desired,
}: {
  readonly kernel: Pick<Kernel, 'rt'>;
  readonly desired: () => readonly Mapping[];
}): Reconciler<readonly Mapping[], Observed, MappedRoutingPlan> {
  /** A host without mappings lists its routes, which may be a million, only until it has found nothing of ours. */
  let isClean = false;

  async function observe(): Promise<Observed> {
    const firstBytes = desired().map(({ real }) =>
      real.includes(':') ? undefined : Number.parseInt(real, 10),
    );
    const where = (length: number, protocol: number, firstByte: number): boolean =>
      protocol !== ARCTIC_PROTOCOL &&
      ([KERNEL_PROTOCOL, STATIC_PROTOCOL].includes(protocol) ||
        firstBytes.some((byte) => byte === undefined || byte === firstByte || length < 8));
    return { addresses: await rt.addresses(), routes: await rt.routes({ table: MAIN_TABLE, where }) };
  }

  /** A route needs its source address. */
  async function apply({ add, remove }: MappedRoutingPlan): Promise<void> {
    for (const cidr of add.addresses) await rt.addAddress(LOOPBACK, cidr, METRIC);
    for (const route of add.routes) await rt.addRoute(route);
    for (const route of remove.routes) await rt.deleteRoute(route);
    for (const cidr of remove.addresses) await rt.deleteAddress(LOOPBACK, cidr);
  }

  return {
    name: 'network',
    desired,
    observe: async () => (isClean && desired().length === 0 ? { addresses: [], routes: [] } : observe()),
    plan(mappings, host) {
      const plan = planMappedRouting(mappings, host);
      isClean = mappings.length === 0 && plan.differences.length === 0;
      return plan;
    },
    apply,
    async cleanup(scope) {
      if (scope === 'all') await apply(planMappedRouting([], await observe()));
    },
  };
}
