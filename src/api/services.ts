import { Type } from 'typebox';
import type { ServiceId } from '../../events/brand.ts';
import { PeerIdField } from '../../events/catalogue/fields.ts';
import type { FlowEffect } from '../commands/flows.ts';
import {
  decideCreateService,
  decideDeleteService,
  decideUpdateService,
  requireService,
} from '../commands/services.ts';
import { type ApiContext, type App, commandOf, etag } from './context.ts';
import { PagingQuery, pageOf } from './paging.ts';
import { serviceResource } from './resources.ts';
import { CreateServiceBody, FlowEffectQuery, ServiceParams, UpdateServiceBody } from './schemas/services.ts';

const ListQuery = Type.Object(
  {
    ...PagingQuery,
    source_peer_id: Type.Optional(PeerIdField),
    target_peer_id: Type.Optional(PeerIdField),
    requires_interface: Type.Optional(Type.Boolean()),
  },
  { additionalProperties: false },
);

export function serviceEndpoints(app: App, context: ApiContext): void {
  const { views, executor } = context;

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
    const tunnels = context.tunnels.stats().peers;
    return { services: items.map((service) => serviceResource(context, service, tunnels)), next_cursor };
  });

  app.post('/v1/services', { schema: { body: CreateServiceBody } }, (request, reply) => {
    const { events, result } = executor.execute(commandOf(request), (now, at) =>
      decideCreateService(now, request.body, at),
    );
    const service = requireService(views, result ?? (events[0]?.entity as ServiceId));
    return reply
      .code(201)
      .headers({ etag: etag(service.version), location: `/v1/services/${service.id}` })
      .send(serviceResource(context, service));
  });

  app.get('/v1/services/:id', { schema: { params: ServiceParams } }, (request, reply) => {
    const service = requireService(views, request.params.id as ServiceId);
    return reply.header('etag', etag(service.version)).send(serviceResource(context, service));
  });

  app.put(
    '/v1/services/:id',
    {
      schema: { params: ServiceParams, querystring: FlowEffectQuery, body: UpdateServiceBody },
    },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      executor.execute(commandOf(request, id), (now, at) =>
        decideUpdateService(now, id, request.body, at, effectOf(request.query)),
      );
      const service = requireService(views, id);
      return reply.header('etag', etag(service.version)).send(serviceResource(context, service));
    },
  );

  app.delete(
    '/v1/services/:id',
    { schema: { params: ServiceParams, querystring: FlowEffectQuery } },
    (request, reply) => {
      const id = request.params.id as ServiceId;
      executor.execute(commandOf(request, id), (now, at) =>
        decideDeleteService(now, id, at, effectOf(request.query)),
      );
      return reply.code(204).send();
    },
  );
}

/** How the query says it. */
export const effectOf = (query: Type.Static<typeof FlowEffectQuery>): FlowEffect => ({
  resetFlows: query.reset_flows === true,
});
