import { utcText } from '../../../events/moment.ts';
import type { Network, Observation, Observations } from '../answers.ts';
import { counted } from '../format.ts';
import { NetworkMap } from '../network-map.tsx';
import { Badge, Empty, NeedsScope } from '../parts.tsx';
import { ServiceList } from '../service-list.tsx';
import { useAnswer, useLoad, useSession } from '../session.ts';

/** Silent peers must not take all of the browser's connections. */
const ASKED_AT_ONCE = 2;
const PEER_MS = 3_000;

/** Only the entry of a service knows its state, so every entry is asked. */
function useObservations(network: Network): Observations {
  const { api, place, pulse } = useSession();
  const own =
    useAnswer('/v1/timeline/observations', { at: place.at }, { measured: !place.at }).data?.observations ??
    [];
  const entries = [...new Set(network.services.map((one) => one.source_peer_id))].filter(
    (id) => id !== pulse.peerId && (place.at || own.find((one) => one.id === id)?.state !== 'down'),
  );
  const at = place.at && network.time;
  const far = useLoad([entries, at], at ?? `${pulse.head} ${pulse.tick}`, async () => {
    const found: Observation[] = [];
    const waiting = entries.values();
    const askNext = async () => {
      for (const host of waiting) {
        // The services of a peer that cannot answer are shown as unknown.
        const answer = await api
          .get('/v1/timeline/observations', { at }, { host, timeoutMs: PEER_MS })
          .catch(() => undefined);
        found.push(...(answer?.observations.filter(({ id }) => id.startsWith('svc_')) ?? []));
      }
    };
    await Promise.all(Array.from({ length: ASKED_AT_ONCE }, askNext));
    return found;
  });
  return new Map([...(far.data ?? []), ...own].map((one) => [one.id, one]));
}

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place } = useSession();
  const observations = useObservations(network);
  return (
    <div class="map-page">
      <section class="card map" aria-label="Map">
        <p class="heading">
          <Badge tone={place.at ? 'past' : 'up'}>{place.at ? utcText(network.time) : 'Live'}</Badge>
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
