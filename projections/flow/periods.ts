/** Lays the outages over the fates that the configuration gave one flow. Pure. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { Direction } from '../../src/vocabulary/closed-gateway.ts';
import type { Stretch } from '../history/stretches.ts';
import type { DirectTime } from '../history/ways.ts';
import { MAX_ONSET_MS } from '../verdict/spans.ts';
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
  /** Of a gateway that may have lost only its link to the hub. */
  readonly isSilence?: boolean;
  /** Of services: the hosts at fault, unless the fault is a lost peer. */
  readonly hosts?: readonly string[];
}

export interface FlowPeriod<Change> extends Pick<FlowFate, 'outcome' | 'text' | 'bypasses'> {
  readonly from: number;
  /** The change that began the period. An outage has none. */
  readonly change: Change | null;
}

/** Whether the outage also stops the traffic on this direct path. */
function stopsPath({ ids, from, until, isSilence, hosts = [] }: Outage, path: DirectTime): boolean {
  if (![...ids, ...hosts].some((id) => id === path.entry || id === path.far)) return false;
  // The entry notices a dead path late. A path that ends early in a gateway's silence has failed with that gateway.
  return !isSilence || path.until < Math.min(until, from + MAX_ONSET_MS);
}

/** The path of a site's spare gateway counts only while the gateway in use is down. */
function pathOf({ needs }: FlowFate, paths: readonly DirectTime[], outages: readonly Outage[]) {
  const isDown = (id: PeerId): boolean => outages.some(({ ids, closed }) => !closed && ids.includes(id));
  return paths.find(({ entry, far }) =>
    [entry, far].every((end, at) => needs[at]?.gateways.find((id) => id === end || !isDown(id)) === end),
  );
}

/**
 * @param edges in order; the first one begins the range
 * @param direct the times in which the flow's entries had a direct path to its far site
 */
export function flowPeriods<Change>(
  edges: readonly Edge<Change>[],
  outages: readonly Outage[],
  until: number,
  direct: readonly DirectTime[] = [],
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
    const paths = fate.farSite ? direct : [];
    const times = [...own, ...paths]
      .flatMap((one) => [one.from, one.until])
      .filter((time) => time > ms && time < end);
    for (const from of [ms, ...new Set(times.sort((a, b) => a - b))]) {
      const holds = (one: Stretch): boolean => one.from <= from && from < one.until;
      const all = own.filter(holds);
      const path = all.length > 0 && pathOf(fate, paths.filter(holds), all);
      const lasting = path ? all.filter((one) => stopsPath(one, path)) : all;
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
