/** The fate of one flow in a state of the configuration, and at a past moment. */

import { upTo } from '../../../events/time/two-times.ts';
import { lookUpAccess } from '../../../projections/access/lookup.ts';
import { entryOf, siteAt } from '../../../projections/flow/entry.ts';
import { type EntryFacts, type FlowFate, fateOf, NO_FACTS } from '../../../projections/flow/fate.ts';
import { branchFlowOf } from '../../../projections/flow/way.ts';
import { namedPeriod } from '../../../projections/history/history-periods.ts';
import { networksAt } from '../../../projections/history/host-networks.ts';
import { pastAt } from '../../../projections/history/past.ts';
import { instant, periodsOf, verdictsAt } from '../../../projections/history/periods.ts';
import { routingAt } from '../../../projections/history/routing.ts';
import { waysAt } from '../../../projections/history/ways.ts';
import { type Lookup, lookUpRoute, type Question, serviceFor } from '../../../projections/lookup.ts';
import { shownWay } from '../../../projections/verdict/site-ways.ts';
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
import { MAX_SKEW_MS } from '../../vocabulary/time/hlc.ts';
import type { Moment as PastMoment } from '../../vocabulary/time/moment.ts';
import { gravest, localLapse, type Period } from '../../vocabulary/time/period.ts';
import type { Verdict } from '../../vocabulary/verdict.ts';
import type { PastContext } from './context.ts';
import { periodsOfFlow } from './flow.ts';

export interface Flow {
  readonly traffic: Question;
  /** The peer that sent the traffic to this hub. */
  readonly via: PeerId | undefined;
  /** Of this host. */
  readonly facts: EntryFacts;
}

/** The route and the fate of the flow in one state of the configuration. */
export function* judge(host: PeerId, { traffic, via, facts }: Flow, state: Views) {
  const attached = facts.networks.map(({ cidr }) => cidr);
  const entry = via ? host : entryOf(state, host, traffic.source, attached);
  const known = entry === host ? facts : NO_FACTS;
  const found = yield* lookUpRoute(state, entry, traffic, known.networks);
  const access =
    via && !found.winner ? undefined : lookUpAccess(state, via ?? entry, traffic, found.winner !== undefined);
  const fate = yield* fateOf(state, entry, traffic, known, found, via);
  const peer = state.peers.get(entry);
  const ends = {
    entry_id: entry,
    entry: peer?.name ?? entry,
    from_site:
      (traffic.source ? siteAt(state, traffic.source, true) : state.sites().get(peer?.site_id))?.name ?? null,
    to_site: siteAt(state, traffic.destination)?.name ?? null,
  };
  const between = via || fate.outcome !== 'allowed' ? undefined : branchFlowOf(state, entry, traffic, found);
  return { found, access, fate, ends, between, isHere: entry === host };
}

const onlyEntryKnows = verdictFrom({ faults: [], exits: null });

const verdictWhileDown = ({ text, bypasses }: Pick<FlowFate, 'text' | 'bypasses'>) => ({
  ...verdictFor(bypasses ? 'direct' : 'refused', 'exit_down'),
  text,
});

/** The verdict that the configuration alone gives, if any. */
export function verdictOf(fate: FlowFate, isHere: boolean) {
  const { outcome, text } = fate;
  if (outcome === 'denied') return { ...verdictFor('refused', 'no_route'), text };
  if (isHere) return undefined;
  if (outcome === 'down') return verdictWhileDown(fate);
  return outcome === 'unrouted' ? UNROUTED : onlyEntryKnows;
}

/** The entry may have lost its exits, although other members hear them. */
export const outcomeOf = (
  { outcome, text }: FlowFate,
  verdict?: Verdict,
): Pick<FlowFate, 'outcome' | 'text'> =>
  outcome === 'allowed' && verdict?.cause === 'exit_down'
    ? { outcome: 'down', text: verdict.text }
    : { outcome, text };

export function takenIn({ local }: Lookup) {
  const { network, isConflict, service } = local ?? {};
  if (!isConflict || network === undefined || service === undefined || local?.cidr !== network.cidr)
    return undefined;
  return takenLocally({ ...localLapse({ ...network, on_failure: service.on_failure }), since: null });
}

