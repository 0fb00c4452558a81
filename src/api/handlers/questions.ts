import { isIP } from 'node:net';
import { Type } from 'typebox';
import { ServiceIdField } from '../../../events/catalogue/fields.ts';
import { ProtocolField } from '../../../events/catalogue/route.ts';
import { upTo } from '../../../events/time/two-times.ts';
import { type AccessLookup, lookUpAccess } from '../../../projections/access/lookup.ts';
import type { SparedPart } from '../../../projections/desired/local-networks.ts';
import { createRecentChanges } from '../../../projections/history/activity.ts';
import { historyPeriods, namedPeriod } from '../../../projections/history/history-periods.ts';
import { networksAt } from '../../../projections/history/host-networks.ts';
import { hubPeriods } from '../../../projections/history/hub-periods.ts';
import { lifeOf } from '../../../projections/history/life.ts';
import { outlineOf } from '../../../projections/history/outline.ts';
import { pastAt } from '../../../projections/history/past.ts';
import { instant, periodsOf, verdictsAt } from '../../../projections/history/periods.ts';
import { problemsIn } from '../../../projections/history/problems.ts';
import { recordOf } from '../../../projections/history/record.ts';
import type { Contested } from '../../../projections/history/remarks.ts';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { routingAt, routingOf } from '../../../projections/history/routing.ts';
import type { Question } from '../../../projections/lookup.ts';
import { type Lookup, lookUpRoute, serviceFor } from '../../../projections/lookup.ts';
import { NOT_YET, takenLocally, UNROUTED, withoutLocal } from '../../../projections/verdict/verdict.ts';
import type { Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import { covers } from '../../commands/scopes.ts';
import { inSlices, type Work } from '../../scheduling/slices.ts';
import type { Cidr, PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { checkNetwork, familyOf } from '../../vocabulary/net/cidr.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { denialText } from '../../vocabulary/text/access-text.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import { momentText } from '../../vocabulary/time/moment.ts';
import { countedLapse, gravest, localLapse, type Period } from '../../vocabulary/time/period.ts';
import type { ApiContext, App, LogContext } from '../context.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn, recentIn } from '../http/moment.ts';
import { serviceResource } from '../resources.ts';
import { strict } from '../schemas/fields.ts';
import { servicesNow } from '../verdicts.ts';
import { chainOf } from './chain.ts';

const text = (description: string) => Type.String({ minLength: 1, maxLength: 200, description });
const DEFAULT_EVENTS = 200;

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
  },
  strict,
);
const WhichQuery = Type.Object(
  {
    address: text('Destination IP address.'),
    from: Type.Optional(text('Source IP address.')),
    protocol: Type.Optional(ProtocolField),
    port: Type.Optional(
      Type.Integer({
        minimum: 1,
        maximum: 65_535,
        description: 'Destination port. The protocol defaults to TCP.',
      }),
    ),
    at: Type.Optional(Moment),
    via: Type.Optional(
      text(
        'Look up traffic that arrives from the peer with this ID. The response then includes the field ' +
          '`onward`, which says whether this host forwards that traffic to another site.',
      ),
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
    ...Type.Partial(Type.Pick(WhichQuery, ['address', 'from', 'protocol', 'port'])).properties,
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
const RecordQuery = Type.Object({ since: Moment, until: Moment, network: Network }, strict);
const ActivityQuery = Type.Object({ since: Type.Optional(Moment) }, strict);

/** The questions of an incident or an audit, each answered in one request. Without an `agent`, the present is the end of the log. */
export function questionEndpoints(app: App, context: LogContext, agent?: ApiContext): void {
  const { log, views, directory, clock, projections } = context;
  const { nameOf } = directory;
  const host = () => nameOf(log.origin) ?? log.origin;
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

  app.get('/v1/problems', { schema: { querystring: ProblemsQuery } }, async ({ query }, reply) => {
    await log.indexed();
    const until = pastMoment(query.at, 'at');
    const range = { since: query.since === undefined ? until : pastMoment(query.since, 'since'), until };
    const ids = new Map(views.services.list().map(({ id, name }) => [name, id]));
    const problems = problemsIn(log, nameOf, range, (name) => ids.get(name));
    return { host: host(), ...(await inSlices(problems, clientGone(reply))) };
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

  app.get('/v1/history', { schema: { querystring: HistoryQuery } }, async ({ query }, reply) => {
    await log.indexed();
    const range = { since: moment(query.since, 'since'), until: moment(query.until, 'until') };
    const network = isIP(query.of.split('/')[0] ?? '') === 0 ? null : networkIn(query.of, 'of');
    const found = network === null ? await directory.find(query.of) : { matches: [], suggestion: null };
    const question = { of: network ?? found.matches, ...range, limit: query.limit ?? DEFAULT_EVENTS };
    const { leading, ...life } = await inSlices(lifeOf(log, nameOf, question), clientGone(reply));
    const services = [...leading, ...found.matches.flatMap(({ kind, id }) => (kind === 'service' ? id : []))];
    const routes = network ? { access: life.access, cidr: network } : undefined;
    const periods = await inSlices(
      historyPeriods(log, nameOf, { ...question, services }, routes),
      clientGone(reply),
    );
    return {
      ...found,
      host: host(),
      network,
      ...life,
      ...periods,
      exits: periods.exits.filter(({ peer_id }) => isMember(views.peers.get(peer_id as PeerId))),
    };
  });

  const networkOf = ({ network }: { readonly network?: string }) =>
    network === undefined ? undefined : networkIn(network, 'network');

  app.get('/v1/history/outline', { schema: { querystring: OutlineQuery } }, async ({ query }, reply) => {
    await log.indexed();
    return outlineOf(
      { log, views, directory, contested, signal: clientGone(reply) },
      {
        ...query,
        since: query.since === undefined ? undefined : pastMoment(query.since, 'since'),
        until: pastMoment(query.until ?? 'now', 'until'),
        limit: query.limit ?? DEFAULT_EVENTS,
        network: networkOf(query),
      },
    );
  });

  app.get('/v1/history/record', { schema: { querystring: RecordQuery } }, async ({ query }, reply) => {
    await log.indexed();
    return recordOf(
      { log, history: { ...projections.history, signal: clientGone(reply) }, views, nameOf },
      {
        since: pastMoment(query.since, 'since'),
        until: pastMoment(query.until, 'until'),
        network: networkOf(query),
        networks: agent?.networks() ?? [],
      },
    );
  });

  app.get('/v1/which', { schema: { querystring: WhichQuery } }, async ({ query }, reply) => {
    const traffic = trafficIn(query);
    const { destination: _destination, source: _source, ...chosen } = traffic;
    const at = moment(query.at, 'at') ?? (agent ? undefined : { position: log.head });
    const until = at && momentText(at, 'last');
    const source = { log, history: { ...projections.history, signal: clientGone(reply) }, nameOf };
    const work = <T>(steps: Work<T>) => inSlices(steps, source.history.signal);
    if (at !== undefined) await log.indexed();
    const networks = agent?.networks() ?? networksAt(log) ?? [];
    const networksThen = (at && networksAt(log, at)) ?? networks;
    const accessIn = (state: Views, { winner }: Lookup) =>
      winner && lookUpAccess(state, (query.via ?? log.origin) as PeerId, traffic);
    const { found: foundThen, ...then } = at
      ? await routingAt(
          source,
          at,
          (state) => work(lookUpRoute(state, log.origin, traffic, networksThen)),
          accessIn,
        )
      : { past: null, late: null, found: undefined };
    const serviceIn = async (state: Views, own: typeof networks, known?: Lookup) =>
      (await work(serviceFor(state, log.origin, traffic, own, known)))?.service;
    const takenThen = takenIn(foundThen);
    const idThen =
      at &&
      (then.past?.route?.service_id ??
        foundThen?.local?.service.id ??
        (await serviceIn((await pastAt(source.history, upTo(log, at, 'effect'))).fold, networksThen))?.id);
    const services = idThen ? [idThen] : [];
    const concerns = ({ cause }: Period) => (cause === 'local_network') === (foundThen?.local !== undefined);
    const asked = { services, network: traffic.destination, counts: concerns };
    const period = at && gravest((await work(periodsOf(log, { ...asked, ...instant(at) }))).periods);
    const ofService =
      at && !foundThen?.local ? (await work(verdictsAt(log, services, at))).get(idThen ?? '') : undefined;
    const recorded = takenThen ?? (ofService && withoutLocal(ofService));
    const isFuture = at !== undefined && 'first' in at && at.first > clock.now() + MAX_SKEW_MS;
    const verdictThen = at && (recorded ? (isFuture ? NOT_YET : recorded) : unrouted(foundThen?.blocked));
    const { head } = log;
    const found = await work(lookUpRoute(views, log.origin, traffic, networks));
    const kept =
      found.winner || found.local ? undefined : agent?.blockingNetwork?.(traffic.destination, traffic.source);
    const block =
      found.blocked ??
      (kept && !networks.some(({ cidr }) => isWithin(traffic.destination, cidr))
        ? { cidr: kept }
        : undefined);
    const taking = at ? undefined : await serviceIn(views, networks, found);
    const now = routingOf(source, found, head, contested, accessIn(views, found));
    const chain =
      agent && !now.access?.denied
        ? await inSlices(chainOf(agent, traffic, found, query.via), source.history.signal)
        : { onward: null, next: null };
    const brief = ({ routes: _routes, ...rest }: ReturnType<typeof serviceResource>) => rest;
    return {
      host: host(),
      address: query.address,
      from: query.from ?? null,
      ...chosen,
      at: until ?? null,
      ...then,
      period: period && !then.past?.access?.denied ? namedPeriod(log, nameOf, period) : null,
      verdict:
        (isFuture ? undefined : denial((then.past ?? now).access)) ??
        verdictThen ??
        (agent && taking
          ? withoutLocal(servicesNow(agent)(taking).verdict)
          : (takenIn(found) ?? unrouted(block))),
      now,
      service: agent && found.winner ? brief(serviceResource(agent, found.winner.service)) : null,
      local: found.local ? localText(found.local) : block ? unrouted(block).text : null,
      ...chain,
    };
  });
}

function takenIn(found: Lookup | undefined) {
  const { network, isConflict, service } = found?.local ?? {};
  if (!isConflict || network === undefined || service === undefined || found?.local?.cidr !== network.cidr)
    return undefined;
  return takenLocally({ ...localLapse({ ...network, on_failure: service.on_failure }), since: null });
}

const localText = ({ cidr, network }: SparedPart): string =>
  network === undefined
    ? `${cidr} is a client network of this host`
    : `${cidr} on ${network.interface} is a ${cidr === network.cidr ? 'network' : 'next hop'} of this host`;

function unrouted(blocked: { readonly cidr: string; readonly site?: string } | undefined): typeof UNROUTED {
  if (blocked === undefined) return UNROUTED;
  const why =
    blocked.site === undefined ? 'is protected' : `is no longer connected through site ${blocked.site}`;
  const text = `rejected, unless this host has a specific route: ${blocked.cidr} ${why}, and is blocked until 'arctic sites release'`;
  return { ...UNROUTED, traffic: 'refused', text };
}

/** No route takes the traffic further, and no service is at fault. */
const denial = (access: Pick<AccessLookup, 'denied' | 'rule'> | undefined): typeof UNROUTED | undefined =>
  access?.denied && access.rule
    ? { ...UNROUTED, traffic: 'refused', text: `rejected: ${denialText(access.rule)}` }
    : undefined;

const invalid = (parameter: string, message: string) =>
  new ArcticError('INVALID_REQUEST', `${message}.`, [{ pointer: `querystring/${parameter}`, message }]);

function trafficIn(query: Type.Static<typeof WhichQuery>): Question {
  const destination = addressIn(query.address, 'address');
  const source = query.from === undefined ? undefined : addressIn(query.from, 'from');
  if (source !== undefined && familyOf(source) !== familyOf(destination))
    throw invalid('from', `${query.from} and ${query.address} must both be IPv4 or both IPv6`);
  const { port, protocol = port === undefined ? undefined : 'tcp' } = query;
  if (protocol === 'icmp' && port !== undefined)
    throw invalid('port', 'ICMP has no ports; ask without a port');
  return { destination, source, ...(protocol && { protocol }), ...(port && { port }) };
}

/** A single address is a network of one. */
function networkIn(given: string, parameter: string): Cidr {
  const checked = checkNetwork(given.includes('/') ? given : `${given}/${isIP(given) === 4 ? 32 : 128}`);
  if ('fault' in checked) throw invalid(parameter, checked.fault);
  return checked.cidr;
}

function addressIn(given: string, parameter: string): Cidr {
  if (isIP(given) !== 0) return networkIn(given, parameter);
  throw invalid(
    parameter,
    `'${given}' is not an IP address; give one such as 10.2.0.10, without a prefix length or port`,
  );
}
