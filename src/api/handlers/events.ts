import { Type } from 'typebox';
import { EventIdField } from '../../../events/catalogue/fields.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { isId } from '../../../events/text/describe.ts';
import { tellLate } from '../../../events/time/late-changes.ts';
import { endOf, lateIn, startOf } from '../../../events/time/two-times.ts';
import { expectTypes } from '../../../events/wanted-types.ts';
import { lossesOf } from '../../../projections/history/losses.ts';
import { fits } from '../../audit/selection.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { EventId, PeerId, Position } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import type { App, Caller, LogContext } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Effective, effectiveRangeIn, Moment, momentsIn, rangeIn } from '../http/moment.ts';
import { wantsEventStream } from '../http/negotiation.ts';
import { limitOf, PagingQuery } from '../http/paging.ts';
import { readEvents, type Selection } from './event-pages.ts';
import type { EventRows } from './event-rows.ts';
import type { EventStreams } from './event-stream.ts';

const ListQuery = Type.Object(
  {
    limit: PagingQuery.limit,
    cursor: Type.Optional(Type.String({ pattern: '^[0-9]{1,15}$' })),
    after: Type.Optional(
      Type.Integer({ minimum: 0, description: 'Return only events after this log position.' }),
    ),
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    effective: Type.Optional(Effective),
    type: Type.Optional(
      Type.String({ maxLength: 2_000, description: 'One or more values, separated by commas.' }),
    ),
    actor: Type.Optional(Type.String({ maxLength: 100, description: 'Name or id of a credential or peer.' })),
    origin: Type.Optional(Type.String({ maxLength: 100, description: 'Name or id of a peer.' })),
    entity: Type.Optional(Type.String({ maxLength: 200, description: 'Name or id.' })),
    related: Type.Optional(
      Type.Boolean({
        description:
          'If true and `entity` is a service, also return the events of its routes and the outages of its peers.',
      }),
    ),
    named: Type.Optional(
      Type.Boolean({
        description:
          'If false, server-sent events have no name, so `EventSource.onmessage` receives all of them.',
      }),
    ),
    order: Type.Optional(Type.Union([Type.Literal('asc'), Type.Literal('desc')])),
  },
  { additionalProperties: false },
);
const EventParams = Type.Object({ id: EventIdField }, { additionalProperties: false });

export function eventEndpoints(app: App, context: LogContext, rows: EventRows, streams?: EventStreams): void {
  const { log, views, clock } = context;
  /** A stream outlives the request that was let in, so who reads it is looked at again and again. */
  const mayGoOn = ({ clientId, expiresAt }: Caller): boolean =>
    (expiresAt === null || clock.now() < expiresAt) &&
    (clientId === null || views.credentials.get(clientId)?.revoked === false);

  app.get('/v1/events', { schema: { querystring: ListQuery } }, async (request, reply) => {
    const { query } = request;
    const filter = await filterOf(query, context);
    if (streams && request.method === 'GET' && wantsEventStream(request.headers.accept)) {
      const resumed = request.headers['last-event-id'];
      return streams.serve(reply, filter, resumeFrom(resumed, filter.after), {
        mayGoOn: () => mayGoOn(request.caller),
        named: query.named !== false,
      });
    }
    const limit = limitOf(query);
    const descending = query.order === 'desc';
    const cursor = query.cursor === undefined ? undefined : (Number(query.cursor) as Position);
    const bounded: Selection = descending
      ? withUpperBound(filter, cursor)
      : { ...filter, after: cursor ?? afterOf(filter.after) };
    const gone = clientGone(reply);
    // One more than asked tells whether there is a next page.
    const found = await inSlices(
      readEvents(log, { ...bounded, limit: limit + 1 }, { reverse: descending }),
      gone,
    );
    const events = found.slice(0, limit);
    const last = events.at(-1);
    const late = cursor === undefined ? await inSlices(lateFor(query, filter, context), gone) : undefined;
    return {
      events: await inSlices(rows.listed(events), gone),
      next_cursor: found.length > limit && last !== undefined ? String(last.position) : null,
      ...(late && { late }),
    };
  });

  app.get('/v1/events/:id', { schema: { params: EventParams } }, (request) => {
    const event = log.get(request.params.id as EventId);
    if (event === undefined) {
      throw new ArcticError('NOT_FOUND', `there is no event ${request.params.id} in the log of this peer.`);
    }
    return rows.full(event);
  });
}

