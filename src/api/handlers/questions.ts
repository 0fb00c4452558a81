import { isIP } from 'node:net';
import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { PeerIdField, ServiceIdField } from '../../../events/catalogue/fields.ts';
import { createRecentChanges } from '../../../projections/history/activity.ts';
import { pointOf } from '../../../projections/history/episodes.ts';
import { hubPeriods } from '../../../projections/history/hub-periods.ts';
import { outlineOf } from '../../../projections/history/outline.ts';
import type { Contested } from '../../../projections/history/remarks.ts';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { covers } from '../../commands/scopes.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { countedLapse } from '../../vocabulary/time/period.ts';
import type { ApiContext, App, LogContext } from '../context.ts';
import { networkIn, TrafficQuery, trafficIn } from '../http/addresses.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn, recentIn } from '../http/moment.ts';
import type { ClusterQuestion } from '../past/cluster.ts';
import { createRecovery } from '../past/lost-times.ts';
import { strict } from '../schemas/fields.ts';

const text = (description: string) => Type.String({ minLength: 1, maxLength: 200, description });
const scopeOf = (description: string) => Type.Optional(Type.Enum(['cluster', 'host'], { description }));
const DEFAULT_EVENTS = 200;
const DAY_MS = 86_400_000;

const NamesQuery = Type.Object(
  {
    name: text('The name or ID to look up. For a route, use the form SERVICE/NUMBER.'),
    as: Type.Optional(Type.Union([Type.Literal('entity'), Type.Literal('actor'), Type.Literal('origin')])),
  },
  strict,
);
const HistoryQuery = Type.Object(
  {
    of: text(
      'The name or ID of a service, peer or credential. You can also give a network, an IP address, or a route as SERVICE/NUMBER.',
    ),
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    limit: Type.Optional(
      Type.Integer({
        minimum: 1,
        maximum: 10_000,
        description: `The number of most recent events to return. The default is ${DEFAULT_EVENTS}.`,
      }),
    ),
    scope: scopeOf(
      '`cluster` adds the records of the entries and exits, from the copies that this host holds. The default is `host`.',
    ),
  },
  strict,
);
const ProblemsQuery = Type.Object({ at: Moment, since: Type.Optional(Moment) }, strict);
const HubsQuery = Type.Object(
  {
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    service_id: Type.Optional(ServiceIdField),
    ...Type.Partial(TrafficQuery).properties,
  },
  strict,
);
const Network = Type.Optional(text('Only the routes and traffic of this network or IP address.'));
const OutlineQuery = Type.Object(
  {
    since: Type.Optional(Moment),
    until: Type.Optional(Moment),
    limit: Type.Optional(
      Type.Integer({
        minimum: 0,
        maximum: 10_000,
        description: `The number of most recent changes to return. The default is ${DEFAULT_EVENTS}.`,
      }),
    ),
    service: Type.Optional(text('Only the changes of the service with this name or ID.')),
    site: Type.Optional(
      text('Only the changes of the site or peer with this name or ID, and of its services.'),
    ),
    network: Network,
    actor: Type.Optional(
      text('Only the changes that this credential has made, or that were made on this peer.'),
    ),
  },
  strict,
);
const ClusterQuery = Type.Object(
  {
    ...OutlineQuery.properties,
    scope: scopeOf(
      "`host` reads only this host's log, as a limited member always does. The default is `cluster`.",
    ),
    problems: Type.Optional(
      Type.Enum(['host', 'all'], {
        description: 'Adds `members`, with the problems that this host or each member has recorded.',
      }),
    ),
  },
  strict,
);
const FlowQuery = Type.Object(
  { ...TrafficQuery.properties, since: Type.Optional(Moment), until: Type.Optional(Moment) },
  strict,
);
const RecordQuery = Type.Object(
  {
    since: Moment,
    until: Moment,
    network: Network,
    peer_id: Type.Optional({
      ...PeerIdField,
      description: "Reads this host's copy of that member's record.",
    }),
  },
  strict,
);
const ReportQuery = Type.Object({ since: Type.Optional(Moment), until: Type.Optional(Moment) }, strict);
const ActivityQuery = Type.Object({ since: Type.Optional(Moment) }, strict);

