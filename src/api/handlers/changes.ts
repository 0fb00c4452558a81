import type { Static } from 'typebox';
import type { Log } from '../../../events/log/contract.ts';
import type { Views } from '../../../projections/views.ts';
import { type Change, decideChanges } from '../../commands/changes.ts';
import type { RouteName } from '../../commands/routes.ts';
import { inSlices, mapping } from '../../scheduling/slices.ts';
import type { PeerId, Position, ServiceId } from '../../vocabulary/brand.ts';
import { type ApiContext, type App, readingCommand } from '../context.ts';
import { type Change as ChangeSchema, ChangesBody } from '../schemas/changes.ts';

/** `POST /v1/changes`: several changes in one transaction, as `compose apply` makes them. */
export function changeEndpoints(app: App, { executor, log, views }: ApiContext): void {
  app.post('/v1/changes', { schema: { body: ChangesBody } }, async (request, reply) => {
    const command = await inSlices(readingCommand(request));
    const { events } = await executor.executeInSlices(command, function* (now, at) {
      const named = (change: Change): Change =>
        'number' in change && at.fence !== undefined ? asListed(log, now, at.fence, change) : change;
      const changes = yield* mapping(request.body.changes, (one) => named(changeOf(one)));
      return yield* decideChanges(now, changes, at, request.body.keep_services);
    });
    // From the events, so that a request that is sent again gets the same answer.
    const services = events.flatMap((event) =>
      event.type === 'service.created' ? [{ id: event.entity as ServiceId, name: event.data.name }] : [],
    );
    const connections = new Set(
      request.body.changes.flatMap((one) => ('connects_sites' in one && one.connects_sites ? one.name : [])),
    );
    const connected =
      connections.size === 0 ? [] : views.services.list().filter(({ name }) => connections.has(name));
    return reply.send({
      count: events.length,
      services: [...services, ...connected.map(({ id, name }) => ({ id, name }))],
    });
  });
}

/**
 * The holder of the cluster lock lists the routes after taking it. Its numbers are therefore today's, and not ambiguous, unless a
 * rival route has arrived since.
 */
function asListed(
  log: Log,
  views: Views,
  fence: number,
  change: Extract<Change, { number: unknown }>,
): Change {
  const keys =
    typeof change.number === 'number' ? views.routes.meaningsOf(change.service, change.number) : [];
  const [holder, rival] = keys;
  if (holder === undefined || rival === undefined) return change;
  const [leases = []] = log.pages({ types: ['cluster.lock_acquired'] }, { reverse: true });
  const taken = leases.findLast((one) => one.type === 'cluster.lock_acquired' && one.data.fence === fence);
  const wasKnown = (entity: string) =>
    log.read({ entity, until: taken?.position ?? (0 as Position), limit: 1 }).length > 0;
  return keys.every(wasKnown) ? { ...change, number: holder } : change;
}

/** The schema has checked the shape of the ids. */
function changeOf(body: Static<typeof ChangeSchema>): Change {
  switch (body.kind) {
    case 'create_site':
      return { kind: body.kind, settings: body };
    case 'update_site':
      return { kind: body.kind, id: body.id, settings: body };
    case 'connect_sites':
      return { kind: body.kind, settings: body };
    case 'add_access_rule':
      return { kind: body.kind, settings: body };
    case 'delete_access_rule':
    case 'delete_site':
      return body;
    case 'update_peer': {
      const { kind, id, ...settings } = body;
      return { kind, id: id as PeerId, settings };
    }
    case 'create_service': {
      const { kind, routes = [], connects_sites = false, ...settings } = body;
      return { kind, settings, routes, connects_sites };
    }
    case 'update_service': {
      const { kind, id, ...settings } = body;
      return { kind, id: id as ServiceId, settings };
    }
    case 'delete_service':
      return { kind: body.kind, id: body.id as ServiceId };
    case 'add_routes':
      return { kind: body.kind, service: body.service_id as ServiceId, routes: body.routes };
    case 'update_route': {
      const { kind, service_id, id, ...settings } = body;
      return { kind, service: service_id as ServiceId, number: id as RouteName, settings };
    }
    case 'delete_route':
      return { kind: body.kind, service: body.service_id as ServiceId, number: body.id as RouteName };
  }
}
