import { isDeepStrictEqual } from 'node:util';
import { Type } from 'typebox';
import { PeerIdField } from '../../../events/catalogue/fields.ts';
import { addsRoute } from '../../../events/log/outline.ts';
import type { ServiceView } from '../../../projections/views.ts';
import type { FlowEffect } from '../../commands/flows.ts';
import { decideReverseService } from '../../commands/reverse.ts';
import {
  decideCreateService,
  decideDeleteService,
  decideUpdateService,
  requireService,
} from '../../commands/services.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { type ApiContext, type App, commandOf, emptyBody, etag } from '../context.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { partsTag } from '../http/preconditions.ts';
import { pathPrefix } from '../http/proxy.ts';
import { routeResource, serviceResource } from '../resources.ts';
import {
  CreateServiceBody,
  FlowEffectQuery,
  ReverseServiceBody,
  ServiceParams,
  UpdateServiceBody,
} from '../schemas/services.ts';
import { servicesNow } from '../verdicts.ts';

const ShowQuery = Type.Object({
  routes: Type.Optional(
    Type.Boolean({
      description: 'If false, `routes` is empty. `route_count` still gives the number of routes.',
    }),
  ),
});
const ListQuery = Type.Object(
  {
    ...PagingQuery,
    ...ShowQuery.properties,
    source_peer_id: Type.Optional(PeerIdField),
    target_peer_id: Type.Optional(PeerIdField),
    requires_interface: Type.Optional(Type.Boolean()),
  },
  { additionalProperties: false },
);

/** The result shows services in the form that the request asks for. */
function presenter(
  context: ApiContext,
  { query }: { readonly query: Type.Static<typeof ShowQuery> },
): (service: ServiceView) => object {
  const tunnels = context.tunnels.stats().peers;
  const nowOf = servicesNow(context);
  return (service) => {
    const routes = query.routes === false ? [] : context.views.routes.ofService(service.id);
    return serviceResource(context, service, tunnels, routes, nowOf);
  };
}

export function serviceEndpoints(app: App, context: ApiContext): void {
  const { views, executor } = context;
  const routesTag = (id: ServiceId) => partsTag(views.routes.ofService(id));

  /** A service may be written back with its routes. Edited routes are refused, because ignoring them would look like success. */
  const requireSameRoutes = async ({ body, params }: { body: unknown; params: { id: string } }) => {
    if (typeof body !== 'object' || body === null || !('routes' in body)) return;
    const { id } = requireService(views, params.id as ServiceId);
    const isComplete = Array.isArray(body.routes) && body.routes.length === views.routes.countOf(id);
    if (
      isComplete &&
      isDeepStrictEqual(
        body.routes,
        views.routes.ofService(id).map((route) => routeResource(views, route)),
      )
    )
      return;
    const message = `differ from the current routes; read the service again, and change routes at /v1/services/${id}/routes`;
    throw new ArcticError('CONFLICT', `the routes in the body ${message}`, [{ pointer: '/routes', message }]);
  };

  app.get('/v1/services', { schema: { querystring: ListQuery } }, (request) => {
    const { source_peer_id, target_peer_id, requires_interface } = request.query;
    const wanted = views.services
      .list()
      .filter(
        (service) =>
          (source_peer_id ?? service.source_peer_id) === service.source_peer_id &&
          (target_peer_id ?? service.target_peer_id) === service.target_peer_id &&
          (requires_interface ?? service.requires_interface) === service.requires_interface,
      );
    const { items, next_cursor } = pageOf(wanted, request.query, (one) => ({
      hlc: one.created_hlc,
      id: one.id,
    }));
    return { services: items.map(presenter(context, request)), next_cursor };
  });

  app.post('/v1/services', { schema: { body: CreateServiceBody } }, (request, reply) => {
    const { site } = request.caller;
    const { events, result } = executor.execute(commandOf(request), (now, at) =>
      decideCreateService(now, { ...(site && { source_peer_id: site.id }), ...request.body }, at),
    );
    const service = requireService(views, result ?? (events[0]?.entity as ServiceId));
    return reply
      .code(201)
      .headers({
        etag: etag(service.version, routesTag(service.id)),
        location: `${pathPrefix(request)}/v1/services/${service.id}`,
      })
      .send(serviceResource(context, service));
  });

  app.get(
    '/v1/services/:id',
    { schema: { params: ServiceParams, querystring: ShowQuery } },
    (request, reply) => {
      const service = requireService(views, request.params.id as ServiceId);
      return reply
        .header('etag', etag(service.version, routesTag(service.id)))
        .send(presenter(context, request)(service));
    },
  );

  app.put(
    '/v1/services/:id',
    {
      schema: { params: ServiceParams, querystring: FlowEffectQuery, body: UpdateServiceBody },
      preValidation: requireSameRoutes,
    },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      executor.execute(commandOf(request, id, routesTag(id)), (now, at) =>
        decideUpdateService(now, id, request.body, at, effectOf(request.query)),
      );
      const service = requireService(views, id);
      return reply
        .header('etag', etag(service.version, routesTag(service.id)))
        .send(serviceResource(context, service));
    },
  );

  app.post(
    '/v1/services/:id/reverse',
    { schema: { params: ServiceParams, body: ReverseServiceBody }, preValidation: emptyBody },
    async (request) => {
      const { events, result } = await executor.executeInSlices(commandOf(request), (now, at) =>
        decideReverseService(now, request.params.id as ServiceId, request.body, at),
      );
      // From the events, so that a request that is sent again gets the same answer.
      const routes = events.filter(addsRoute);
      const id = result ?? (routes[0]?.data.service_id as ServiceId);
      return {
        service: serviceResource(context, requireService(views, id)),
        created: events.some(({ type }) => type === 'service.created'),
        routes_added: routes.length,
      };
    },
  );

  app.delete(
    '/v1/services/:id',
    { schema: { params: ServiceParams, querystring: FlowEffectQuery } },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      executor.execute(commandOf(request, id, routesTag(id)), (now, at) =>
        decideDeleteService(now, id, at, effectOf(request.query)),
      );
      return reply.code(204).send();
    },
  );
}

export const effectOf = (query: Type.Static<typeof FlowEffectQuery>): FlowEffect => ({
  resetFlows: query.reset_flows === true,
});
