/** A site's availability in the period of the timeline, by the rules of the audit report. Pure. */
import {
  type Availability,
  availabilityOf,
  type HostState,
  statesIn,
} from '../../../projections/history/availability.ts';
import { overlapOf, stretchOf } from '../../../projections/history/stretches.ts';
import type { Collected } from '../../../projections/verdict/collect.ts';
import { storyOf } from '../../../projections/verdict/merge.ts';
import type { ClusterIncident } from '../../../projections/verdict/story.ts';

export interface SitePast extends Availability {
  /** The outages of its gateways, newest first. One gateway of a pair can fail without an outage of the site. */
  readonly incidents: readonly ClusterIncident[];
}

/** Undefined if the site had no gateway in the period. */
export function pastOf(collected: Collected, site: string): SitePast | undefined {
  const { roster, accounts, missing, since, until } = collected;
  const ids = roster.sites?.find(({ id }) => id === site)?.gateway_ids ?? [];
  const gateways = roster.members.flatMap((one) =>
    ids.includes(one.id) ? { peer_id: one.id, ...stretchOf(one) } : [],
  );
  const first = Math.min(...gateways.map(({ from }) => from));
  const life = overlapOf(stretchOf({ from: since, until }), { from: first, until: Number.POSITIVE_INFINITY });
  if (life.from >= life.until) return undefined;
  const incidents = storyOf(collected).incidents.filter((one) =>
    statesIn(one).some(({ peer_id }) => ids.includes(peer_id)),
  );
  // Only its own record proves that a gateway was running.
  const unrecorded = missing.map(({ peer_id }): HostState & { readonly peer_id: string } => ({
    ...{ peer_id, state: 'unknown' },
    ...stretchOf({ from: accounts.find((one) => one.peer_id === peer_id)?.ends_at ?? null }),
  }));
  const states = [...incidents.flatMap(statesIn), ...unrecorded];
  return {
    ...availabilityOf(life, gateways, (id) => states.filter(({ peer_id }) => peer_id === id)),
    incidents: incidents.toReversed(),
  };
}
