import type { DesiredInterface } from '../../../projections/desired/contract.ts';
import type { Kernel, PolicyRule, Route, RouteRequest, RuleRequest } from '../../kernel/contract.ts';
import { networkOf, parseCidr } from '../../kernel/rt/cidr.ts';
import { ARCTIC_PROTOCOL } from '../../kernel/rt/schema.ts';
import { MARK } from '../../rules/state.ts';
import type { Difference } from '../contract.ts';
import { isOwnRule } from '../ownership.ts';
import { ANYWHERE, describeOptions, hasSameOptions, notReplaced, toRouteRequest } from '../policy-routes.ts';
import { describeRule, isSameRule, toRuleRequest } from '../policy-rules.ts';
import { addressOf } from './addresses.ts';

/**
 * Replies leave by the interface their client came in by: what is sent from the address of a service's interface, and what the
 * engine sends to clients that came in by it, looks in a routing table of that interface first. Where that table knows no
 * way (no gateway in the interface's network), the host's own routing goes on. So it does for the service's other clients: the
 * gateway of this interface need not know a way to them.
 */
const SOURCE_PRIORITY = 4200;

export interface ObservedSources {
  readonly rules: readonly PolicyRule[];
  readonly routes: readonly Route[];
}

export interface SourceRouting {
  readonly routes: readonly RouteRequest[];
  readonly rules: readonly RuleRequest[];
}

export interface SourcePlan {
  readonly add: SourceRouting;
  readonly remove: SourceRouting;
  readonly differences: readonly Difference[];
}

/** The table of an interface has the number of its service's mark. */
const tableOf = (one: DesiredInterface): number => one.mark;

export async function observeSources(
  rt: Kernel['rt'],
  desired: readonly DesiredInterface[],
): Promise<ObservedSources> {
  const rules = (await rt.rules()).filter((rule) => rule.priority === SOURCE_PRIORITY && isOwnRule(rule));
  // Also those that an earlier version numbered otherwise.
  const tables = new Set([...desired.map(tableOf), ...rules.map(({ table }) => table)]);
  const routes: Route[] = [];
  for (const table of tables) routes.push(...(await rt.routes({ table })).filter(isOurs));
  return { rules, routes };
}

const isOurs = (route: Route): boolean => route.protocol === ARCTIC_PROTOCOL && route.type === 'unicast';

/** What one interface needs. `gateways` are the host's default routes: one whose gateway is in the network serves here too. */
export function sourceRouting(
  one: DesiredInterface,
  linkIndex: number,
  gateways: readonly Route[],
): SourceRouting {
  const routes: RouteRequest[] = [];
  const rules: RuleRequest[] = [];
  const table = tableOf(one);
  for (const cidr of [one.ipv4_cidr, one.ipv6_cidr]) {
    if (cidr === null) continue;
    const { family, prefixLength } = parseCidr(cidr);
    const length = family === 'ipv4' ? 32 : 128;
    routes.push({ family, table, type: 'unicast', destination: networkOf(cidr), oif: linkIndex });
    const { gateway, metrics } =
      gateways.find(
        (route) =>
          route.family === family &&
          route.gateway !== undefined &&
          networkOf(`${route.gateway}/${prefixLength}`) === networkOf(cidr),
      ) ?? {};
    if (gateway !== undefined)
      routes.push({
        family,
        table,
        type: 'unicast',
        destination: ANYWHERE[family],
        gateway,
        oif: linkIndex,
        ...(metrics !== undefined && { metrics }),
      });
    rules.push({ family, priority: SOURCE_PRIORITY, table, source: `${addressOf(cidr)}/${length}` });
    // Accepted sockets name the service they serve, and whether the client came in by its interface.
    if (one.mark !== MARK.service)
      rules.push({
        family,
        priority: SOURCE_PRIORITY,
        table,
        fwmark: (one.mark ^ MARK.service ^ MARK.arrived) >>> 0,
        fwmask: (MARK.kindMask | MARK.numberMask) >>> 0,
      });
  }
  // No network manager deletes the routes of a device that it does not manage.
  return { routes: routes.map((route) => ({ ...route, protocol: ARCTIC_PROTOCOL })), rules };
}

/** Pure. `wanted` by service, for the interfaces that are there. */
export function planSources(
  wanted: readonly { readonly one: DesiredInterface; readonly routing: SourceRouting }[],
  observed: ObservedSources,
): SourcePlan {
  const differences: Difference[] = [];
  const rulesOf = Map.groupBy(observed.rules, ({ table }) => table);
  const routesOf = Map.groupBy(observed.routes, ({ table }) => table);
  const add = { routes: [] as RouteRequest[], rules: [] as RuleRequest[] };
  for (const { one, routing } of wanted) {
    const [rules = [], routes = []] = [rulesOf.get(tableOf(one)), routesOf.get(tableOf(one))];
    const missing = (item: string): number =>
      differences.push({ item, desired: 'present', observed: null, service_id: one.service_id });
    for (const route of routing.routes) {
      const at = routes.findIndex((there) => isSameRoute(there, route));
      if (at >= 0) routes.splice(at, 1);
      else {
        add.routes.push(route);
        missing(describeRoute(route));
      }
    }
    for (const rule of routing.rules) {
      const at = rules.findIndex((there) => isSameRule(there, rule));
      if (at >= 0) rules.splice(at, 1);
      else {
        add.rules.push(rule);
        missing(describeRule(rule));
      }
    }
  }
  const remove = {
    routes: [...routesOf.values()].flat().map((route) => toRouteRequest(route)),
    rules: [...rulesOf.values()].flat().map(toRuleRequest),
  };
  for (const route of remove.routes)
    differences.push({ item: describeRoute(route), desired: null, observed: 'present' });
  for (const rule of remove.rules)
    differences.push({ item: describeRule(rule), desired: null, observed: 'present' });
  return { add, remove: { ...remove, routes: notReplaced(remove.routes, add.routes) }, differences };
}

/** Rules come after the routes they lead to, and go before them. */
export async function addSources(rt: Kernel['rt'], { routes, rules }: SourceRouting): Promise<void> {
  for (const route of routes) await rt.addRoute(route);
  for (const rule of rules) await rt.addRule(rule);
}

export async function removeSources(rt: Kernel['rt'], { routes, rules }: SourceRouting): Promise<void> {
  for (const rule of rules) await rt.deleteRule(rule);
  for (const route of routes) await rt.deleteRoute(route);
}

/** Everything of ours, for an uninstall: the routes go with their interfaces. */
export const allSources = async (rt: Kernel['rt']): Promise<SourceRouting> => ({
  routes: [],
  rules: (await observeSources(rt, [])).rules.map(toRuleRequest),
});

const isSameRoute = (there: Route, asked: RouteRequest): boolean =>
  hasSameOptions(there, asked) &&
  there.family === asked.family &&
  there.table === asked.table &&
  there.destination === asked.destination &&
  there.gateway === asked.gateway &&
  there.oif === asked.oif;

export const describeRoute = ({ type, destination, gateway, table, ...options }: RouteRequest): string =>
  `route ${type === 'unicast' ? '' : `${type} `}${destination}${gateway === undefined ? '' : ` via ${gateway}`}${describeOptions(options)} table ${table}`;
