/** A rewind leaves a route only the traffic that it carries in both histories. Pure. */

import type { AnyEvent, AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { matchesTraffic } from '../../projections/desired/precedence.ts';
import { type Box, contains, trafficOf } from '../../projections/effect/box.ts';
import { matchesOfRoute } from '../../projections/sites/matches.ts';
import type { RouteView, Views } from '../../projections/views.ts';
import type { RouteKey, ServiceId } from '../vocabulary/brand.ts';
import { bitsOf } from '../vocabulary/net/cidr.ts';
import { choiceText, destinationOf, isWithin, overlaps } from '../vocabulary/net/route-choice.ts';
import { ADDED_ROUTE_SETTINGS } from '../vocabulary/route-settings.ts';
import { choiceData } from './route-choice.ts';

const serviceOf = ({ data }: AnyEvent) => ('service_id' in data ? (data.service_id as ServiceId) : undefined);

const mayCut = ({ type, data }: AnyEvent): boolean =>
  ['site.deleted', 'service.deleted', 'route.deleted', 'route.choice_set'].includes(type) ||
  (type === 'route.updated' && ('source_cidr' in data || 'dest_cidr' in data));

/** Such a command moves traffic to other services and routes, and takes none away. */
const rearrangesSites = (event: AnyEvent): boolean =>
  event.type === 'site.layout_set' || (event.type === 'peer.site_set' && event.data.site_id !== null);

/** The events of one history that may have taken traffic from a route, and the routes that may have replaced it. */
export function routeCutsIn(history: readonly AnyEvent[]): readonly AnyEvent[] {
  const moves = new Set(history.filter(rearrangesSites).map(({ correlation_id }) => correlation_id));
  const others = history.filter(({ correlation_id }) => !moves.has(correlation_id));
  const services = new Set(others.filter(mayCut).map(serviceOf));
  return others.filter((event) => mayCut(event) || (addsRoute(event) && services.has(serviceOf(event))));
}

function boxOf(route: RouteView): Box {
  const dest = bitsOf(destinationOf(route));
  const source = route.source_cidr === null ? dest.charAt(0) : bitsOf(route.source_cidr);
  return { source, dest, traffic: trafficOf(route, dest.startsWith('4') ? 'ipv4' : 'ipv6') };
}

/** Whether `outer` carries all traffic of `inner`, which has some. */
function covers(views: Views, outer: RouteView, inner: RouteView): boolean {
  const [outers = [], inners = []] = [outer, inner].map((one) =>
    matchesOfRoute(views, one).filter(matchesTraffic),
  );
  const coversMatch = (wide: RouteView, match: RouteView): boolean =>
    contains(boxOf(wide), boxOf(match)) &&
    (wide.except_cidrs ?? []).every(
      (hole) =>
        !overlaps(hole, destinationOf(match)) || match.except_cidrs?.some((own) => isWithin(hole, own)),
    );
  return inners.length > 0 && inners.every((match) => outers.some((wide) => coversMatch(wide, match)));
}

/** The route at the end of the dropped history. */
const afterAll = (route: Partial<RouteView>, events: readonly AnyEvent[]): RouteView | undefined =>
  events.some(({ type }) => type === 'route.deleted')
    ? undefined
    : Object.assign({}, route, ...events.map(({ data }) => data));

function narrowing(views: Views, kept: RouteView, dropped: RouteView | undefined): readonly AnyNewEvent[] {
  const { key: entity, service_id } = kept;
  if (dropped && covers(views, dropped, kept)) return [];
  if (!dropped || !covers(views, kept, dropped))
    return [{ type: 'route.deleted', entity, data: { service_id } }];
  const { source_cidr, dest_cidr } = dropped;
  const events: AnyNewEvent[] = [];
  if (source_cidr !== kept.source_cidr || dest_cidr !== kept.dest_cidr)
    events.push({ type: 'route.updated', entity, data: { service_id, source_cidr, dest_cidr } });
  if (choiceText(dropped) !== choiceText(kept))
    events.push({ type: 'route.choice_set', entity, data: { service_id, ...choiceData(dropped) } });
  return events;
}

/** A narrower route that replaced a wider one is added again. Otherwise its traffic would leave unencrypted. */
function repeatedIn(views: Views, service_id: ServiceId, cuts: readonly AnyEvent[]): readonly AnyNewEvent[] {
  const routes = [...Map.groupBy(cuts, ({ entity }) => entity as RouteKey)].map(([key, events]) => {
    const kept = views.connections().routes.has(key) ? undefined : views.routes.get(key);
    const dropped = afterAll(kept ?? { key }, events);
    return { key, events, kept, dropped, cut: kept ? narrowing(views, kept, dropped) : [] };
  });
  const reduced = routes.flatMap(({ kept, cut }) => (kept && cut.length > 0 ? kept : []));
  let number = views.routes.nextNumber(service_id);
  const additions = routes.flatMap(({ key, events: [first, ...more], kept, dropped }) => {
    if (kept || !dropped || !first || !addsRoute(first)) return [];
    const wider = reduced.find((one) => covers(views, one, dropped));
    if (wider === undefined) return [];
    return [
      ...ADDED_ROUTE_SETTINGS.filter(({ field }) => wider[field] === false).map(({ field, added }) => ({
        type: added.event,
        entity: `routes:${service_id}`,
        data: { service_id, routes: [key], [field]: false },
      })),
      { type: first.type, entity: key, data: { ...first.data, number: number++ } },
      ...more.map(({ type, entity, data }) => ({ type, entity, data })),
    ] as readonly AnyNewEvent[];
  });
  return [...additions, ...routes.flatMap(({ cut }) => cut)];
}

/** `cuts` may have the same history several times, from several members. */
export function repeatedRoutes(views: Views, cuts: readonly AnyEvent[]): readonly AnyNewEvent[] {
  const events = [...new Map(cuts.map((event) => [event.id, event])).values()];
  const isOperators = (id: ServiceId): boolean =>
    views.services.get(id) !== undefined && !views.connections().byId.has(id);
  const deletions = events.filter(
    ({ type, entity }) =>
      (type === 'service.deleted' && isOperators(entity as ServiceId)) ||
      (type === 'site.deleted' && views.sites().get(entity)),
  );
  const deleted = new Set(deletions.map(({ entity }) => entity));
  const byService = Map.groupBy(
    events.filter(({ type }) => type.startsWith('route.')),
    serviceOf,
  );
  return [
    ...[...byService].flatMap(([id, own]) =>
      id && views.services.get(id) && !deleted.has(id) ? repeatedIn(views, id, own) : [],
    ),
    ...deletions.map(({ type, entity }) => ({ type, entity, data: {} }) as AnyNewEvent),
  ];
}
