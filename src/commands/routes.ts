import { MOST_ROUTES_AN_EVENT } from '../../events/catalogue/route.ts';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { isWide, type Prefixes } from '../../projections/desired/local-networks.ts';
import { matchesOfRoute } from '../../projections/sites/matches.ts';
import type { RouteView, ServiceView, Views } from '../../projections/views.ts';
import { mapping, type Work } from '../scheduling/slices.ts';
import type { Cidr, RouteKey, ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { newRouteKey } from '../vocabulary/ids.ts';
import { familyOf, widerNetworks } from '../vocabulary/net/cidr.ts';
import { hasIpv6Twin, ipv6Twins } from '../vocabulary/net/ipv6-twin.ts';
import {
  type AnyChoice,
  CHOICE_FIELDS,
  type Choice,
  choiceSuffix,
  choiceText,
  destinationOf,
  isNarrowed,
} from '../vocabulary/net/route-choice.ts';
import {
  ADDED_ROUTE_SETTINGS,
  type AddedRouteSettings,
  type AddedRow,
} from '../vocabulary/route-settings.ts';
import { ALL_SITES, namesSites, type RouteSites, sitesOfRoute } from '../vocabulary/sites.ts';
import { utcText } from '../vocabulary/time/moment.ts';
import { networkCidr } from './cidr.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { type FlowEffect, flowEvents } from './flows.ts';
import { requireChangeable } from './gate.ts';
import { choiceData, requireChoice } from './route-choice.ts';
import { requireService } from './services.ts';
import { refuseChangingOwnRoute, wideningEvents } from './sites/fixed-parts.ts';
import { invalid, requireSite } from './sites/lookup.ts';

export interface RouteSettings extends AnyChoice, AddedRouteSettings {
  readonly priority: number;
  /** By name or id. */
  readonly source_site?: string | null;
  readonly dest_site?: string | null;
  readonly source_cidr?: string | null;
  readonly dest_cidr?: string | null;
}

/** The number of a route in its service, or its key. */
export type RouteName = number | RouteKey;

interface Rule extends Partial<Choice>, RouteSites {
  readonly priority: number;
  readonly source_cidr: Cidr | null;
  readonly dest_cidr: Cidr | null;
}

/** Adds all of the routes, or none. The result is their numbers, in the order given. */
export function* decideAddRoutes(
  views: Views,
  serviceId: ServiceId,
  routes: readonly RouteSettings[],
  context: DecisionContext,
): Work<Decision<readonly number[]>> {
  requireChangeable(views, context);
  const service = requireService(views, serviceId);
  const rules = yield* mapping(routes, (route, i) => checkRule(views, route, `/routes/${i}`));
  const asked = new Map<string, string>();
  const first = views.routes.nextNumber(serviceId);
  const events = yield* mapping(rules, (rule, i): AnyNewEvent => {
    refuseDuplicate(asked.get(ruleKey(rule)) ?? sameRoute(views, serviceId, rule), rule, `/routes/${i}`);
    asked.set(ruleKey(rule), `route ${i + 1} of this request`);
    return addition(newRouteKey(context.ids), serviceId, first + i, rule);
  });
  const settings = ADDED_ROUTE_SETTINGS.flatMap((row) => {
    const usual = usualSetting(views, service, row);
    const wanted = Map.groupBy(events.keys(), (i) =>
      routes[i]?.[row.field] === undefined
        ? usual({ ...routes[i], ...(rules[i] as Rule) })
        : routes[i][row.field],
    );
    return [...wanted]
      .sort(([a], [b]) => Number(a) - Number(b))
      .flatMap(([value, some]) =>
        value === null
          ? []
          : settingEvents(
              service,
              row,
              some.map((i) => events[i]?.entity as RouteKey),
              value,
            ),
      );
  });
  const widening = (service.connects ? rules : []).flatMap((rule, i) =>
    wideningEvents(views, service, {
      ...rule,
      key: events[i]?.entity,
      id: first + i,
      include_local: false,
    } as RouteView),
  );
  return { events: [...settings, ...events, ...widening], result: routes.map((_, i) => first + i) };
}

/** The routes of an operator's request, and then the IPv6 twins that the service's entry lacks. */
export function withIpv6Twins(
  views: Views,
  serviceId: ServiceId,
  routes: readonly RouteSettings[],
): readonly RouteSettings[] {
  if (!routes.some(hasIpv6Twin)) return routes;
  const entry = requireService(views, serviceId).source_peer_id;
  // A request names a site by its name or its id.
  const present = views.services
    .list()
    .filter(({ source_peer_id }) => source_peer_id === entry)
    .flatMap(({ id }) => views.routes.withPrefixes(id, null, '::/0' as Cidr))
    .flatMap(({ source_site_id: id, ...route }) =>
      [id, id && views.sites().get(id)?.name].map((site) => ({ ...route, source_site: site ?? null })),
    );
  return [...routes, ...ipv6Twins(routes, [...present, ...routes])];
}

function addition(entity: RouteKey, service_id: ServiceId, number: number, rule: Rule): AnyNewEvent {
  const { priority, source_cidr, dest_cidr } = rule;
  const data = { service_id, number, priority, source_cidr, dest_cidr };
  const { source_site_id = null, dest_site_id = null } = rule;
  if (namesSites(rule))
    return {
      type: 'route.site_added',
      entity,
      data: { ...data, ...choiceData(rule), source_site_id, dest_site_id },
    };
  return isNarrowed(rule)
    ? { type: 'route.narrow_added', entity, data: { ...data, ...choiceData(rule) } }
    : { type: 'route.added', entity, data };
}

/** Gives the value for a new destination whose command names none. Only a summary needs `include_site`, which spares most routes a second event. */
function usualSetting(views: Views, service: ServiceView, row: AddedRow) {
  const usual = row.default === row.unset ? null : row.default;
  const own = views.peers.get(service.source_peer_id)?.client_networks ?? [];
  const around = new Set<string>(own.flatMap((cidr) => widerNetworks(cidr)));
  return (route: Prefixes & RouteSites & AddedRouteSettings) => {
    if (row.field !== 'include_site') return usual;
    const destination = destinationOf(route);
    const spares = route.include_local === undefined || route.include_local === false;
    return spares && route.dest_site_id == null && (around.has(destination) || isWide(destination))
      ? usual
      : null;
  };
}

function settingEvents(service: ServiceView, row: AddedRow, keys: readonly RouteKey[], value: unknown) {
  return Array.from({ length: Math.ceil(keys.length / MOST_ROUTES_AN_EVENT) }, (_, i) =>
    settingEvent(
      service.id,
      row,
      keys.slice(i * MOST_ROUTES_AN_EVENT, (i + 1) * MOST_ROUTES_AN_EVENT),
      value,
    ),
  );
}

const settingEvent = (service_id: ServiceId, row: AddedRow, routes: readonly RouteKey[], value: unknown) =>
  ({
    type: row.added.event,
    entity: `routes:${service_id}`,
    data: { service_id, routes, [row.field]: value },
  }) as AnyNewEvent;

/** The existing route that says the same, by name. */
function sameRoute(views: Views, serviceId: ServiceId, rule: Rule, except?: string): string | undefined {
  const other = views.routes
    .withPrefixes(serviceId, rule.source_cidr, rule.dest_cidr)
    .find((route) => route.key !== except && ruleKey(route) === ruleKey(rule));
  return other && `route ${other.id}`;
}

/**
 * An omitted field keeps its value. A route that becomes narrowed or plain is replaced by one with the next number, which is the
 * result: the two kinds have different event types. So is a route with a site whose traffic changes.
 */
export function decideUpdateRoute(
  views: Views,
  serviceId: ServiceId,
  name: RouteName,
  command: Partial<RouteSettings>,
  context: DecisionContext,
  effect: FlowEffect = {},
): Decision<number> {
  requireChangeable(views, context);
  const route = requireOneRoute(views, serviceId, name);
  refuseChangingOwnRoute(views, requireService(views, serviceId), route);
  // A network replaces the site of its side, and a site the network.
  const {
    source_cidr = command.source_site ? null : route.source_cidr,
    dest_cidr = command.dest_site ? null : route.dest_cidr,
    source_site = command.source_cidr ? null : (route.source_site_id ?? null),
    dest_site = command.dest_cidr ? null : (route.dest_site_id ?? null),
  } = command;
  const rule = checkRule(
    views,
    {
      priority: command.priority ?? route.priority,
      source_cidr,
      dest_cidr,
      source_site,
      dest_site,
      protocol: command.protocol === undefined ? route.protocol : command.protocol,
      ports: command.ports === undefined ? route.ports : command.ports,
      except_cidrs: command.except_cidrs ?? route.except_cidrs,
    },
    '',
  );
  const service = requireService(views, serviceId);
  const choosesOther = choiceText(rule) !== choiceText(route);
  const settingsFor = (key: RouteKey, held: AddedRouteSettings) =>
    ADDED_ROUTE_SETTINGS.flatMap((row) => {
      const isNew = row.field === 'include_site' && rule.dest_cidr !== route.dest_cidr;
      const { include_local = route.include_local ?? null } = command;
      const usual = isNew ? usualSetting(views, service, row)({ ...rule, include_local }) : null;
      const { [row.field]: value = route[row.field] ?? usual } = command;
      return value === (held[row.field] ?? null) ? [] : settingEvents(service, row, [key], value);
    });
  if (
    [rule, route].some(namesSites)
      ? trafficKey(rule) !== trafficKey(route)
      : isNarrowed(rule) !== isNarrowed(route)
  ) {
    refuseDuplicate(sameRoute(views, serviceId, rule), rule, '');
    const [key, number] = [newRouteKey(context.ids), views.routes.nextNumber(serviceId)];
    const events: readonly AnyNewEvent[] = [
      ...settingsFor(key, {}),
      addition(key, serviceId, number, rule),
      { type: 'route.deleted', entity: route.key, data: { service_id: serviceId } },
      ...resetsOf(views, route, effect),
    ];
    return { events, result: number };
  }
  const data: EventData['route.updated'] = { service_id: serviceId };
  if (rule.priority !== route.priority) data.priority = rule.priority;
  if (rule.source_cidr !== route.source_cidr) data.source_cidr = rule.source_cidr;
  if (rule.dest_cidr !== route.dest_cidr) data.dest_cidr = rule.dest_cidr;
  const events = settingsFor(route.key, route);
  const isUpdated = Object.keys(data).length > 1;
  if (isUpdated || choosesOther) refuseDuplicate(sameRoute(views, serviceId, rule, route.key), rule, '');
  if (isUpdated) events.push({ type: 'route.updated', entity: route.key, data });
  if (choosesOther)
    events.push({
      type: 'route.choice_set',
      entity: route.key,
      data: { service_id: serviceId, ...choiceData(rule) },
    });
  const named = namedRouteEvents(service, route.key, rule, command);
  return { events: [...events, ...resetsOf(views, route, effect)], named, result: route.id };
}

/** The traffic of a route with a site never changes, and only a narrowed route has a choice. */
function namedRouteEvents(
  { id: service_id }: ServiceView,
  entity: RouteKey,
  rule: Rule,
  command: Partial<RouteSettings>,
): readonly AnyNewEvent[] {
  const isNamed = (field: keyof RouteSettings): boolean => command[field] !== undefined;
  const fields = namesSites(rule)
    ? (['priority'] as const)
    : (['priority', 'source_cidr', 'dest_cidr'] as const);
  const hasChoice = isNarrowed(rule) && !namesSites(rule) && CHOICE_FIELDS.some(isNamed);
  return [
    ...fields.filter(isNamed).map(
      (field): AnyNewEvent => ({
        type: 'route.updated',
        entity,
        data: { service_id, [field]: rule[field] },
      }),
    ),
    ...(hasChoice
      ? [{ type: 'route.choice_set', entity, data: { service_id, ...choiceData(rule) } } as const]
      : []),
    ...ADDED_ROUTE_SETTINGS.filter(({ field }) => isNamed(field)).map((row) =>
      settingEvent(service_id, row, [entity], command[row.field]),
    ),
  ];
}

export function decideDeleteRoute(
  views: Views,
  serviceId: ServiceId,
  name: RouteName,
  context: DecisionContext,
  effect: FlowEffect = {},
): Decision<null> {
  requireChangeable(views, context);
  const route = requireOneRoute(views, serviceId, name);
  refuseChangingOwnRoute(views, requireService(views, serviceId), route);
  return {
    events: [
      { type: 'route.deleted', entity: route.key, data: { service_id: serviceId } },
      ...resetsOf(views, route, effect),
    ],
    result: null,
  };
}

const resetsOf = (views: Views, route: RouteView, effect: FlowEffect): readonly AnyNewEvent[] =>
  matchesOfRoute(views, route).flatMap((match) => flowEvents(route.service_id, effect, match));

export function requireRoute(views: Views, serviceId: ServiceId, name: RouteName): RouteView {
  requireService(views, serviceId);
  const route = typeof name === 'number' ? views.routes.byNumber(serviceId, name) : views.routes.get(name);
  if (route?.service_id !== serviceId) {
    throw new ArcticError(
      'NOT_FOUND',
      `service ${serviceId} has no route ${name}; see: arctic routes list --service ${serviceId}`,
    );
  }
  return route;
}

/** For a change. Hosts without contact can give one number to different routes, and each author remembers it for their own. */
export function requireOneRoute(views: Views, serviceId: ServiceId, name: RouteName): RouteView {
  const service = requireService(views, serviceId);
  const keys = typeof name === 'number' ? views.routes.meaningsOf(serviceId, name) : [];
  const routes = keys.flatMap((key) => views.routes.get(key) ?? []);
  if (keys.length < 2 || routes.length === 0) return requireRoute(views, serviceId, name);
  const choices = routes.map(
    ({ key, id, source_cidr, dest_cidr, priority, created_at, ...choice }) =>
      `${key} (${source_cidr ?? 'anywhere'} -> ${dest_cidr ?? 'anywhere'}${choiceSuffix(choice)}, priority ${priority}, added ${utcText(created_at)}, now route ${id})`,
  );
  const deleted = keys.length - routes.length;
  throw new ArcticError(
    'AMBIGUOUS',
    `route ${name} of service ${service.name} is ambiguous: different hosts gave this number to ` +
      `${keys.length} routes while they were out of ` +
      `sync${deleted === 0 ? '' : `, of which ${deleted} ${deleted === 1 ? 'is' : 'are'} deleted`}. ` +
      `Nothing was changed. Give the id instead of the number: ${choices.join(' or ')}.`,
  );
}

function checkSites(siteId: (named: string) => string, route: RouteSettings, at: string): RouteSites {
  for (const side of ['source', 'dest'] as const)
    if (route[`${side}_site`] != null && route[`${side}_cidr`] != null)
      throw invalid(`${at}/${side}_site`, `a route takes a ${side}_site or a ${side}_cidr, but not both.`);
  const { source_site, dest_site } = route;
  if (source_site === ALL_SITES)
    throw invalid(
      `${at}/source_site`,
      'only the destination can be all sites. To match every source, omit the source.',
    );
  if (dest_site != null && route.except_cidrs?.length)
    throw invalid(
      `${at}/except_cidrs`,
      'a route to a site has no exceptions. Give the excepted network a route of its own, which wins because it is narrower.',
    );
  const idOf = (named: string | null | undefined) =>
    named == null || named === ALL_SITES ? named : siteId(named);
  return sitesOfRoute({ source_site_id: idOf(source_site), dest_site_id: idOf(dest_site) });
}

const checkRule = (views: Views, route: RouteSettings, at: string): Rule =>
  canonicalRule(route, at, (named) => requireSite(views, named).id);

/** @param at the pointer of the route in the request */
export function canonicalRule(route: RouteSettings, at: string, siteId: (named: string) => string): Rule {
  const sites = (route.source_site ?? route.dest_site) == null ? undefined : checkSites(siteId, route, at);
  const source_cidr = route.source_cidr == null ? null : networkCidr(route.source_cidr, `${at}/source_cidr`);
  const dest_cidr = route.dest_cidr == null ? null : networkCidr(route.dest_cidr, `${at}/dest_cidr`);
  if (source_cidr === null && dest_cidr === null && sites === undefined) {
    const message = 'needs a source_cidr, a dest_cidr or both';
    throw new ArcticError('INVALID_REQUEST', `a route ${message}.`, [{ pointer: at, message }]);
  }
  if (source_cidr !== null && dest_cidr !== null && familyOf(source_cidr) !== familyOf(dest_cidr)) {
    const message = `mixes IPv4 and IPv6 (${source_cidr} and ${dest_cidr}); make a route for each`;
    throw new ArcticError('INVALID_CIDR', `a route ${message}.`, [{ pointer: at, message }]);
  }
  const rule = { priority: route.priority, source_cidr, dest_cidr, ...sites };
  return isNarrowed(route) ? { ...rule, ...requireChoice(route, destinationOf(rule), at) } : rule;
}

const trafficKey = (rule: Rule): string =>
  `${rule.source_site_id ?? rule.source_cidr} ${rule.dest_site_id ?? rule.dest_cidr}${choiceSuffix(rule)}`;
const ruleKey = (rule: Rule): string => `${rule.priority} ${trafficKey(rule)}`;

function refuseDuplicate(other: string | undefined, rule: Rule, at: string): void {
  if (other === undefined) return;
  throw new ArcticError(
    'ALREADY_EXISTS',
    `${other} is identical (source ${rule.source_cidr ?? (rule.source_site_id ? 'the same site' : 'any')}, destination ${rule.dest_cidr ?? (rule.dest_site_id ? 'the same site' : 'any')}${choiceSuffix(rule)}, priority ${rule.priority}).`,
    [{ pointer: at, message: `is the same as ${other}` }],
  );
}
