/** This host's measurements of traffic. Clients' addresses are personal data, and need the scope that reads the history. */
import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { otherBranch } from '../../../projections/sites/table.ts';
import { covers } from '../../commands/scopes.ts';
import type { Period } from '../../measurements/contract.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { PeerId, Position } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { zoneNamed } from '../../vocabulary/time/zone.ts';
import { lackingScope } from '../auth/gatekeeper.ts';
import type { ApiContext, App } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn } from '../http/moment.ts';
import { limitOf, PagingQuery } from '../http/paging.ts';
import { strict } from '../schemas/fields.ts';
import { USAGE_GROUPS } from '../schemas/measurements.ts';
import { usageOfRoutes } from './route-usage.ts';

const HOUR_MS = 3_600_000;
const Range = { since: Type.Optional(Moment), until: Type.Optional(Moment) };
const limit = (description: string) => Type.Optional(Type.With(PagingQuery.limit, { description }));

const UsageQuery = Type.Object(
  {
    by: Type.Optional(
      Type.Enum(USAGE_GROUPS, {
        description: '`service` by default. `client` needs the scope `history.read`.',
      }),
    ),
    ...Range,
    service: Type.Optional(ServiceIdField),
    peer: Type.Optional(PeerIdField),
    limit: limit('The maximum number of rows, except when grouping by day. The default is 100.'),
    exact: Type.Optional(
      Type.Boolean({
        description:
          'Do not widen a period of the last hour to whole minutes. It then names only the 10 largest clients of every 2 s.',
      }),
    ),
    zone: Type.Optional(
      Type.String({ maxLength: 64, description: 'The IANA time zone of the days; UTC by default.' }),
    ),
  },
  strict,
);
const SpeedQuery = Type.Object({ service: ServiceIdField, since: Moment, until: Moment }, strict);
const RoutesQuery = Type.Object(
  {
    service: Type.Optional(ServiceIdField),
    routes: Type.Optional(
      Type.String({
        pattern: '^[0-9]{1,16}(,[0-9]{1,16}){0,499}$',
        description: 'Numbers of routes, separated by commas.',
      }),
    ),
  },
  strict,
);
const ClientsQuery = Type.Object(
  { limit: limit('The maximum number of clients. The default is 100.') },
  strict,
);
const SamplesQuery = Type.Object(
  {
    id: Type.Optional(
      Type.Union([ServiceIdField, PeerIdField], {
        description: 'Leave it out for all traffic of this host.',
      }),
    ),
    ...Range,
  },
  strict,
);

const invalid = (parameter: string, message: string): ArcticError =>
  new ArcticError('INVALID_REQUEST', `${parameter} ${message}.`, [
    { pointer: `querystring/${parameter}`, message },
  ]);

function zoneIn(name = 'UTC'): string {
  const zone = zoneNamed(name);
  if (zone === undefined)
    throw invalid('zone', `must be an IANA time zone such as Europe/Berlin, not '${name}'`);
  return zone;
}

const seesClients = ({ caller }: FastifyRequest): boolean => covers(caller.scopes, 'history.read');

export function measurementEndpoints(app: App, context: ApiContext): void {
  const { measurements, log, clock, identity } = context;
  const { nameOf } = context.directory;

  /** A position means the time of its event. Without `since` the period has the length `ms`. */
  function periodIn(query: { since?: string; until?: string }, ms: number): Period {
    const now = clock.now();
    function timeIn(name: 'since' | 'until', edge: 'first' | 'last'): number | undefined {
      const text = query[name];
      const moment = text === undefined ? undefined : momentIn(text, name, now);
      if (moment === undefined || 'first' in moment) return moment?.[edge];
      return log.recordedAt(Math.max(1, Math.min(moment.position, log.head)) as Position) ?? now;
    }
    const last = timeIn('until', 'last') ?? now;
    return { since: timeIn('since', 'first') ?? Math.max(0, Math.min(last, now) - ms), until: last + 1 };
  }

  function ordered(period: Period): Period {
    if (period.since >= period.until)
      throw invalid('since', 'must not be later than until, which is now by default');
    return period;
  }

  app.get('/v1/usage', { schema: { querystring: UsageQuery } }, async (request, reply) => {
    const { by = 'service', service, peer, zone } = request.query;
    if (by === 'client' && !seesClients(request)) throw lackingScope(request.caller, 'history.read');
    if (by === 'uplink' && (service ?? peer) !== undefined)
      throw invalid(
        'by',
        'cannot be uplink for one service or peer, because an uplink counts all of them together',
      );
    const work = measurements.usage({
      ...ordered(periodIn(request.query, 30 * 24 * HOUR_MS)),
      by,
      exact: request.query.exact,
      serviceId: service,
      peerId: peer,
      limit: limitOf(request.query),
      zone: zoneIn(zone),
      nameOf,
    });
    return { peer_id: identity.peerId, ...(await inSlices(work, clientGone(reply))) };
  });

  app.get('/v1/usage/routes', { schema: { querystring: RoutesQuery } }, async ({ query }, reply) => ({
    routes: await inSlices(
      usageOfRoutes(context, query.service, query.routes?.split(',').map(Number)),
      clientGone(reply),
    ),
  }));

  app.get('/v1/usage/access-rules', async () => ({
    rules: (await measurements.accessUses()).map(({ last, ...use }) => ({
      ...use,
      last_used_at: isoTime(last),
    })),
  }));

  app.get('/v1/measurements', { schema: { querystring: SpeedQuery } }, (request, reply) => {
    const work = measurements.speed({
      ...ordered(periodIn(request.query, 0)),
      serviceId: request.query.service,
      namesClients: seesClients(request),
      nameOf,
    });
    return inSlices(work, clientGone(reply));
  });

  app.get('/v1/traffic/clients', { schema: { querystring: ClientsQuery } }, (request) =>
    measurements.clientsNow(limitOf(request.query), seesClients(request)),
  );

  app.get('/v1/traffic/samples', { schema: { querystring: SamplesQuery } }, (request, reply) =>
    inSlices(
      measurements.series(
        request.query.id,
        periodIn(request.query, 3 * HOUR_MS),
        otherBranch(
          context.views,
          identity.peerId,
          context.views.peers.get(request.query.id as PeerId)?.site_id,
        ),
      ),
      clientGone(reply),
    ),
  );
}
