/** Answers what happens to one flow. Any member answers for the gateway of the client's site. */

import { Type } from 'typebox';
import type { SparedPart } from '../../../projections/desired/local-networks.ts';
import {
  blockedText,
  type EntryFacts,
  type FlowFate,
  farLocalText,
  withOutages,
} from '../../../projections/flow/fate.ts';
import { networksAt } from '../../../projections/history/host-networks.ts';
import { routingOf } from '../../../projections/history/routing.ts';
import { serviceFor } from '../../../projections/lookup.ts';
import { shownWay } from '../../../projections/verdict/site-ways.ts';
import { UNROUTED, withoutLocal } from '../../../projections/verdict/verdict.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import { momentText } from '../../vocabulary/time/moment.ts';
import type { ApiContext, App, LogContext } from '../context.ts';
import { TrafficQuery, trafficIn } from '../http/addresses.ts';
import { clientGone } from '../http/client-gone.ts';
import { Moment, momentIn } from '../http/moment.ts';
import { type Flow, judge, onDirectPath, outcomeOf, takenIn, verdictOf } from '../past/which.ts';
import { serviceResource, shownOf } from '../resources.ts';
import { strict } from '../schemas/fields.ts';
import { blockedGateways } from '../state/blocked-gateways.ts';
import { waysOf } from '../state/ways.ts';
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

interface Asked extends Flow {
  readonly context: LogContext;
  readonly signal: AbortSignal;
}

const localText = ({ cidr, network }: SparedPart): string =>
  network === undefined
    ? `${cidr} is a client network of this host`
    : `${cidr} on ${network.interface} is a ${cidr === network.cidr ? 'network' : 'next hop'} of this host`;

async function answerNow(asked: Asked, agent: ApiContext | undefined) {
  const { context, traffic, via, facts, signal } = asked;
  const { log, views, projections, directory } = context;
  const { head } = log;
  const { found, access, ends, between, isHere, ...judged } = await inSlices(
    judge(log.origin, asked, views),
    signal,
  );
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
  const ways = agent && between && (await waysOf(agent, [ends.entry_id])).get(ends.entry_id);
  const seen = ways?.find(({ site_id }) => site_id === between?.far.id);
  const way = ways && (seen ?? between?.unobserved);
  const direct = seen?.reason === 'better' ? seen : undefined;
  const isDown = (id: PeerId) =>
    id !== log.origin && agent !== undefined && shownOf(agent.peerSide.observed(id)).state === 'unreachable';
  const onTheWay = [...new Set(configured.needs.flatMap(({ gateways }) => gateways))];
  const whyClosed = agent ? await blockedGateways(agent, onTheWay) : () => undefined;
  const needs = configured.needs.filter(({ directions }) => !direct || !directions.includes('transit'));
  const fate = withOutages({ ...configured, needs }, (id) => isDown(id) && id !== direct?.peer_id, whyClosed);
  const taking =
    isHere && (await inSlices(serviceFor(views, log.origin, traffic, facts.networks, found), signal));
  const ofService = agent && taking && withoutLocal(servicesNow(agent)(taking.service).verdict);
  const verdict =
    verdictOf(fate, isHere) ??
    (ofService
      ? direct
        ? onDirectPath(ofService, direct.peer_id)
        : ofService
      : (takenIn(found) ?? UNROUTED));
  const source = { log, history: projections.history, nameOf: directory.nameOf };
  const brief = ({ routes: _routes, ...rest }: ReturnType<typeof serviceResource>) => rest;
  return {
    verdict,
    now: {
      ...routingOf(source, found, head, (event) => projections.contestedFields(event), access),
      flow: { ...ends, ...outcomeOf(fate, verdict), ...(way && { way: shownWay(way) }) },
    },
    service: agent && winner ? brief(serviceResource(agent, winner.service)) : null,
    local: local
      ? localText(local)
      : block
        ? fate.text
        : (!winner && farLocalText(views, ends.entry_id, traffic)) || null,
    ...(agent && isHere && !direct && fate.outcome !== 'denied'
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
    const [flow, signal] = [{ traffic, via, facts: factsNow() }, clientGone(reply)];
    const then = at
      ? await context.askPast('flowAt', { ...flow, at }, signal)
      : { past: null, late: null, period: null };
    return {
      host: directory.nameOf(log.origin) ?? log.origin,
      address: query.address,
      from: query.from ?? null,
      ...chosen,
      at: at ? momentText(at, 'last') : null,
      ...(await answerNow({ ...flow, context, signal }, agent)),
      ...then,
    };
  });
}
