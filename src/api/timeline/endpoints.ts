import { Readable } from 'node:stream';
import type { FastifyRequest } from 'fastify';
import { type Static, type TProperties, Type } from 'typebox';
import { PeerIdField, ServiceIdField, SiteIdField } from '../../../events/catalogue/fields.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { pastAt } from '../../../projections/history/past.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { Position, ServiceId } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { Span } from '../../vocabulary/time/moment.ts';
import type { ApiContext, App } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn, rangeIn } from '../http/moment.ts';
import { limitOf, PagingQuery } from '../http/paging.ts';
import { strict } from '../schemas/fields.ts';
import { asCsv, search, summarise } from './events.ts';
import { observationsNow, observationsThen } from './observations.ts';
import { KINDS, readerOf } from './reader.ts';
import { differenceOf, networkOf, type Reached } from './states.ts';

const query = <P extends TProperties>(properties: P) => ({
  schema: { querystring: Type.Object(properties, strict) },
});
const When = Type.Optional(Moment);
const Range = { since: When, until: When };
const Filter = Type.Object({
  ...Range,
  kind: Type.Optional(
    Type.String({
      pattern: `^((${KINDS.join('|')})(,|$)){1,5}$`,
      description: `One or more of ${KINDS.join(', ')}, separated by commas.`,
    }),
  ),
  search: Type.Optional(
    Type.String({
      maxLength: 200,
      description: 'Words that the sentence, actor, address, host or type must contain.',
    }),
  ),
  about: Type.Optional(
    Type.Union([ServiceIdField, PeerIdField], {
      description: 'Only the events that can affect the traffic of this service or peer.',
    }),
  ),
  order: Type.Optional(Type.Enum(['asc', 'desc'])),
});

/** A time means the position that this host's log had reached by then. */
export function reachIn(
  { log, clock }: ApiContext,
  text: string | undefined,
  name: string,
  edge: keyof Span = 'last',
): Reached {
  const now = clock.now();
  if (text === undefined) return { position: log.head, time: isoTime(now) };
  const moment = momentIn(text, name, now);
  if (!('position' in moment))
    return { position: log.positionAt(moment[edge]), time: isoTime(Math.min(moment[edge], now)) };
  const position = Math.min(moment.position, log.head) as Position;
  return { position, time: isoTime(log.recordedAt(Math.max(position, 1) as Position) ?? now) };
}

/** The history for every scope, redacted to that scope's resources. */
export function timelineEndpoints(app: App, context: ApiContext): void {
  const { log, clock, views, projections, directory, identity } = context;
  const readerFor = (request: FastifyRequest) => readerOf(request.caller.scopes, directory.nameOf);

  const reach = reachIn.bind(null, context);
  function spanIn({ since = '0', until }: { since?: string; until?: string }): Span {
    const last = Date.parse(reach(until, 'until').time);
    return { first: Math.min(last, Date.parse(reach(since, 'since', 'first').time)), last };
  }
  const viewsAt = async ({ position }: Reached) =>
    position === log.head ? views : (await pastAt(projections.history, { position })).fold;

  function found(request: FastifyRequest, filter: Static<typeof Filter> & { cursor?: string }) {
    const reverse = filter.order === 'desc';
    const range = { ...rangeIn(filter, clock.now()) };
    if (filter.cursor !== undefined && reverse) range.until = (Number(filter.cursor) - 1) as Position;
    else if (filter.cursor !== undefined) range.after = Number(filter.cursor) as Position;
    const reader = readerFor(request);
    const service = reader.maySee('services') ? views.services.get(filter.about as ServiceId) : undefined;
    const ends = service ? [service.source_peer_id, ...namedExits(service)] : [];
    return search(log, reader, {
      range,
      about: filter.about === undefined ? undefined : [filter.about, ...ends],
      kinds: filter.kind?.split(','),
      words: filter.search ?? '',
      reverse,
    });
  }

  app.get('/v1/timeline/head', () => ({
    peer_id: identity.peerId,
    position: log.head,
    now: isoTime(clock.now()),
  }));

  const buckets = Type.Optional(Type.Integer({ minimum: 1, maximum: 500, description: '120 by default.' }));
  app.get('/v1/timeline', query({ ...Range, buckets }), async (request, reply) => {
    await log.indexed();
    return inSlices(
      summarise(log, readerFor(request), spanIn(request.query), request.query.buckets ?? 120),
      clientGone(reply),
    );
  });

  const cursor = Type.Optional(Type.String({ pattern: '^[0-9]{1,15}$' }));
  app.get(
    '/v1/timeline/events',
    query({ ...Filter.properties, limit: PagingQuery.limit, cursor }),
    async (request) => {
      const limit = limitOf(request.query);
      const events = [];
      for await (const rows of found(request, request.query))
        if (events.push(...rows) > limit || request.socket.destroyed) break;
      return {
        events: events.slice(0, limit),
        next_cursor: events.length > limit ? String(events[limit - 1]?.position) : null,
      };
    },
  );

  app.get(
    '/v1/timeline/export',
    { ...query(Filter.properties), exposeHeadRoute: false },
    async (request, reply) => {
      const text = Readable.from(asCsv(found(request, request.query)));
      await reply
        .type('text/csv; charset=utf-8; header=present')
        .header('cache-control', 'no-store')
        .send(text);
    },
  );

  const route = Type.Optional(
    Type.String({ maxLength: 64, description: 'Text that a network of the route must contain.' }),
  );
  app.get(
    '/v1/timeline/state',
    query({ at: When, service: Type.Optional(ServiceIdField), route, site: Type.Optional(SiteIdField) }),
    async (request) => {
      if (request.query.at !== undefined) await log.indexed();
      const reached = reach(request.query.at, 'at');
      return { ...reached, ...networkOf(context, readerFor(request), await viewsAt(reached), request.query) };
    },
  );

  app.get('/v1/timeline/difference', query({ from: Moment, to: When }), async (request, reply) => {
    await log.indexed();
    const [from, to] = [reach(request.query.from, 'from'), reach(request.query.to, 'to')];
    return differenceOf(context, readerFor(request), from, to, clientGone(reply));
  });

  app.get('/v1/timeline/observations', query({ at: When }), async (request) => {
    const { at } = request.query;
    if (at !== undefined) await log.indexed();
    const reader = readerFor(request);
    const reached = reach(at, 'at');
    const ms = Date.parse(reached.time);
    const all =
      at === undefined
        ? observationsNow(context, reader)
        : await inSlices(observationsThen(context, reader, await viewsAt(reached), { ...reached, ms }));
    const rateOf = reader.maySee('services') ? await inSlices(context.measurements.ratesAt(ms)) : () => null;
    return {
      observations: all
        .filter(({ id }) => reader.maySee(id))
        .map((one) => ({ ...one, bits_per_second: rateOf(one.id) })),
    };
  });
}
