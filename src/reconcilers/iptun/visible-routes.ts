/**
 * Kernel routes that only inform other programs, because marks steer the traffic. Docker reads those in the main table, and a routing
 * daemon those in `ROUTE_TABLE`. They lead to the tunnels' devices, so none outlives the agent.
 */
import { memoLast } from '../../../projections/desired/memo.ts';
import { announcedNetworks, reservedAddresses } from '../../../projections/desired/remote-networks.ts';
import type { TunnelDevice } from '../../engines/iptun/contract.ts';
import type { IpFamily, Route, RouteRequest, Rtnetlink } from '../../kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../../kernel/rt/schema.ts';
import type { DesiredTunnels } from '../../rules/tunnel/desired.ts';
import type { Difference } from '../contract.ts';
import { toRouteRequest } from '../policy-routes.ts';

const MAIN_TABLE = 254;
/** A new route replaces one with the same destination and metric, so this metric must be nobody else's. */
const METRIC = 4_100;

interface Wanted {
  readonly table: number;
  readonly destination: string;
  /** The peer whose tunnel it leads to. Absent if any tunnel will do. */
  readonly peer?: string;
}

export interface VisiblePlan {
  readonly differences: readonly Difference[];
  readonly add: readonly RouteRequest[];
  readonly remove: readonly RouteRequest[];
}

function wantedRoutes(
  firewall: DesiredTunnels['firewall'],
  { peers }: DesiredTunnels['iptun'],
  table: number | undefined,
): readonly Wanted[] {
  const first = peers[0]?.peer_id;
  if (first === undefined) return [];
  const reserved = reservedAddresses(firewall).map((destination) => ({
    table: MAIN_TABLE,
    destination,
  }));
  if (table === undefined) return reserved;
  const exits = new Map(
    peers.flatMap(({ peer_id, services }) =>
      services.filter(({ standby }) => !standby).map(({ service_id }) => [service_id, peer_id] as const),
    ),
  );
  const announced = Array.from(announcedNetworks(firewall), ([destination, service]) => ({
    table,
    destination,
    peer: exits.get(service) ?? first,
  }));
  return [...reserved, ...announced];
}

const describe = ({ table, destination }: Pick<Route, 'table' | 'destination'>): string =>
  `route ${destination} table ${table === MAIN_TABLE ? 'main' : table}`;

export function createVisibleRoutes(rt: Rtnetlink, table: number | undefined) {
  const memo = memoLast(wantedRoutes);
  const wantedOf = ({ firewall, iptun }: DesiredTunnels) => memo(firewall, iptun, table);
  let planned: readonly Wanted[] = [];
  /** A host without such routes does not list its tables, which may be huge. */
  let mayExist = false;

  return {
    /** Whether the last plan wanted the same routes. */
    isPlanned(desired: DesiredTunnels): boolean {
      const wanted = wantedOf(desired);
      return wanted === planned || JSON.stringify(wanted) === JSON.stringify(planned);
    },

    async observe(desired: DesiredTunnels): Promise<readonly Route[]> {
      if (!mayExist && wantedOf(desired).length === 0) return [];
      const found = (await rt.routes({ protocol: ARCTIC_PROTOCOL })).filter(
        ({ metric }) => metric === METRIC,
      );
      mayExist &&= found.length > 0 || planned.length > 0;
      return found;
    },

    /** `devices`: by peer, those that a route can lead to. */
    plan(
      desired: DesiredTunnels,
      observed: readonly Route[],
      families: readonly IpFamily[],
      devices: ReadonlyMap<string, TunnelDevice>,
    ): VisiblePlan {
      planned = wantedOf(desired);
      mayExist ||= planned.length > 0;
      const left = new Map(observed.map((route) => [describe(route), route]));
      const differences: Difference[] = [];
      const add: RouteRequest[] = [];
      const first = desired.iptun.peers.find(({ peer_id }) => devices.has(peer_id))?.peer_id ?? '';
      for (const { peer = first, ...route } of planned) {
        const family = route.destination.includes(':') ? 'ipv6' : 'ipv4';
        const oif = devices.get(peer)?.index;
        if (oif === undefined || !families.includes(family)) continue;
        const item = describe(route);
        const there = left.get(item);
        left.delete(item);
        if (there?.oif === oif) continue;
        differences.push({ item, desired: 'to the tunnel', observed: there ? 'to another device' : null });
        add.push({ ...route, family, type: 'unicast', oif, metric: METRIC, protocol: ARCTIC_PROTOCOL });
      }
      for (const item of left.keys()) differences.push({ item, desired: null, observed: 'present' });
      return { differences, add, remove: Array.from(left.values(), (route) => toRouteRequest(route)) };
    },

    async apply({ add, remove }: VisiblePlan): Promise<void> {
      for (const route of add) await rt.addRoute(route);
      for (const route of remove) await rt.deleteRoute(route);
    },
  };
}
