/** When one flow was allowed, denied or down, and which change began each period. */
import type { StoredEvent } from '../../../events/envelope.ts';
import { entryOf } from '../../../projections/flow/entry.ts';
import { fateOf, NO_FACTS } from '../../../projections/flow/fate.ts';
import { type Edge, flowPeriods, type Outage } from '../../../projections/flow/periods.ts';
import { changeOf } from '../../../projections/history/outline.ts';
import { statesOver } from '../../../projections/history/states.ts';
import type { Question } from '../../../projections/lookup.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { type ClusterQuestion, clusterHistory } from './cluster.ts';
import type { PastContext } from './context.ts';

export interface FlowQuestion extends Pick<ClusterQuestion, 'since' | 'until'> {
  readonly traffic: Question;
  /** The networks that the asked host masquerades now. */
  readonly masqueraded: readonly string[];
}

const MAX_PERIODS = 1_000;

const spanOf = ({ from, until }: Readonly<Record<'from' | 'until', string | null>>) => ({
  from: from === null ? 0 : Date.parse(from),
  until: until === null ? Number.POSITIVE_INFINITY : Date.parse(until),
});

export async function flowHistory(past: PastContext, { traffic, masqueraded, ...range }: FlowQuestion) {
  const { log, networks, history } = past;
  const cluster = await clusterHistory(past, { ...range, limit: 0 });
  const span = { first: Date.parse(cluster.since), last: Date.parse(cluster.until) };
  const attached = networks.map(({ cidr }) => cidr);

  const edges: Edge<readonly StoredEvent[]>[] = [];
  for await (const { fold, ms, events } of statesOver(log, span)) {
    const entry = entryOf(fold, log.origin, traffic.source, attached);
    const facts = entry === log.origin ? { networks, masqueraded } : NO_FACTS;
    const fate = await inSlices(fateOf(fold, entry, traffic, facts), history.signal);
    if (JSON.stringify(fate) !== JSON.stringify(edges.at(-1)?.fate))
      edges.push({ ms, fate, change: events.filter(({ type }) => !type.startsWith('cluster.lock_')) });
  }

  const outages: readonly Outage[] = [
    ...cluster.sites.flatMap(({ gateway_ids, outages }) =>
      outages.map((one) => ({ ids: gateway_ids, ...spanOf(one) })),
    ),
    ...cluster.incidents.map((one) => ({
      ids: one.services.flatMap(({ id, traffic: fate, partial }) =>
        !partial && (fate === 'refused' || fate === 'direct') ? id : [],
      ),
      text: one.summary,
      ...spanOf(one),
    })),
  ];
  const all = flowPeriods(edges, outages, span.last);
  const shown = all.slice(-MAX_PERIODS);
  const periods = [];
  for (const [at, { from, change, ...fate }] of shown.entries()) {
    const next = shown[at + 1];
    periods.push({
      ...{ from: isoTime(from), until: next ? isoTime(next.from) : null, ...fate },
      change: (change && (await inSlices(changeOf(past, change), history.signal))) ?? null,
    });
  }
  const gateways = new Set<string>(edges.flatMap(({ fate }) => fate.needs.flatMap((one) => one.gateways)));
  const sites = cluster.sites.filter(({ gateway_ids }) => gateway_ids.some((id) => gateways.has(id)));
  return {
    ...{ since: cluster.since, until: cluster.until, periods },
    is_complete:
      cluster.is_complete &&
      all.length === shown.length &&
      sites.every((one) => one.outage_count <= one.outages.length),
    unknown: sites.flatMap(({ name, unknown_ms }) => (unknown_ms > 0 ? { site: name, ms: unknown_ms } : [])),
  };
}
