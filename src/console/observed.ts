/** The states of the members and services at the moment of the timeline, and the incidents behind them. */
import { useMemo } from 'preact/hooks';
import type { SiteState } from '../../projections/verdict/site-states.ts';
import type { Story } from '../../projections/verdict/story.ts';
import { fateOf } from '../../projections/verdict/story-text.ts';
import type { Network, Observations } from './answers.ts';
import { type Reports, storyIn, useReports, withHubs } from './reports.ts';
import { LOADING, rankOf } from './service-states.ts';
import { useAnswer, useSession } from './session.ts';
import { joinRows } from './site-states.ts';
import { statesIn } from './sites/states.ts';

/** Each end of a service knows only its own side, and each site its own uplinks, so the reports of all are joined. */
function useObservations(network: Network, reports: Reports, story: Story, isLoading: boolean): Observations {
  const { place, pulse } = useSession();
  // This answer alone follows a drag along the timeline, so it waits for no other.
  const { data } = useAnswer('/v1/timeline/observations', { at: place.at }, { measured: !place.at });
  const shown = (data?.observations ?? []).map((row) => withHubs(row, pulse.peerId ?? '', reports));
  const shownOf = new Map(shown.map((one) => [one.id, one]));
  const far = [...reports].flatMap(([host, report]) =>
    (host === pulse.peerId ? [] : (report?.observations ?? [])).map((row) => ({
      host,
      row: withHubs(row, host, reports),
    })),
  );
  const worstLast = [...far.map(({ row }) => row), ...shown].sort(
    (a, b) => rankOf(b.state) - rankOf(a.state),
  );
  const observations = new Map(
    worstLast.filter(({ id }) => id.startsWith('svc_')).map((one) => [one.id, one]),
  );
  const fates = new Map(story.incidents.flatMap(({ services }) => services).map((one) => [one.id, one]));
  for (const { id } of network.services) {
    const fate = fates.get(id);
    if (!fate?.inferred || observations.has(id)) continue;
    const state = fate.traffic === 'fallback' ? 'degraded' : fate.traffic === 'unknown' ? 'unknown' : 'down';
    const traffic = fate.traffic === 'fallback' ? undefined : fate.traffic;
    observations.set(id, {
      id,
      state,
      ...(traffic && { traffic }),
      reason: fateOf(fate),
      bits_per_second: null,
    });
  }
  const farOf = Map.groupBy(far, ({ row }) => row.id);
  for (const { id } of network.sites) {
    const rows = farOf.get(id) ?? [];
    const own = id === pulse.peerId ? shownOf.get(id) : rows.find(({ host }) => host === id)?.row;
    const joined = joinRows(
      shownOf.get(id),
      own,
      rows.flatMap(({ host, row }) => (host === id ? [] : row)),
    );
    if (joined) observations.set(id, joined);
  }
  for (const { id } of isLoading ? [...network.services, ...network.sites] : [])
    if (!observations.has(id)) observations.set(id, { id, ...LOADING });
  return observations;
}

export interface Observed {
  readonly reports: Reports;
  readonly story: Story;
  readonly observations: Observations;
  /** Empty unless the cluster has connected sites. */
  readonly sites: readonly SiteState[];
}

const NOTHING_YET: Network = { position: 0, time: '', places: 0, sites: [], services: [] };

/** `isBrief`: the members leave their healthy peers out. */
export function useObserved(loaded: Network | undefined, isBrief = true): Observed {
  const { peerId } = useSession().pulse;
  const network = loaded ?? NOTHING_YET;
  const { reports, isLoading } = useReports(loaded, isBrief);
  const story = useMemo(() => storyIn(network, reports), [network, reports]);
  const seen = { reports, story, observations: useObservations(network, reports, story, isLoading) };
  return { ...seen, sites: network.site_map ? statesIn(network, network.site_map, peerId, seen) : [] };
}
