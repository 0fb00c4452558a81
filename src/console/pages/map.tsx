import { groupBy } from '../../../events/group-by.ts';
import type { Story } from '../../../projections/verdict/story.ts';
import { fateOf } from '../../../projections/verdict/story-text.ts';
import type { Network, Observations } from '../answers.ts';
import { counted } from '../format.ts';
import { MapSentence } from '../incident-list.tsx';
import { NetworkMap } from '../network-map.tsx';
import { Badge, Empty, NeedsScope } from '../parts.tsx';
import { type Reports, storyIn, useReports, withHubs } from '../reports.ts';
import { ServiceList } from '../service-list.tsx';
import { LOADING, rankOf } from '../service-states.ts';
import { useAnswer, useSession } from '../session.ts';
import { IllSites } from '../site-list.tsx';
import { joinRows } from '../site-states.ts';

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
  const farOf = groupBy(far, ({ row }) => row.id);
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

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place, zone } = useSession();
  const { reports, isLoading } = useReports(network, true);
  const story = storyIn(network, reports);
  const observations = useObservations(network, reports, story, isLoading);
  return (
    <div class="map-page">
      <IllSites network={network} observations={observations} />
      <section class="card map" aria-label="Map">
        <p class="heading">
          <Badge tone={place.at ? 'past' : 'up'}>{place.at ? zone.text(network.time) : 'Live'}</Badge>
          <span class="muted grow">
            {counted(network.sites.length, 'site')}
            {api.may('services.read') &&
              ` · ${counted(network.services.length, 'service')} · ${counted(
                network.services.reduce((sum, one) => sum + one.route_count, 0),
                'route',
              )}`}
          </span>
        </p>
        <MapSentence story={story} day={network.time} />
        {network.sites.length > 0 ? (
          <NetworkMap network={network} observations={observations} />
        ) : api.may('peers.read') ? (
          <Empty>This host was not in a cluster at that time.</Empty>
        ) : (
          <NeedsScope scope="peers.read" />
        )}
      </section>
      <ServiceList network={network} observations={observations} />
    </div>
  );
}