/** Newest first, the cursor is the last position of the page before: everything below it. */
function withUpperBound(filter: Selection, cursor: Position | undefined): Selection {
  if (cursor === undefined) return filter;
  const below = Math.max(0, cursor - 1);
  return { ...filter, until: Math.min(below, filter.until ?? below) as Position };
}

const afterOf = (after: number | undefined): Position => (after ?? 0) as Position;

/** The newer of what the browser says it has (`Last-Event-ID`) and what the request says. */
function resumeFrom(lastEventId: string | string[] | undefined, after: number | undefined): Position {
  if (lastEventId === undefined) return afterOf(after);
  if (typeof lastEventId !== 'string' || !/^\d{1,15}$/.test(lastEventId)) {
    throw new ArcticError('INVALID_REQUEST', 'the header Last-Event-ID must be the position of an event.', [
      { pointer: 'headers/last-event-id', message: 'must be a position' },
    ]);
  }
  return Math.max(Number(lastEventId), after ?? 0) as Position;
}

async function filterOf(
  query: Type.Static<typeof ListQuery>,
  { log, clock, directory }: LogContext,
): Promise<Selection> {
  const types = query.type?.split(',');
  if (types !== undefined) expectTypes(types, log);
  const entity = query.entity === undefined ? undefined : await directory.idOf(query.entity, 'entity');
  const related = query.related === true && entity?.startsWith('svc_');
  if (related || (query.since ?? query.until) !== undefined) await log.indexed();
  const range = query.effective ? effectiveRangeIn(query, log, clock.now()) : rangeIn(query, clock.now());
  return {
    ...range,
    ...(query.after === undefined ? {} : { after: Math.max(query.after, range.after ?? 0) as Position }),
    ...(types === undefined ? {} : { types }),
    ...(query.actor === undefined ? {} : { actor: await directory.idOf(query.actor, 'actor') }),
    ...(query.origin === undefined ? {} : { origin: await originOf(query.origin, directory) }),
    ...(entity === undefined ? {} : { entity }),
    ...(related ? { related } : {}),
  };
}

/** The changes that the filter would treat otherwise by their other time. */
function* lateFor(
  query: Type.Static<typeof ListQuery>,
  filter: Selection,
  { log, clock, directory }: LogContext,
) {
  const { since, until } = momentsIn(query, clock.now());
  const { types, actor = null, origin, entity, related } = filter;
  const runs = lateIn(log, startOf(since), endOf(until)).filter(
    (run) => run.origin === (origin ?? run.origin),
  );
  const losses = related && entity && runs.length > 0 ? yield* lossesOf(log, entity) : [];
  const isRelated = ({ id, data }: AnyEvent): boolean =>
    ('service_id' in data && data.service_id === entity) || losses.some((loss) => loss.id === id);
  return yield* tellLate(
    log,
    runs,
    directory.nameOf,
    (event) =>
      fits(event, { types: types ?? null, actor }) &&
      (entity === undefined || event.entity === entity || (related === true && isRelated(event))),
  );
}

async function originOf(given: string, directory: LogContext['directory']): Promise<PeerId> {
  const id = await directory.idOf(given, 'origin');
  if (isId(id) && id.startsWith('peer_')) return id as PeerId;
  throw new ArcticError('INVALID_REQUEST', `origin must be the name or id of a peer, not '${given}'.`, [
    { pointer: 'querystring/origin', message: 'names no peer' },
  ]);
}
