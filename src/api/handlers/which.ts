/** Answers what happens to one flow. Any member answers for the gateway of the client's site. */
import { Type } from 'typebox';
import { upTo } from '../../../events/time/two-times.ts';
import { lookUpAccess } from '../../../projections/access/lookup.ts';
import type { SparedPart } from '../../../projections/desired/local-networks.ts';
import { entryOf, siteAt } from '../../../projections/flow/entry.ts';
import {
  blockedText,
  type EntryFacts,
  type FlowFate,
  farLocalText,
  fateOf,
  NO_FACTS,
  withOutages,
} from '../../../projections/flow/fate.ts';
import { namedPeriod } from '../../../projections/history/history-periods.ts';
import { networksAt } from '../../../projections/history/host-networks.ts';
import { pastAt } from '../../../projections/history/past.ts';
import { instant, periodsOf, verdictsAt } from '../../../projections/history/periods.ts';
import { routingAt, routingOf } from '../../../projections/history/routing.ts';
import { type Lookup, lookUpRoute, type Question, serviceFor } from '../../../projections/lookup.ts';
import {
  NOT_YET,
  takenLocally,
  UNROUTED,
  verdictFor,
  verdictFrom,
  withoutLocal,
} from '../../../projections/verdict/verdict.ts';
import type { Views } from '../../../projections/views.ts';
import { inSlices, type Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import { momentText, type Moment as PastMoment } from '../../vocabulary/time/moment.ts';
import { gravest, localLapse, type Period } from '../../vocabulary/time/period.ts';
import type { Verdict } from '../../vocabulary/verdict.ts';
import type { ApiContext, App, LogContext } from '../context.ts';
import { TrafficQuery, trafficIn } from '../http/addresses.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn } from '../http/moment.ts';
import { serviceResource, shownOf } from '../resources.ts';
import { strict } from '../schemas/fields.ts';
import { blockedGateways } from '../state/blocked-gateways.ts';
import { servicesNow } from '../verdicts.ts';
import { chainOf } from './chain.ts';

const WhichQuery = Type.Object(
  {
    ...TrafficQuery.properties,
    at: Type.Optional(Moment),
    via: Type.Optional(
      Type.String({
        minLength: 1,
        maxLength: 200,
        description:
          'Look up traffic that arrives from the peer with this ID. The response then includes the field ' +
          '`onward`, which says whether this host forwards that traffic to another site.',
      }),
    ),
  },
  strict,
);

interface Asked {
  readonly context: LogContext;
  readonly traffic: Question;
  /** The peer that sent the traffic to this hub. */
  readonly via: PeerId | undefined;
  /** Of this host. */
  readonly facts: EntryFacts;
  readonly signal: AbortSignal;
}

/** The route and the fate of the flow in one state of the configuration. */
function* judge({ context: { log }, traffic, via, facts }: Asked, state: Views) {
  const attached = facts.networks.map(({ cidr }) => cidr);
  const entry = via ? log.origin : entryOf(state, log.origin, traffic.source, attached);
  const known = entry === log.origin ? facts : NO_FACTS;
  const found = yield* lookUpRoute(state, entry, traffic, known.networks);
  const access = found.winner && lookUpAccess(state, via ?? entry, traffic);
  const fate = yield* fateOf(state, entry, traffic, known, found, via);
  const peer = state.peers.get(entry);
  const ends = {
    entry_id: entry,
    entry: peer?.name ?? entry,
    from_site:
      (traffic.source ? siteAt(state, traffic.source, true) : state.sites().get(peer?.site_id))?.name ?? null,
    to_site: siteAt(state, traffic.destination)?.name ?? null,
  };
  return { found, access, fate, ends, isHere: entry === log.origin };
}

const onlyEntryKnows = verdictFrom({ faults: [], exits: null });

/** The verdict that the configuration alone gives, if any. */
function verdictOf({ outcome, text, bypasses }: FlowFate, isHere: boolean) {
  if (outcome === 'denied') return { ...verdictFor('refused', 'no_route'), text };
  if (isHere) return undefined;
  if (outcome === 'down') return { ...verdictFor(bypasses ? 'direct' : 'refused', 'exit_down'), text };
  return outcome === 'unrouted' ? UNROUTED : onlyEntryKnows;
}

/** The entry may have lost its exits, although other members hear them. */
const outcomeOf = ({ outcome, text }: FlowFate, verdict?: Verdict): Pick<FlowFate, 'outcome' | 'text'> =>
  outcome === 'allowed' && verdict?.cause === 'exit_down'
    ? { outcome: 'down', text: verdict.text }
    : { outcome, text };

function takenIn({ local }: Lookup) {
  const { network, isConflict, service } = local ?? {};
  if (!isConflict || network === undefined || service === undefined || local?.cidr !== network.cidr)
    return undefined;
  return takenLocally({ ...localLapse({ ...network, on_failure: service.on_failure }), since: null });
}

const localText = ({ cidr, network }: SparedPart): string =>
  network === undefined
    ? `${cidr} is a client network of this host`
    : `${cidr} on ${network.interface} is a ${cidr === network.cidr ? 'network' : 'next hop'} of this host`;

async function answerThen(present: Asked, at: PastMoment) {
  const { context, traffic, signal } = present;
  const { log, projections, directory, clock } = context;
  const source = { log, history: { ...projections.history, signal }, nameOf: directory.nameOf };
  const work = <T>(steps: Work<T>) => inSlices(steps, signal);
  await log.indexed();
  const networks = networksAt(log, at) ?? present.facts.networks;
  const asked = { ...present, facts: { ...present.facts, networks } };
  const { judged, past, late } = await routingAt(source, at, (state) => work(judge(asked, state)));
  const { found, fate, ends, isHere } = judged;
  const flow = { ...ends, ...outcomeOf(fate) };
  const isFuture = 'first' in at && at.first > clock.now() + MAX_SKEW_MS;
  const given = verdictOf(fate, isHere);
  if (given)
    return {
      past: { ...past, flow },
      late,
      period: null,
      verdict: isFuture && found.winner ? NOT_YET : given,
    };

  const stateThen = async () => (await pastAt(source.history, upTo(log, at, 'effect'))).fold;
  const id =
    past.route?.service_id ??
    found.local?.service.id ??
    (await work(serviceFor(await stateThen(), log.origin, traffic, networks)))?.service.id;
  const services = id ? [id] : [];
  const counts = ({ cause }: Period) => (cause === 'local_network') === (found.local !== undefined);
  const { periods } = await work(
    periodsOf(log, { services, network: traffic.destination, counts, ...instant(at) }),
  );
  const period = gravest(periods);
  const ofService = found.local ? undefined : (await work(verdictsAt(log, services, at))).get(id ?? '');
  const recorded = takenIn(found) ?? (ofService && withoutLocal(ofService));
  return {
    past: { ...past, flow: { ...ends, ...outcomeOf(fate, recorded) } },
    late,
    period: period ? namedPeriod(log, directory.nameOf, period) : null,
    verdict: recorded ? (isFuture ? NOT_YET : recorded) : UNROUTED,
  };
}

async function answerNow(asked: Asked, agent: ApiContext | undefined) {
  const { context, traffic, via, facts, signal } = asked;
  const { log, views, projections, directory } = context;
  const { head } = log;
  const { found, access, ends, isHere, ...judged } = await inSlices(judge(asked, views), signal);
  const { winner, local } = found;
  // Only this host knows the networks that it has protected without an event.
  const remembered =
    isHere && !winner && !local && !facts.networks.some(({ cidr }) => isWithin(traffic.destination, cidr))
      ? agent?.blockingNetwork?.(traffic.destination, traffic.source)
      : undefined;
  const block = found.blocked ?? (remembered && { cidr: remembered });
  const configured: FlowFate = block
    ? { outcome: 'denied', text: blockedText(block), needs: [] }
    : judged.fate;
  const isDown = (id: PeerId) =>
    id !== log.origin && agent !== undefined && shownOf(agent.peerSide.observed(id)).state === 'unreachable';
  const onTheWay = [...new Set(configured.needs.flatMap(({ gateways }) => gateways))];
  const whyClosed = agent ? await blockedGateways(agent, onTheWay) : () => undefined;
  const fate = withOutages(configured, isDown, whyClosed);
  const taking =
    isHere && (await inSlices(serviceFor(views, log.origin, traffic, facts.networks, found), signal));
  const verdict =
    verdictOf(fate, isHere) ??
    (agent && taking
      ? withoutLocal(servicesNow(agent)(taking.service).verdict)
      : (takenIn(found) ?? UNROUTED));
  const source = { log, history: projections.history, nameOf: directory.nameOf };
  const brief = ({ routes: _routes, ...rest }: ReturnType<typeof serviceResource>) => rest;
  return {
    verdict,
    now: {
      ...routingOf(source, found, head, (event) => projections.contestedFields(event), access),
      flow: { ...ends, ...outcomeOf(fate, verdict) },
    },
    service: agent && winner ? brief(serviceResource(agent, winner.service)) : null,
    local: local
      ? localText(local)
      : block
        ? fate.text
        : (!winner && farLocalText(views, ends.entry_id, traffic)) || null,
    ...(agent && isHere && fate.outcome !== 'denied'
      ? await inSlices(chainOf(agent, traffic, found, via), signal)
      : { onward: null, next: null }),
  };
}

/** Without an `agent`, the present is the end of the log. */
export function whichEndpoints(app: App, context: LogContext, agent?: ApiContext): void {
  const { log, directory, clock } = context;
  const factsNow = (): EntryFacts => ({
    networks: agent?.networks() ?? networksAt(log) ?? [],
    masqueraded: agent?.masquerades?.().map(({ cidr }) => cidr) ?? [],
  });

  app.get('/v1/which', { schema: { querystring: WhichQuery } }, async ({ query }, reply) => {
    const traffic = trafficIn(query);
    const { destination: _destination, source: _source, ...chosen } = traffic;
    const end = agent ? undefined : { position: log.head };
    const at = query.at === undefined ? end : momentIn(query.at, 'at', clock.now());
    const via = query.via as PeerId | undefined;
    const asked = { context, traffic, via, facts: factsNow(), signal: clientGone(reply) };
    const then = at ? await answerThen(asked, at) : { past: null, late: null, period: null };
    return {
      host: directory.nameOf(log.origin) ?? log.origin,
      address: query.address,
      from: query.from ?? null,
      ...chosen,
      at: at ? momentText(at, 'last') : null,
      ...(await answerNow(asked, agent)),
      ...then,
    };
  });
}
