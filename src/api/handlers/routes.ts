import { Type } from 'typebox';
import { addsRoute } from '../../../events/log/outline.ts';
import {
  decideAddRoutes,
  decideDeleteRoute,
  decideUpdateRoute,
  type RouteName,
  requireOneRoute,
  requireRoute,
  withIpv6Twins,
} from '../../commands/routes.ts';
import { requireService } from '../../commands/services.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { RouteKey, ServiceId } from '../../vocabulary/brand.ts';
import { type ApiContext, type App, commandOf, etag, readingCommand } from '../context.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { routeResource } from '../resources.ts';
import { AddRoutesBody, RouteParams, UpdateRouteBody } from '../schemas/routes.ts';
import { FlowEffectQuery, ServiceParams } from '../schemas/services.ts';
import { effectOf } from './services.ts';

const ListQuery = Type.Object({ ...PagingQuery }, { additionalProperties: false });

export function routeEndpoints(app: App, context: ApiContext): void {
  const { views, executor } = context;

  app.get('/v1/networks', () => ({ networks: context.networks() }));

  app.get(
    '/v1/services/:id/routes',
    {
      schema: { params: ServiceParams, querystring: ListQuery },
    },
    (request) => {
      const service = requireService(views, request.params.id as ServiceId);
      const { items, next_cursor } = pageOf(views.routes.ofService(service.id), request.query, (route) => ({
        hlc: route.created_hlc,
        id: route.key,
      }));
      return { routes: items.map((route) => routeResource(views, route)), next_cursor };
    },
  );

  app.post(
    '/v1/services/:id/routes',
    { schema: { params: ServiceParams, body: AddRoutesBody } },
    async (request, reply) => {
      const id = request.params.id as ServiceId;
      const command = await inSlices(readingCommand(request));
      const { routes } = request.body;
      const { site } = request.caller;
      // A limited member's reach may have all of IPv4 alone.
      const mayTakeIpv6 = !site || views.peers.get(site.id)?.reach?.some((cidr) => cidr === '::/0');
      const { events } = await executor.executeInSlices(command, (now, at) =>
        decideAddRoutes(now, id, mayTakeIpv6 ? withIpv6Twins(now, id, routes) : routes, at),
      );
      const route_ids = events
        .filter(addsRoute)
        .map(({ entity, data }) => views.routes.numberOf(entity as RouteKey) ?? data.number);
      return reply.code(201).send({ route_ids, count: route_ids.length });
    },
  );

  app.get('/v1/services/:id/routes/:route_id', { schema: { params: RouteParams } }, (request, reply) => {
    const route = requireRoute(views, request.params.id as ServiceId, request.params.route_id as RouteName);
    return reply.header('etag', etag(route.version)).send(routeResource(views, route));
  });

  app.put(
    '/v1/services/:id/routes/:route_id',
    {
      schema: { params: RouteParams, querystring: FlowEffectQuery, body: UpdateRouteBody },
    },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      const route_id = request.params.route_id as RouteName;
      const { key } = requireOneRoute(views, id, route_id);
      const { events } = executor.execute(commandOf(request, key), (now, at) =>
        decideUpdateRoute(now, id, route_id, request.body, at, effectOf(request.query)),
      );
      const route = requireRoute(views, id, (events.find(addsRoute)?.entity as RouteKey | undefined) ?? key);
      return reply.header('etag', etag(route.version)).send(routeResource(views, route));
    },
  );

  app.delete(
    '/v1/services/:id/routes/:route_id',
    { schema: { params: RouteParams, querystring: FlowEffectQuery } },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      const route_id = request.params.route_id as RouteName;
      const { key } = requireOneRoute(views, id, route_id);
      executor.execute(commandOf(request, key), (now, at) =>
        decideDeleteRoute(now, id, route_id, at, effectOf(request.query)),
      );
      return reply.code(204).send();
    },
  );
}
