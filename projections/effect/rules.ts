/**
 * The routes of one host as boxes. `which` asks for the route of one flow, and this file for the flows of one route. Both take the
 * order, the rivals and the exceptions from projections/desired, as the kernel's rules do. Pure.
 */

import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import { bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { destinationOf, exceptionsOf } from '../../src/vocabulary/net/route-choice.ts';
import { classKey, classOfRoute } from '../desired/firewall.ts';
import { keptByClass } from '../desired/hub-networks.ts';
import { type Coverage, type LocalPart, sparedBy } from '../desired/local-networks.ts';
import {
  compareRoutes,
  matchesTraffic,
  matchKey,
  type Ranked,
  rankOf,
  slotOf,
} from '../desired/precedence.ts';
import { type Box, trafficOf } from './box.ts';
import { BoxIndex } from './box-index.ts';
import { inside, outside, type Region } from './region.ts';
import { isSameRoute, isSameService, type RoutedRoute, type RoutedService } from './routing.ts';

export interface Rule extends Box {
  readonly route: RoutedRoute;
  readonly service: RoutedService;
  readonly rank: Ranked;
  /** The parts of the box that the route leaves to the next one. They do not overlap. */
  readonly exceptions: readonly Box[];
  /** The host's own networks in the destination. */
  readonly parts: readonly LocalPart[];
  /** Of the traffic from another service: the hub carries none on, and delivers these parts itself. */
  readonly isKept: boolean;
  readonly home: readonly Box[];
}

const NONE = [] as const;

export type Table = BoxIndex<Rule>;

/** The parts of a box that lie in these networks. They do not overlap. */
function partsIn({ source, dest, traffic }: Box, networks: readonly string[]): readonly Box[] {
  if (networks.length === 0) return NONE;
  const inner = networks.map(bitsOf).flatMap((one) => (dest.startsWith(one) ? dest : one));
  const parts = [...new Set(inner)].filter((one) => one.startsWith(dest));
  return parts
    .filter((one) => !parts.some((other) => other !== one && one.startsWith(other)))
    .map((one) => ({ source, dest: one, traffic }));
}

function ruleOf(route: RoutedRoute, service: RoutedService, coverage: Coverage): Rule {
  const dest = bitsOf(destinationOf(route));
  const source = route.source_cidr === null ? dest.charAt(0) : bitsOf(route.source_cidr);
  const traffic = trafficOf(route, dest.startsWith('4') ? 'ipv4' : 'ipv6');
  const covered = coverage(route, { ...service, exits: service.namedExits });
  const left = [...exceptionsOf(route), ...sparedBy(route, covered).map(({ cidr }) => cidr)];
  const exceptions = partsIn({ source, dest, traffic }, left);
  return {
    source,
    dest,
    traffic,
    route,
    service,
    rank: rankOf(route),
    exceptions,
    parts: covered.parts,
    isKept: false,
    home: NONE,
  };
}

/** @param known the table of the other state. A route that does the same in both keeps its rule, so changes show by identity. */
export function* tableOf(services: readonly RoutedService[], coverage: Coverage, known?: Table): Work<Table> {
  const rules = new Map<string, Rule>();
  yield* forEachOf(known?.items ?? [], (rule) => rules.set(matchKey(rule.route), rule));
  const slots = new Map<string, Rule>();
  for (const service of services) {
    let twin: RoutedService | undefined;
    const isSame = (rule: Rule, route: RoutedRoute): boolean => {
      if (rule.service !== twin && !isSameService(rule.service, service)) return false;
      twin = rule.service;
      return isSameRoute(rule.route, route);
    };
    yield* forEachOf(service.routes, (route) => {
      if (!matchesTraffic(route)) return;
      const old = rules.get(matchKey(route));
      const rule = old !== undefined && isSame(old, route) ? old : ruleOf(route, service, coverage);
      const slot = slotOf(route);
      const rival = slots.get(slot);
      if (rival === undefined || compareRoutes(rule.rank, rival.rank) < 0) slots.set(slot, rule);
    });
    yield;
  }
  return new BoxIndex(yield* withKept([...slots.values()], services[0]?.isAtHub === true));
}

/** Other routes of its class decide this too, so a rule may change although its route does not. */
function* withKept(rules: Rule[], isHub: boolean): Work<readonly Rule[]> {
  const covering = isHub ? rules.filter(({ parts }) => parts.length > 0) : [];
  const classes = keptByClass(covering, ({ service }) => service.on_failure === 'direct');
  yield* forEachOf(rules, (rule, at) => {
    if (classes.size === 0 && !rule.isKept && rule.home.length === 0) return;
    const { kept, home = [] } = classes.get(classKey(classOfRoute(rule.route))) ?? {};
    const now = { isKept: kept?.includes(rule.route.dest_cidr) === true, home: partsIn(rule, home) };
    const isSame = now.isKept === rule.isKept && JSON.stringify(now.home) === JSON.stringify(rule.home);
    if (!isSame) rules[at] = { ...rule, ...now };
  });
  return rules;
}

/** The rules that overlap a region and rank between two others. */
function* between(table: Table, { box }: Region, after?: Rule, before?: Rule): Work<readonly Rule[]> {
  const found: Rule[] = [];
  yield* forEachOf(yield* table.overlapping(box), (rule) => {
    const isLater = after === undefined || compareRoutes(after.rank, rule.rank) < 0;
    if (isLater && (before === undefined || compareRoutes(rule.rank, before.rank) < 0)) found.push(rule);
  });
  return found;
}

/** The parts of a region that no rule between `after` and `before` takes. */
export function* unclaimed(table: Table, region: Region, after?: Rule, before?: Rule): Work<Region[]> {
  const rules = yield* between(table, region, after, before);
  const beside = yield* outside(region, rules);
  const parts = beside === undefined ? [] : [beside];
  // A flow in the box of some rule is followed from the first such rule, which must except it.
  for (const rule of rules)
    for (const exception of rule.exceptions) {
      yield;
      const excepted = yield* inside(region, exception);
      const first = excepted && (yield* outside(excepted, yield* between(table, excepted, after, rule)));
      for (const part of first ? yield* unclaimed(table, first, rule, before) : []) parts.push(part);
    }
  return parts;
}

/** The parts of a region that a rule takes. */
export function* takenBy(table: Table, rule: Rule, region: Region): Work<readonly Region[]> {
  const within = yield* inside(region, rule);
  const matched = within && (yield* outside(within, rule.exceptions));
  return matched ? yield* unclaimed(table, matched, undefined, rule) : [];
}

/** The rules that may take a part of a region. */
export function* candidatesFor(table: Table, region: Region): Work<readonly Rule[]> {
  const holes = new Set<Box>();
  yield* forEachOf(region.holes.items, (hole) => holes.add(hole));
  const rules: Rule[] = [];
  yield* forEachOf(yield* table.overlapping(region.box), (rule) => holes.has(rule) || rules.push(rule));
  return rules;
}
