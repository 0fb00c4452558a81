/** A locked service is out of its site's hands. The full member that decides a site's request enforces that. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { takesFrom, trafficOf } from '../../projections/locks.ts';
import { isLimited } from '../../projections/roles.ts';
import { matchesOf, matchesOfRoute } from '../../projections/sites/matches.ts';
import type { RouteView, ServiceView, Views } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { PeerId, RouteKey, ServiceId } from '../vocabulary/brand.ts';
import { destinationOf } from '../vocabulary/net/route-choice.ts';
import { setsRoutes } from '../vocabulary/route-settings.ts';
import { limitedRefusal } from './gate.ts';
import { stageViews } from './staged-views.ts';

/** Of a site's routes with locked ones, in one request: a tenth of a second, in which other writers wait. */
const MAX_COMPARISONS = 5_000_000;

/** These events end connections, and change no setting. */
const RESETS = ['service.flows_reset', 'service.chosen_flows_reset'];

export const serviceOf = ({ entity, data }: AnyNewEvent): string =>
  'service_id' in data ? String(data.service_id) : entity;

/** The routes that the events add or change, as they will be. */
function* routesAfter(views: Views, events: readonly AnyNewEvent[]): Work<readonly RouteView[]> {
  const keys = new Set(
    events.flatMap((event) => {
      if (setsRoutes(event)) return event.data.routes;
      return addsRoute(event) || event.type === 'route.updated' || event.type === 'route.choice_set'
        ? event.entity
        : [];
    }),
  );
  const staged = stageViews(views);
  yield* staged.staging(events);
  return [...keys]
    .flatMap((key) => staged.views.routes.get(key as RouteKey) ?? [])
    .flatMap((route) => matchesOfRoute(staged.views, route));
}

/** Judges the events of a site's request, which concern only its own services and routes. */
export function* requiringUnlocked(views: Views, site: PeerId, events: readonly AnyNewEvent[]): Work {
  const locked = views.services.list().filter((one) => one.locked && one.source_peer_id === site);
  if (locked.length === 0) return;
  for (const event of events) {
    const service = views.services.get(serviceOf(event) as ServiceId);
    if (service?.locked && !RESETS.includes(event.type))
      throw limitedRefusal(views, site, `may not change the locked service ${service.name}`);
  }
  const routes = yield* routesAfter(views, events);
  if (routes.length === 0) return;
  const most = Math.max(
    1,
    Math.floor(MAX_COMPARISONS / locked.reduce((sum, { id }) => sum + matchesOf(views, id).length, 1)),
  );
  if (routes.length > most)
    throw limitedRefusal(
      views,
      site,
      `may change at most ${most} routes at once while it has locked services`,
    );
  const guarded: { readonly service: ServiceView; readonly traffic: ReturnType<typeof trafficOf> }[] = [];
  for (const service of locked)
    yield* forEachOf(
      matchesOf(views, service.id),
      (route) => void guarded.push({ service, traffic: trafficOf(route) }),
    );
  for (const route of routes) {
    const traffic = trafficOf(route);
    const taken = guarded.find((one) => takesFrom(traffic, one.traffic));
    if (taken !== undefined)
      throw limitedRefusal(
        views,
        site,
        `may not divert traffic for ${destinationOf(route)} away from the locked service ${taken.service.name}`,
      );
    yield;
  }
}

/** A limited member that leaves would stop its locked services. */
export function refuseLeavingLocked(views: Views, peer: PeerId): void {
  const service = views.services
    .list()
    .find((one) => one.locked && [one.source_peer_id, ...namedExits(one)].includes(peer));
  if (service !== undefined && isLimited(views, peer))
    throw limitedRefusal(
      views,
      peer,
      `may not leave while it carries the locked service ${service.name}`,
      `arctic peers delete ${peer}`,
    );
}
