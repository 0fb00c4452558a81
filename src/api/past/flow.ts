/** When one flow was allowed, denied or down, and which change began each period. */
import type { StoredEvent } from '../../../events/envelope.ts';
import { isExplanation } from '../../../events/explanation.ts';
import { entryOf } from '../../../projections/flow/entry.ts';
import { type FlowFate, fateOf, NO_FACTS } from '../../../projections/flow/fate.ts';
import { type Edge, flowPeriods, type Outage } from '../../../projections/flow/periods.ts';
import { pointOf } from '../../../projections/history/episodes.ts';
import { hostStates } from '../../../projections/history/hearing.ts';
import { changeOf } from '../../../projections/history/outline.ts';
import { statesOver } from '../../../projections/history/states.ts';
import { stretchOf } from '../../../projections/history/stretches.ts';
import { type DirectTime, directTimesIn } from '../../../projections/history/ways.ts';
import type { Question } from '../../../projections/lookup.ts';
import { storyOf } from '../../../projections/verdict/merge.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { closedDirections } from '../../vocabulary/closed-gateway.ts';
import { problemOf } from '../../vocabulary/problems.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { Span } from '../../vocabulary/time/moment.ts';
import { type ClusterQuestion, collectPast, sitesOf } from './cluster.ts';
import type { PastContext } from './context.ts';
import { askMember } from './members.ts';

export interface FlowQuestion extends Pick<ClusterQuestion, 'since' | 'until' | 'recovered'> {
  readonly traffic: Question;
  /** The networks that the asked host masquerades now. */
  readonly masqueraded: readonly string[];
}

const MAX_PERIODS = 1_000;

/** One request may change many rules and routes. Only those that decide the flow, before it or after it, are its cause. */
function causesIn(events: readonly StoredEvent[], before: FlowFate | undefined, after: FlowFate) {
  const deciding = new Set([...(before?.decidedBy ?? []), ...(after.decidedBy ?? [])]);
  const changes = events.filter((one) => !one.type.startsWith('cluster.lock_') && !isExplanation(one));
  const causes = changes.filter(({ entity }) => deciding.has(entity));
  const others = changes.filter(({ entity }) => !/^(rule|rte)_/.test(entity));
  return causes.length + others.length > 0 ? [...causes, ...others] : changes;
}

/** From the record of each gateway at which the flow may have entered. */
async function directTimesOf(past: PastContext, fates: readonly FlowFate[], span: Span) {
  const asked = new Map<string, Set<string>>();
  for (const { farSite, needs } of fates)
    if (farSite)
      for (const entry of needs[0]?.gateways ?? []) asked.getOrInsert(entry, new Set()).add(farSite);
  const times: (readonly DirectTime[])[] = [];
  for (const [entry, sites] of asked)
    for (const site of sites) {
      const found = await askMember(past, entry, { from: span.first, until: span.last }, ({ log }) =>
        inSlices(
          directTimesIn(log, site, pointOf(log, span, 'first'), pointOf(log, span, 'last')),
          past.history.signal,
        ),
      );
      if (typeof found !== 'string') times.push(found);
    }
  return times.flat();
}

export async function periodsOfFlow(past: PastContext, { traffic, masqueraded, ...range }: FlowQuestion) {
  const { log, views, networks, history } = past;
  const { collected, merged, isWhole } = await collectPast(past, { ...range, limit: 0 });
  const { since, until, roster, accounts } = collected;
  const span = { first: Date.parse(since), last: Date.parse(until) };
  const attached = networks.map(({ cidr }) => cidr);
  const gateway = entryOf(views, log.origin, traffic.source, attached);
  const record =
    gateway === log.origin
      ? log
      : await past.logOf?.(gateway, { from: span.first, until: span.last }, { withAllChanges: true });

  const edges: Edge<readonly StoredEvent[]>[] = [];
  for await (const { fold, ms, events } of statesOver(
    log,
    typeof record === 'object' ? record : undefined,
    span,
  )) {
    const entry = entryOf(fold, log.origin, traffic.source, attached);
    const facts = entry === log.origin ? { networks, masqueraded } : NO_FACTS;
    const fate = await inSlices(fateOf(fold, entry, traffic, facts), history.signal);
    const before = edges.at(-1)?.fate;
    if (JSON.stringify(fate) !== JSON.stringify(before))
      edges.push({ ms, fate, change: causesIn(events, before, fate) });
  }

  const gateways = new Set<string>(edges.flatMap(({ fate }) => fate.needs.flatMap((one) => one.gateways)));
  const statesOf = hostStates(roster, accounts);
  const outages: readonly Outage[] = [
    ...[...gateways].flatMap((id) =>
      statesOf(id).flatMap(({ state, cause, from, until: end, isSilence = false }) =>
        state !== 'unknown' && cause !== 'lan' ? { ids: [id], from, until: end, isSilence } : [],
      ),
    ),
    ...accounts.flatMap(({ peer_id, conditions }) =>
      conditions.flatMap((one) => {
        const [closed, text] = [closedDirections(one), problemOf(one.code).site?.[1] ?? one.text];
        const time = stretchOf({ from: one.since ?? null, until: one.until });
        return closed.length > 0 ? { ids: [peer_id], closed, text, ...time } : [];
      }),
    ),
    ...storyOf(collected, merged).incidents.map((one) => ({
      ids: one.services.flatMap(({ id, traffic: fate, partial }) =>
        !partial && (fate === 'refused' || fate === 'direct') ? id : [],
      ),
      text: one.summary,
      hosts: problemOf(one.cause).fault === 'outage' ? [] : one.site_ids,
      ...stretchOf(one),
    })),
  ];
  const direct = await directTimesOf(
    past,
    edges.map(({ fate }) => fate),
    span,
  );
  return { all: flowPeriods(edges, outages, span.last, direct), collected, gateways, isWhole };
}

export async function flowHistory(past: PastContext, question: FlowQuestion) {
  const { all, collected, gateways, isWhole } = await periodsOfFlow(past, question);
  const { since, until } = collected;
  const shown = all.slice(-MAX_PERIODS);
  const periods = [];
  for (const [at, { from, change, outcome, text }] of shown.entries()) {
    const next = shown[at + 1];
    periods.push({
      ...{ from: isoTime(from), until: next ? isoTime(next.from) : null, outcome, text },
      change: (change && (await inSlices(changeOf(past, change), past.history.signal))) ?? null,
    });
  }
  const sites = sitesOf(collected).filter(({ gateway_ids }) => gateway_ids.some((id) => gateways.has(id)));
  return {
    ...{ since, until, periods, is_complete: isWhole && all.length === shown.length },
    unknown: sites.flatMap(({ name, unknown_ms }) => (unknown_ms > 0 ? { site: name, ms: unknown_ms } : [])),
  };
}