const isOfExit = (cause: Period['cause']): boolean => cause === 'exit_down' || cause === 'tunnel_blocked';

/** A direct path needs no hub, so the faults on the way to the hub do not concern its traffic. */
export const onDirectPath = ({ faults }: Verdict, far: string): Verdict =>
  verdictFrom({
    faults: faults.filter(({ cause }) => !isOfExit(cause)),
    exits: { tcp: far, tunnel: far, fallback: null },
  });

const PROTECTED: FlowFate = {
  outcome: 'denied',
  text: 'rejected: the network had lost its route, and was protected',
  needs: [],
};

type FlowThen = Flow & { readonly at: PastMoment };

/** As this host's own log has it. */
async function recordedAt({ log, history, directory, now }: PastContext, { at, ...present }: FlowThen) {
  const { traffic } = present;
  const source = { log, history, nameOf: directory.nameOf };
  const work = <T>(steps: Work<T>) => inSlices(steps, history.signal);
  const networks = networksAt(log, at) ?? present.facts.networks;
  const asked = { ...present, facts: { ...present.facts, networks } };
  const judgedAt = (moment: PastMoment) =>
    routingAt(source, moment, (state) => work(judge(log.origin, asked, state)));
  const { judged, past, late } = await judgedAt(at);
  const { found, ends, between, isHere } = judged;
  /** The guard remembers the destination of a deleted route, which the configuration of that time no longer names. */
  async function wasProtected(): Promise<boolean> {
    const counts = ({ cause, traffic: fate }: Period) => cause === 'no_route' && fate === 'refused';
    const question = { exposed: traffic.destination, counts, ...instant(at) };
    const [period] = (await work(periodsOf(log, question))).periods;
    if (period === undefined) return false;
    const before = Date.parse(period.from) - 1;
    return (await judgedAt({ first: before, last: before })).judged.found.winner !== undefined;
  }
  const isUnrouted = isHere && judged.fate.outcome === 'unrouted' && found.local === undefined;
  const fate = isUnrouted && (await wasProtected()) ? PROTECTED : judged.fate;
  const flow = { ...ends, ...outcomeOf(fate) };
  const isFuture = 'first' in at && at.first > now + MAX_SKEW_MS;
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
  const moment = 'position' in at ? at : { position: log.positionAt(at.last), ms: at.last };
  const seen = between && waysAt(log, moment)(between.far.id);
  const [way, direct] = [seen ?? between?.unobserved, seen?.reason === 'better' ? seen : undefined];
  const period = gravest(direct ? periods.filter(({ cause }) => !isOfExit(cause)) : periods);
  const ofService = found.local ? undefined : (await work(verdictsAt(log, services, at))).get(id ?? '');
  const ofFlow = ofService && direct ? onDirectPath(ofService, direct.peer_id) : ofService;
  const recorded = takenIn(found) ?? (ofFlow && withoutLocal(ofFlow));
  return {
    past: { ...past, flow: { ...ends, ...outcomeOf(fate, recorded), ...(way && { way: shownWay(way) }) } },
    late,
    period: period ? namedPeriod(log, directory.nameOf, period) : null,
    verdict: recorded ? (isFuture ? NOT_YET : recorded) : UNROUTED,
  };
}

/** If the flow entered elsewhere, the members' records show whether a gateway on its way was down, as they do for `which --since`. */
export async function flowAt(past: PastContext, asked: FlowThen) {
  const own = await recordedAt(past, asked);
  const { at, traffic, facts } = asked;
  if (own.verdict !== onlyEntryKnows || !('last' in at)) return own;
  const last = Math.min(at.last, past.now);
  const range = { since: { first: last - 1, last: last - 1 }, until: { first: last, last } };
  const then = (await periodsOfFlow(past, { traffic, masqueraded: facts.masqueraded, ...range })).all.at(-1);
  if (then?.outcome !== 'down') return own;
  const flow = { ...own.past.flow, outcome: then.outcome, text: then.text };
  return { ...own, past: { ...own.past, flow }, verdict: verdictWhileDown(then) };
}
