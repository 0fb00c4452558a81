/** One line for each link between two sites. Its state follows from the exits that the two ends use. Pure. */
import type { SiteState } from '../../../projections/verdict/site-states.ts';

export interface SiteLine {
  readonly key: string;
  readonly ends: readonly [SiteState, SiteState];
  readonly kind: 'hub' | 'standby' | 'direct';
  /** A link to the standby hub is `ready` until the branch's traffic needs it, and then `in use`. A link between branches is `via hub` without a direct path. */
  readonly state: 'up' | 'ready' | 'in use' | 'via hub' | 'down' | 'unknown';
  readonly rtt_ms: number | null;
  readonly bits_per_second: number;
}

interface Way {
  readonly site_ids: readonly string[];
  readonly way: string;
  readonly rtt_ms: number | null;
}

export const LINE_TONES: Readonly<Record<SiteLine['state'], string>> = {
  down: 'down',
  'in use': 'degraded',
  up: 'up',
  ready: 'ready',
  'via hub': 'ready',
  unknown: 'unknown',
};

const keyOf = (...ids: readonly (string | null)[]): string => ids.toSorted().join();
const hasLinks = ({ state }: SiteState): boolean =>
  !['no_gateway', 'not_connected', 'waiting'].includes(state);

/** @param linked the pairs of branches that have a link */
export function linesOf(
  sites: readonly SiteState[],
  linked: readonly (readonly string[])[] = [],
  ways: readonly Way[] = [],
): readonly SiteLine[] {
  const byId = new Map(sites.filter(hasLinks).map((site) => [site.id, site]));
  const [hub, standby] = ['hub', 'standby_hub'].map((role) => sites.find((one) => one.role === role));
  const links = sites.flatMap((site) => site.links);
  const between = Map.groupBy(links, ({ from_id, to_id }) => keyOf(from_id, to_id));
  const carried = Map.groupBy(links, ({ from_id, exit_id }) => keyOf(from_id, exit_id));
  const inUse = new Map(ways.flatMap((one) => (one.way === 'direct' ? [[keyOf(...one.site_ids), one]] : [])));
  // The hub also tries its standby for a branch that is down, and nothing arrives there.
  const detours = new Set(
    links
      .filter(({ to_id, exit_id }) => exit_id !== to_id && exit_id === standby?.id)
      .filter(({ to_id }) => to_id === hub?.id || byId.get(to_id)?.state !== 'down')
      .flatMap(({ from_id, to_id, exit_id }) => [keyOf(from_id, exit_id), keyOf(exit_id, to_id)]),
  );

  function stateOf(key: string, ends: SiteLine['ends'], kind: SiteLine['kind']): SiteLine['state'] {
    if (inUse.has(key)) return 'up';
    const own = between.get(key) ?? [];
    const isEnd = (state: SiteState['state']) => ends.some((site) => site.state === state);
    // An entry needs some seconds to give up an exit that has died.
    const isLost = ends.some(({ state, gateways }) => state === 'down' && !gateways.some((one) => one.is_up));
    const detoured = own.filter(({ to_id, exit_id }) => exit_id !== to_id);
    if (isLost || detoured.some(({ exit_id }) => kind !== 'direct' || exit_id === null)) return 'down';
    if (detoured.length > 0) return 'via hub';
    if (kind === 'standby' && detours.has(key)) return 'in use';
    if (own.length === 0 && isEnd('down')) return 'down';
    if (own.length === 0 && (kind !== 'hub' || isEnd('unknown'))) return 'unknown';
    return kind === 'standby' ? 'ready' : 'up';
  }

  const pairs = [
    ...[...byId.keys()].map((id) => ['hub', hub?.id, id] as const),
    ...[...linked, ...[...inUse.values()].map(({ site_ids }) => site_ids)].map(
      ([a, b]) => ['direct', a, b] as const,
    ),
    ...[...byId.keys()].map((id) => ['standby', standby?.id, id] as const),
  ];
  const lines = new Map<string, SiteLine>();
  for (const [kind, ...ids] of pairs) {
    const [a, b] = ids.map((id) => byId.get(id ?? ''));
    if (a === undefined || b === undefined || a === b) continue;
    const key = keyOf(a.id, b.id);
    if (lines.has(key)) continue;
    const state = stateOf(key, [a, b], kind);
    const own = state === 'down' ? [] : (carried.get(key) ?? []);
    lines.set(key, {
      ...{ key, ends: [a, b], kind, state },
      rtt_ms: own.find(({ rtt_ms }) => rtt_ms !== null)?.rtt_ms ?? inUse.get(key)?.rtt_ms ?? null,
      bits_per_second: own.reduce((sum, one) => sum + one.bits_per_second, 0),
    });
  }
  return [...lines.values()];
}
