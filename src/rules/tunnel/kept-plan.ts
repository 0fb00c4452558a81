/** Finds the tunnels and routes of the services with `keep_source`, for the rules of kept-sources.ts. Pure. */

import type { DesiredMapping, RouteClass, RouteTable } from '../../../projections/desired/contract.ts';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { memoLast } from '../../../projections/desired/memo.ts';
import { NarrowedRoutes } from '../../../projections/desired/narrowed-routes.ts';
import { expandShared } from '../../../projections/desired/site-routes.ts';
import type { Masquerade } from '../../engines/tproxy/contract.ts';
import type { Address, IpFamily, TrackedFlow } from '../../kernel/contract.ts';
import { hexOfAddress, textOfAddress } from '../../kernel/rt/cidr.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { familyOf } from '../../vocabulary/net/cidr.ts';
import { networkIndex } from '../../vocabulary/net/network-index.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { deviceName } from '../shared/devices.ts';
import { type ClassHead, className } from '../shared/select.ts';
import { LABEL } from '../state.ts';
import type { DesiredTunnels } from './desired.ts';
import { type KeptEntry, type KeptSources, keptValue } from './kept-sources.ts';

export type KeptPlan = KeptSources<RouteClass & ClassHead>;

export const NOTHING_KEPT: KeptPlan = {
  entries: [],
  own: { services: [], tunnels: [], networks: [], masqueraded: [], addresses: {} },
  values: new Map(),
};

const NO_MASQUERADES: readonly Masquerade[] = [];

/** For each family, this host's address in the first of these networks that has one. */
export function ownSources(
  networks: readonly Cidr[],
  addresses: readonly Address[],
): Partial<Record<IpFamily, string>> {
  // A hub has a network and a device with addresses for each branch.
  const { covers } = networkIndex(networks);
  const hosts = addresses
    .filter(({ temporary, duplicate }) => !temporary && !duplicate)
    .map(({ cidr, family }) => cidr.replace(/\d+$/, family === 'ipv4' ? '32' : '128'))
    .filter(covers);
  const found = networks.flatMap((network) => {
    const host = hosts.find((one) => isWithin(one, network));
    return host === undefined ? [] : [[familyOf(network), host.slice(0, host.indexOf('/'))] as const];
  });
  return Object.fromEntries(found.toReversed());
}

function ownOf(
  entries: DesiredTunnels['tproxy']['entries'],
  { peers }: DesiredTunnels['iptun'],
  addresses: readonly Address[],
  masquerades: readonly Masquerade[],
  mapping: DesiredMapping | undefined,
): KeptSources['own'] {
  const keeping = entries.filter(({ kept_sources }) => kept_sources);
  const ids = new Set(keeping.map(({ service_id }) => service_id));
  // All these services have the same list, which begins with this host's own networks.
  const networks = keeping[0]?.kept_sources ?? [];
  const sources = Object.entries(ownSources(networks, addresses));
  return {
    services: keeping.map(({ mark }) => mark),
    tunnels: peers.flatMap(({ mark, services }) =>
      services.some(({ service_id }) => ids.has(service_id)) ? mark : [],
    ),
    networks: [...new Set(networks)],
    masqueraded: masquerades.map(({ cidr }) => cidr as Cidr),
    addresses: Object.fromEntries(sources.map(([family, address]) => [family, hexOfAddress(address)])),
    ...(mapping && {
      mapped: mapping.networks.flatMap(({ real: _, ...one }) => {
        // The host may have its address in another mapped network, as beside a router with VLANs.
        const others = one.viewers
          ? []
          : mapping.networks.flatMap(({ seen, viewers }) => (viewers ? [] : seen));
        const address = ownSources([one.seen, ...others], addresses)[familyOf(one.seen)];
        return address === undefined ? [] : { ...one, address: hexOfAddress(address) };
      }),
    }),
  };
}

const expansions = new WeakMap<RouteTable, RouteTable>();
/** These maps name the service of each route, so they cannot share a list. */
function expanded(table: RouteTable): RouteTable {
  const known = expansions.get(table) ?? expandShared(table);
  expansions.set(table, known);
  return known;
}

/** Run the result one at a time. A change of routes cuts only those routes again. */
export function createKeptPlan() {
  let cutters = new Map<string, NarrowedRoutes>();
  const own = memoLast(ownOf);
  const exitsOf = memoLast((exits: DesiredTunnels['tproxy']['exits']) => ({
    byPeer: Map.groupBy(exits, ({ peer_id }) => peer_id),
    values: new Map(exits.map((one) => [one.service_id, keptValue(one.kept_sources !== undefined)])),
  }));

  return function* (
    { iptun, tproxy, firewall }: DesiredTunnels,
    addresses: readonly Address[],
    masquerades = NO_MASQUERADES,
  ): Work<KeptPlan> {
    const { byPeer, values } = exitsOf(tproxy.exits);
    const before = cutters;
    cutters = new Map();
    const entries: KeptEntry<RouteClass & ClassHead>[] = [];
    for (const { peer_id, mark } of iptun.peers) {
      const services = byPeer.get(peer_id) ?? [];
      const networks = services.find(({ kept_sources }) => kept_sources)?.kept_sources;
      if (networks === undefined) continue;
      const isMixed = services.some(({ kept_sources }) => kept_sources === undefined);
      const classes = [];
      for (const one of isMixed ? expanded(tproxy.routes.get(peer_id) ?? []) : []) {
        const head = { device: deviceName(mark), isMap: true } as const;
        const name = className({ ...one, ...head });
        const cutter = before.get(name) ?? new NarrowedRoutes();
        cutters.set(name, cutter);
        classes.push({ ...(yield* cutter.follow(one, () => [], false)), ...head });
      }
      const rest = services.find(({ has_interface }) => has_interface);
      entries.push({ mark, networks, classes, keepsRest: !isMixed || rest?.kept_sources !== undefined });
    }
    const { site, remote: sites } = firewall.guarded_networks ?? {};
    return {
      entries,
      own: own(tproxy.entries, iptun, addresses, masquerades, firewall.mapping),
      ...(site && sites && { sites }),
      values,
    };
  };
}

/**
 * The result tells whether a flow out of a tunnel belongs to a service with `keep_source`, as the rules do. A flow outlasts its
 * tunnel while another one may show its client.
 */
export function keptFlows({ entries, values }: KeptPlan): (flow: TrackedFlow) => boolean {
  const byMark = new Map(entries.map((entry) => [entry.mark, entry]));
  let granted: ReturnType<typeof networkIndex> | undefined;
  return (flow) => {
    const entry = byMark.get(flow.mark);
    if (entry === undefined) {
      if (!flow.labels.includes(LABEL.kept)) return false;
      granted ??= networkIndex(entries.flatMap(({ networks }) => networks));
      return granted.covers(`${textOfAddress(flow.source)}/${flow.source.length * 4}`);
    }
    // Plain routes are cut into pieces here too.
    const classes = entry.classes.map((one) => ({ ...one, narrowed: true as const }));
    const route = findRoute(classes, flow.source, flow.destination, flow);
    return route === undefined ? entry.keepsRest : values.get(route.service_id) === keptValue(true);
  };
}
