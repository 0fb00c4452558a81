import type {
  IpFamily,
  Kernel,
  PolicyRule,
  Route,
  RouteRequest,
  RuleRequest,
} from '../../kernel/contract.ts';
import { LOCAL_DELIVERY, MARK } from '../../rules/state.ts';
import type { Difference } from '../contract.ts';
import { isOwnRoute, isOwnRule, isReleased } from '../ownership.ts';
import { ANYWHERE, notReplaced, toRouteRequest } from '../policy-routes.ts';
import { advanceOf, PRIORITIES, passSourceChecks, planRules } from '../policy-rules.ts';
import { skipsFor } from './foreign-mark-rules.ts';

/** What delivers marked packets, whatever their destination, to this host's own stack. */
export interface ObservedRouting {
  readonly rules: readonly PolicyRule[];
  /** For them to come before those of others. */
  readonly advance: ReadonlyMap<IpFamily, number>;
  /** That lead our marks past the rules of others. */
  readonly skips: readonly RuleRequest[];
  readonly routes: readonly Route[];
  readonly loopback: number;
}

export interface RoutingPlan {
  readonly differences: readonly Difference[];
  readonly addRoutes: readonly RouteRequest[];
  readonly addRules: readonly RuleRequest[];
  readonly deleteRules: readonly RuleRequest[];
  readonly deleteRoutes: readonly RouteRequest[];
}

const { table: TABLE, fwmark, fwmask } = LOCAL_DELIVERY;
const rulesOf = (family: IpFamily, advance = 0): readonly RuleRequest[] => {
  const priority = PRIORITIES.delivery - advance;
  return [
    ...passSourceChecks(family, priority, { fwmark, fwmask: (fwmask | MARK.sent) >>> 0 }),
    { family, priority, table: TABLE, fwmark, fwmask },
  ];
};

/** Everything in our table, every rule that leads there, whoever put it there, and ours around those. */
export async function observeRouting(
  kernel: Pick<Kernel, 'rt'>,
  families: readonly IpFamily[],
): Promise<ObservedRouting> {
  const rules: PolicyRule[] = [];
  const advance = new Map<IpFamily, number>();
  const skips: RuleRequest[] = [];
  const routes: Route[] = [];
  // Those of an older version had no mark where they did nothing.
  const around = (rule: PolicyRule): boolean =>
    isOwnRule(rule) && rule.table === 0 && (rule.fwmark === undefined || rule.fwmark === fwmark);
  for (const family of families) {
    const all = await kernel.rt.rules(family);
    advance.set(family, advanceOf(all));
    skips.push(...skipsFor(all));
    rules.push(...all.filter((rule) => rule.table === TABLE || around(rule)));
    routes.push(...(await kernel.rt.routes({ family, table: TABLE })));
  }
  const loopback = (await kernel.rt.links()).find((link) => link.name === 'lo')?.index ?? 1;
  return { rules, advance, skips, routes, loopback };
}

/**
 * Pure. Any other rule or route of ours is deleted. A host that captures nothing still needs the skips, because its dials have a mark.
 * @param enabled none on uninstall
 */
export function planRouting(
  enabled: readonly IpFamily[],
  captures: boolean,
  observed: ObservedRouting,
): RoutingPlan {
  const families = captures ? enabled : [];
  const differences: Difference[] = [];
  const addRoutes: RouteRequest[] = [];
  const deleteRoutes: RouteRequest[] = [];
  const routes = [...observed.routes];
  for (const family of families) {
    const route: RouteRequest = {
      family,
      table: TABLE,
      type: 'local',
      destination: ANYWHERE[family],
      oif: observed.loopback,
    };
    const at = routes.findIndex((one) => isSameRoute(one, route));
    if (at >= 0) routes.splice(at, 1);
    else {
      addRoutes.push(route);
      differences.push({ item: describeRoute(route), desired: 'dev lo', observed: null });
    }
  }
  const rules = planRules(
    [
      ...families.flatMap((family) => rulesOf(family, observed.advance.get(family))),
      ...observed.skips.filter(({ family }) => enabled.includes(family)),
    ],
    observed.rules,
  );
  differences.push(...rules.differences);
  for (const route of routes.filter(isOwnRoute)) {
    if (route.type !== 'local' && route.type !== 'unicast') continue;
    const request = toRouteRequest(route, route.type);
    deleteRoutes.push(request);
    differences.push({ item: describeRoute(request), desired: null, observed: `${route.type} route` });
  }
  return { ...rules, differences, addRoutes, deleteRoutes: notReplaced(deleteRoutes, addRoutes) };
}

/** A rule goes after the one that takes its place is there: connections that are open go on. */
export async function applyRouting(kernel: Pick<Kernel, 'rt'>, plan: RoutingPlan): Promise<void> {
  for (const route of plan.deleteRoutes) await kernel.rt.deleteRoute(route);
  for (const route of plan.addRoutes) await kernel.rt.addRoute(route);
  for (const rule of plan.addRules) await kernel.rt.addRule(rule);
  for (const rule of plan.deleteRules) await kernel.rt.deleteRule(rule);
}

const isSameRoute = (there: Route, asked: RouteRequest): boolean =>
  !isReleased(there) &&
  there.family === asked.family &&
  there.type === asked.type &&
  there.destination === asked.destination &&
  there.oif === asked.oif &&
  there.gateway === undefined;

const describeRoute = (route: RouteRequest): string =>
  `route ${route.type} ${route.destination} table ${route.table}`;