/** The questions of an incident or an audit, each answered in one request. Without an `agent`, the present is the end of the log. */
export function questionEndpoints(app: App, context: LogContext, agent?: ApiContext): void {
  const { log, views, directory, clock, projections } = context;
  const { nameOf } = directory;
  const contested: Contested = (event) => projections.contestedFields(event);
  const moment = (given: string | undefined, parameter: string) =>
    given === undefined ? undefined : momentIn(given, parameter, clock.now());
  /** No part of it lies in the future. */
  function pastMoment(given: string, parameter: string) {
    const now = clock.now();
    const one = momentIn(given, parameter, now);
    return 'position' in one ? one : { first: Math.min(one.first, now), last: Math.min(one.last, now) };
  }

  app.get('/v1/names', { schema: { querystring: NamesQuery } }, ({ query }) =>
    directory.find(query.name, query.as),
  );

  const recentChanges = createRecentChanges(log, nameOf, contested);
  app.get('/v1/activity', { schema: { querystring: ActivityQuery } }, async ({ query }, reply) => {
    const { since, range } = recentIn(query.since, log, clock.now());
    const untilNow = { ...range, until: log.head };
    return {
      since,
      ...(await inSlices(recentChanges(untilNow), clientGone(reply))),
      ...(await inSlices(recentRepairs(log, untilNow, context.clock.now()), clientGone(reply))),
    };
  });

  app.get('/v1/problems', { schema: { querystring: ProblemsQuery } }, ({ query }, reply) => {
    const until = pastMoment(query.at, 'at');
    const since = query.since === undefined ? until : pastMoment(query.since, 'since');
    return context.askPast('problems', { since, until }, clientGone(reply));
  });

  app.get('/v1/hubs', { schema: { querystring: HubsQuery } }, async ({ query, caller }, reply) => {
    await log.indexed();
    const { address, service_id } = query;
    // A limited member learns only about its own traffic.
    const site = caller?.site?.id;
    const may = (scope: 'history.read' | 'peers.read') => agent === undefined || covers(caller.scopes, scope);
    const seesPeers = site !== undefined || may('history.read') || may('peers.read');
    const shownName: typeof nameOf = (id) => (seesPeers || !id.startsWith('peer_') ? nameOf(id) : undefined);
    const answer = await hubPeriods(
      { log, history: { ...projections.history, signal: clientGone(reply) }, views, nameOf: shownName },
      {
        since: query.since === undefined ? undefined : pastMoment(query.since, 'since'),
        until: pastMoment(query.until ?? 'now', 'until'),
        wants: ({ id, source_peer_id }) =>
          (service_id ?? id) === id && (site ?? source_peer_id) === source_peer_id,
        traffic: address === undefined ? undefined : trafficIn({ ...query, address }),
        local: { id: log.origin, networks: agent?.networks() ?? [] },
      },
    );
    if (may('history.read')) return answer;
    // The sample of a count may be a flow of another site.
    const periods = answer.periods.map(({ exit_id, period }) => {
      const { counted, on_failure } = period;
      const bare = counted && countedLapse({ ...counted, sample: null, suspect: null }, on_failure);
      return { exit_id, period: { ...period, ...(seesPeers ? {} : { detail: null }), ...bare } };
    });
    return { ...answer, periods };
  });

  app.get('/v1/history', { schema: { querystring: HistoryQuery } }, ({ query }, reply) => {
    const range = { since: moment(query.since, 'since'), until: moment(query.until, 'until') };
    const network = isIP(query.of.split('/')[0] ?? '') === 0 ? null : networkIn(query.of, 'of');
    const question = { ...query, ...range, network, limit: query.limit ?? DEFAULT_EVENTS };
    return context.askPast('resource', question, clientGone(reply));
  });

  const networkOf = ({ network }: { readonly network?: string }) =>
    network === undefined ? undefined : networkIn(network, 'network');

  const outlineQuestion = <Query extends Type.Static<typeof OutlineQuery>>(query: Query) => ({
    ...query,
    since: query.since === undefined ? undefined : pastMoment(query.since, 'since'),
    until: pastMoment(query.until ?? 'now', 'until'),
    limit: query.limit ?? DEFAULT_EVENTS,
    network: networkOf(query),
  });

  const recover = agent && createRecovery(agent);
  async function withRecovered<Question extends Pick<ClusterQuestion, 'since' | 'until'>>(
    request: FastifyRequest,
    question: Question,
  ) {
    // Without `since` the range is a day long, and the start of an outage may lie before the range.
    const { ms } = pointOf(log, question.since ?? question.until, 'first');
    return { ...question, recovered: await recover?.(request, ms - 2 * DAY_MS) };
  }

  app.get('/v1/history/cluster', { schema: { querystring: ClusterQuery } }, async (request, reply) =>
    context.askPast(
      'cluster',
      await withRecovered(request, outlineQuestion(request.query)),
      clientGone(reply),
    ),
  );

  // `status` asks for the last changes, and must not wait behind a long question.
  app.get('/v1/history/outline', { schema: { querystring: OutlineQuery } }, async ({ query }, reply) => {
    await log.indexed();
    return outlineOf({ log, views, directory, contested, signal: clientGone(reply) }, outlineQuestion(query));
  });

  app.get('/v1/history/flow', { schema: { querystring: FlowQuery } }, async (request, reply) => {
    const { query } = request;
    const question = {
      traffic: trafficIn(query),
      since: query.since === undefined ? undefined : pastMoment(query.since, 'since'),
      until: pastMoment(query.until ?? 'now', 'until'),
      masqueraded: agent?.masquerades?.().map(({ cidr }) => cidr) ?? [],
    };
    return context.askPast('flow', await withRecovered(request, question), clientGone(reply));
  });

  app.get('/v1/history/report', { schema: { querystring: ReportQuery } }, async ({ query }, reply) => {
    const timeOf = (parameter: 'since' | 'until', end: 'first' | 'last') => {
      const given = query[parameter];
      return given === undefined ? null : isoTime(pointOf(log, pastMoment(given, parameter), end).ms);
    };
    const period = { since: timeOf('since', 'first'), until: timeOf('until', 'last') };
    const { html } = await context.askPast('report', period, clientGone(reply));
    return reply
      .header('content-type', 'text/html; charset=utf-8')
      .header('content-disposition', 'attachment; filename="arctic-report.html"')
      .send(html);
  });

  app.get('/v1/history/record', { schema: { querystring: RecordQuery } }, ({ query }, reply) => {
    const range = { since: pastMoment(query.since, 'since'), until: pastMoment(query.until, 'until') };
    return context.askPast(
      'record',
      { ...range, network: networkOf(query), peer_id: query.peer_id },
      clientGone(reply),
    );
  });
}
