/** Lays the outages over the fates that the configuration gave one flow. Pure. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { Direction } from '../../src/vocabulary/closed-gateway.ts';
import { cutOff, type FlowFate, withOutages } from './fate.ts';

/** The flow has this fate from `ms` on, until the next edge. */
export interface Edge<Change> {
  readonly ms: number;
  readonly fate: FlowFate;
  readonly change: Change | null;
}

/** Of gateways or of services. `until` is infinite while it lasts. */
export interface Outage {
  readonly ids: readonly string[];
  readonly from: number;
  readonly until: number;
  readonly text?: string;
  /** Of a gateway that runs, and passes no client in these directions. */
  readonly closed?: readonly Direction[];
}

export interface FlowPeriod<Change> extends Pick<FlowFate, 'outcome' | 'text' | 'bypasses'> {
  readonly from: number;
  /** The change that began the period. An outage has none. */
  readonly change: Change | null;
}

/** @param edges in order; the first one begins the range */
export function flowPeriods<Change>(
  edges: readonly Edge<Change>[],
  outages: readonly Outage[],
  until: number,
): readonly FlowPeriod<Change>[] {
  const periods: FlowPeriod<Change>[] = [];
  for (const [at, { ms, fate, change }] of edges.entries()) {
    const end = edges[at + 1]?.ms ?? until;
    const needed = new Set<string>([
      ...fate.needs.flatMap(({ gateways }) => gateways),
      ...(fate.services ?? []),
    ]);
    const own = outages.filter(
      (one) => one.from < end && one.until > ms && one.ids.some((id) => needed.has(id)),
    );
    const times = own.flatMap((one) => [one.from, one.until]).filter((time) => time > ms && time < end);
    for (const from of [ms, ...new Set(times.sort((a, b) => a - b))]) {
      const lasting = own.filter((one) => one.from <= from && from < one.until);
      const of = (id: PeerId) => lasting.filter(({ ids }) => ids.includes(id));
      const ofSites = withOutages(
        fate,
        (id) => of(id).some(({ closed }) => !closed),
        (id, direction) => of(id).find(({ closed }) => closed?.includes(direction))?.text,
      );
      const why = ofSites === fate ? lasting.find(({ text, closed }) => text && !closed)?.text : undefined;
      const { outcome, text, bypasses = false } = why === undefined ? ofSites : cutOff(fate, why);
      const last = periods.at(-1);
      // Several records of one outage begin a few seconds apart.
      if (last?.outcome === outcome && (last.text === text || outcome === 'down')) continue;
      periods.push({ from, outcome, text, bypasses, change: from === ms ? change : null });
    }
  }
  return periods;
}
