import { Type } from 'typebox';
import type { Log } from '../../../events/log/contract.ts';
import type { Views } from '../../../projections/views.ts';
import { changeOf } from '../../commands/change-body.ts';
import { type Change, decideChanges } from '../../commands/changes.ts';
import { planning } from '../../commands/plan.ts';
import { covers } from '../../commands/scopes.ts';
import { inSlices, mapping } from '../../scheduling/slices.ts';
import type { Position, ServiceId } from '../../vocabulary/brand.ts';
import { lackingScope } from '../auth/gatekeeper.ts';
import { type ApiContext, type App, actorOf, readingCommand } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { ChangesBody, PlanBody } from '../schemas/changes.ts';
import { strict } from '../schemas/fields.ts';
import { Networks, networksIn } from './dry-run.ts';

/** A compose file has up to 8 MiB, and its routes take up to three times as much in JSON. */
const PLAN_BYTES = 24 * 1_048_576;

/** Several changes in one transaction, as `compose` plans and makes them. */
export function changeEndpoints(app: App, context: ApiContext): void {
  const { executor, log, views } = context;
  const querystring = Type.Object({ networks: Type.Optional(Networks) }, strict);
  // A plan takes no turn among the writers, so it delays no failover. A change that arrives meanwhile can outdate it, as a later one can.
  app.post(
    '/v1/plan',
    { bodyLimit: PLAN_BYTES, schema: { querystring, body: PlanBody } },
    (request, reply) => {
      const { caller, body } = request;
      if (!covers(caller.scopes, 'peers.read')) throw lackingScope(caller, 'peers.read');
      const host = {
        now: context.clock.now(),
        actor: actorOf(caller),
        localPeer: context.identity.peerId,
        networks: context.networks(),
      };
      return inSlices(planning(views, body, host, networksIn(request, context)), clientGone(reply));
    },
  );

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
