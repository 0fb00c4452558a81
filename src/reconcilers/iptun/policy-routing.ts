import { UPLINK_TABLES } from '../../../projections/desired/marks.ts';
import type {
  IpFamily,
  Kernel,
  PolicyRule,
  Route,
  RouteRequest,
  RuleRequest,
} from '../../kernel/contract.ts';
import { ARCTIC_PROTOCOL, KERNEL_PROTOCOL } from '../../kernel/rt/schema.ts';
import { deviceName } from '../../rules/shared/devices.ts';
import { MARK } from '../../rules/state.ts';
import type { Difference } from '../contract.ts';
import { isOwnRoute, isOwnRule } from '../ownership.ts';
import { ANYWHERE, hasSameOptions, toRouteRequest } from '../policy-routes.ts';
import { advanceOf, PRIORITIES, passSourceChecks, planRules } from '../policy-rules.ts';

/** So many tables are listed one by one. A list by protocol is one request, but makes the kernel walk a router's whole table. */
const MAX_TABLE_LISTS = 16;

/** Leads marked packets to the table of their peer; the table's number is the mark. */
const ruleOf = (family: IpFamily, priority: number, mark: number): RuleRequest => ({
  family,
  priority,
  table: mark,
  fwmark: mark,
  fwmask: ((MARK.kindMask & ~MARK.sent) | MARK.numberMask) >>> 0,
});

/**
 * Of a packet that is to be forwarded, the kernel asks for the way back as if it came from the device it leaves by; with the
 * packet's mark where src_valid_mark is set. What comes out of a tunnel carries no such mark itself.
 */
const passChecksOf = (priority: number, mark: number): RuleRequest => ({
  family: 'ipv4',
  priority: priority - 1,
  table: 0,
  goto: priority + 1,
  iif: deviceName(mark),
  fwmark: MARK.tunnel,
  fwmask: MARK.kindMask,
});

export interface ObservedTunnelRouting {
  /** net.ipv4.conf.all.src_valid_mark */
  readonly checksMarks: boolean;
  readonly rules: readonly PolicyRule[];
  /** For them to come before those of others. */
  readonly advance: ReadonlyMap<IpFamily, number>;
  readonly routes: readonly Route[];
}

export interface TunnelRoutingPlan {
  readonly differences: readonly Difference[];
  readonly addRoutes: readonly RouteRequest[];
  readonly addRules: readonly RuleRequest[];
  readonly deleteRules: readonly RuleRequest[];
  readonly deleteRoutes: readonly RouteRequest[];
}

/** Our rules at whatever priority, and what is in the tables of `marks` and of the rules. */
export async function observeTunnelRouting(
  kernel: Pick<Kernel, 'rt' | 'sysctl'>,
  families: readonly IpFamily[],
  marks: readonly number[],
): Promise<ObservedTunnelRouting> {
  const rules: PolicyRule[] = [];
  const advance = new Map<IpFamily, number>();
  const routes: Route[] = [];
  for (const family of families) {
    const all = await kernel.rt.rules(family);
    advance.set(family, advanceOf(all));
    const ours = all
      .filter(isOwnRule)
      .filter(
        ({ table, fwmark = 0 }) =>
          (fwmark & MARK.kindMask) >>> 0 === MARK.tunnel && !UPLINK_TABLES.includes(table),
      );
    rules.push(...ours);
    const tables = ours.map(({ table }) => table).filter((table) => table !== 0);
    const wanted = new Set([...marks, ...tables]);
    const filters =
      wanted.size > MAX_TABLE_LISTS
        ? [KERNEL_PROTOCOL, ARCTIC_PROTOCOL].map((protocol) => ({ protocol }))
        : Array.from(wanted, (table) => ({ table }));
    for (const filter of filters) {
      const found = await kernel.rt.routes({ family, ...filter });
      routes.push(...found.filter((route) => wanted.has(route.table) && isOwnRoute(route)));
    }
  }
  const checksMarks = (await kernel.sysctl.read('net.ipv4.conf.all.src_valid_mark')) === '1';
  return { checksMarks, rules, advance, routes };
}

/** Pure. `tunnels` are the marks with the index of their device; undefined while the device is not there. One that has failed gets no route. */
export function planTunnelRouting(
  tunnels: readonly {
    readonly mark: number;
    readonly index: number | undefined;
    readonly hasFailed?: boolean;
  }[],
  families: readonly IpFamily[],
  observed: ObservedTunnelRouting,
): TunnelRoutingPlan {
  const differences: Difference[] = [];
  const addRoutes: RouteRequest[] = [];
  const routes = new Set(observed.routes);
  const byTable = Map.groupBy(observed.routes, ({ table }) => table);
  for (const family of families)
    for (const { mark, index } of tunnels.filter(({ hasFailed }) => !hasFailed)) {
      const table = mark;
      const route = byTable
        .get(table)
        ?.find(
          (one) =>
            one.family === family &&
            one.table === table &&
            one.oif === index &&
            one.destination === ANYWHERE[family] &&
            one.type === 'unicast' &&
            hasSameOptions(one),
        );
      if (route !== undefined) routes.delete(route);
      else {
        differences.push({ item: describeRoute(family, table), desired: 'to the tunnel', observed: null });
        if (index !== undefined)
          addRoutes.push({ family, table, type: 'unicast', destination: ANYWHERE[family], oif: index });
      }
    }
  const wanted = (tunnels.length > 0 ? families : []).flatMap((family) => {
    const priority = PRIORITIES.tunnel - (observed.advance.get(family) ?? 0);
    const checked = observed.checksMarks && family === 'ipv4' ? tunnels : [];
    return [
      ...passSourceChecks(family, priority, { fwmark: MARK.tunnel, fwmask: MARK.kindMask }),
      ...checked.map(({ mark }) => passChecksOf(priority, mark)),
      ...tunnels.map(({ mark }) => ruleOf(family, priority, mark)),
    ];
  });
  const rules = planRules(wanted, observed.rules);
  differences.push(...rules.differences);
  for (const route of routes)
    differences.push({
      item: describeRoute(route.family, route.table),
      desired: null,
      observed: 'present',
    });
  return {
    ...rules,
    differences,
    addRoutes,
    deleteRoutes: Array.from(routes, (route) => toRouteRequest(route)),
  };
}

/** What is new comes before the table marks packets for it; what is gone goes after. */
export async function addTunnelRouting(kernel: Pick<Kernel, 'rt'>, plan: TunnelRoutingPlan): Promise<void> {
  // A route to a device that was made anew stands in the way of its successor.
  for (const route of plan.deleteRoutes) await kernel.rt.deleteRoute(route);
  for (const route of plan.addRoutes) await kernel.rt.addRoute(route);
  for (const rule of plan.addRules) await kernel.rt.addRule(rule);
}

export async function deleteTunnelRouting(
  kernel: Pick<Kernel, 'rt'>,
  plan: TunnelRoutingPlan,
): Promise<void> {
  for (const rule of plan.deleteRules) await kernel.rt.deleteRule(rule);
}

const describeRoute = (family: IpFamily, table: number): string =>
  `route ${ANYWHERE[family]} table 0x${table.toString(16)}`;
