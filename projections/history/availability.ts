/** The availability of a site, from the outages and the records of its gateways. Pure. */
import { isAgentEnd, problemOf } from '../../src/vocabulary/problems.ts';
import type { ClusterIncident } from '../verdict/story.ts';
import { overlapOf, type Stretch, stretchOf } from './service-times.ts';

/** The worst first. `possibly_down`: the time belongs to an outage, but nothing proves that the host was silent then. */
const STATES = ['down', 'possibly_down', 'unknown', 'available'] as const;
type State = (typeof STATES)[number];

export interface HostState extends Stretch {
  readonly peer_id: string;
  readonly state: Exclude<State, 'available'>;
}

/** Milliseconds in each state, and the number of outages. */
export type Availability = Readonly<Record<State | 'outages', number>>;

type Outage = Pick<ClusterIncident, 'cause' | 'site_ids' | 'from' | 'until' | 'began_by' | 'consequences'>;

/** Empty for an incident that is no outage. */
export function statesIn(outage: Outage): readonly HostState[] {
  const { cause, site_ids, began_by, consequences } = outage;
  const { fault, downtime, loses } = problemOf(cause);
  if (fault !== 'outage') return [];
  const { from, until } = stretchOf(outage);
  const isSilent =
    isAgentEnd(cause) || [outage, ...consequences].some((one) => one.cause === 'peer-unreachable');
  if (!isSilent && downtime) return site_ids.map((peer_id) => ({ peer_id, state: 'unknown', from, until }));
  if (!isSilent && loses !== 'exits') return [];
  // An outage of two hosts is one of the link between them, and either may be at fault.
  const certain =
    isSilent && site_ids.length === 1 ? Math.min(until, began_by ? Date.parse(began_by) : from) : until;
  return site_ids.flatMap((peer_id) => [
    { peer_id, state: 'possibly_down', from, until: certain },
    { peer_id, state: 'down', from: certain, until },
  ]);
}

/**
 * A gateway is in the worst state that any record gives it, and a site in the best state of its gateways. A site without a gateway
 * is down.
 * @param gateways the times in which each host served the site
 * @param statesOf gives the states of one host, in any order
 */
export function availabilityOf(
  life: Stretch,
  gateways: readonly (Stretch & { readonly peer_id: string })[],
  statesOf: (peer_id: string) => readonly HostState[],
): Availability {
  const counts = gateways.map(() => STATES.map(() => 0));
  const edges = gateways
    .flatMap((gateway, at) =>
      [{ ...gateway, state: 'available' as const }, ...statesOf(gateway.peer_id)].flatMap((one) => {
        const { from, until } = overlapOf(one, gateway, life);
        const edge = { count: counts[at] ?? [], rank: STATES.indexOf(one.state) };
        return from < until
          ? [
              { ...edge, ms: from, step: 1 },
              { ...edge, ms: until, step: -1 },
            ]
          : [];
      }),
    )
    .sort((a, b) => a.ms - b.ms);
  const totals = { down: 0, possibly_down: 0, unknown: 0, available: 0, outages: 0 };
  let [now, wasOut] = [life.from, false];
  function advance(ms: number): void {
    if (ms <= now) return;
    const state =
      STATES[Math.max(0, ...counts.map((count) => count.findIndex((open) => open > 0)))] ?? 'down';
    const isOut = state === 'down' || state === 'possibly_down';
    totals[state] += ms - now;
    totals.outages += Number(isOut && !wasOut);
    [now, wasOut] = [ms, isOut];
  }
  for (const { ms, count, rank, step } of edges) {
    advance(ms);
    count[rank] = (count[rank] ?? 0) + step;
  }
  advance(life.until);
  return totals;
}
