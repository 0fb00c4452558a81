import type { Network, Observations } from '../answers.ts';
import { counted } from '../format.ts';
import { askEach } from '../members.ts';
import { NetworkMap } from '../network-map.tsx';
import { Badge, Empty, NeedsScope } from '../parts.tsx';
import { ServiceList } from '../service-list.tsx';
import { rankOf } from '../service-states.ts';
import { useAnswer, useLoad, useSession } from '../session.ts';

/** Each end of a service knows only its own side, so every end is asked. */
function useObservations(network: Network): Observations {
  const { api, place, pulse } = useSession();
  const own =
    useAnswer('/v1/timeline/observations', { at: place.at }, { measured: !place.at }).data?.observations ??
    [];
  const ends = [
    ...new Set(network.services.flatMap((one) => [one.source_peer_id, one.target_peer_id])),
  ].filter((id) => id !== pulse.peerId && (place.at || own.find((one) => one.id === id)?.state !== 'down'));
  const at = place.at && network.time;
  const far = useLoad([ends, at], at ?? `${pulse.head} ${pulse.tick}`, async () => {
    // The services of a peer that cannot answer are shown as unknown.
    const answers = await askEach(ends, (how) => api.get('/v1/timeline/observations', { at }, how));
    return [...answers.values()].flatMap(
      (answer) => answer?.observations.filter(({ id }) => id.startsWith('svc_')) ?? [],
    );
  });
  const worstLast = [...(far.data ?? []), ...own].sort((a, b) => rankOf(b.state) - rankOf(a.state));
  return new Map(worstLast.map((one) => [one.id, one]));
}

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place, zone } = useSession();
  const observations = useObservations(network);
  return (
    <div class="map-page">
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
        {network.sites.length > 0 ? (
          <NetworkMap network={network} observations={observations} />
        ) : api.may('peers.read') ? (
          <Empty>This host was in no cluster at that time.</Empty>
        ) : (
          <NeedsScope scope="peers.read" />
        )}
      </section>
      <ServiceList network={network} observations={observations} />
    </div>
  );
}
