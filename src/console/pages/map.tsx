import { groupBy } from '../../../events/group-by.ts';
import type { Network, Observations } from '../answers.ts';
import { counted } from '../format.ts';
import { askEach } from '../members.ts';
import { NetworkMap } from '../network-map.tsx';
import { Badge, Empty, NeedsScope } from '../parts.tsx';
import { ServiceList } from '../service-list.tsx';
import { rankOf } from '../service-states.ts';
import { useAnswer, useLoad, useSession } from '../session.ts';
import { IllSites } from '../site-list.tsx';
import { joinRows } from '../site-states.ts';

/** Each end of a service knows only its own side, and each site its own uplinks, so all of them are asked. */
function useObservations(network: Network): Observations {
  const { api, place, pulse } = useSession();
  const shown =
    useAnswer('/v1/timeline/observations', { at: place.at }, { measured: !place.at }).data?.observations ??
    [];
  const shownOf = new Map(shown.map((one) => [one.id, one]));
  const ends = new Set(network.services.flatMap((one) => [one.source_peer_id, one.target_peer_id]));
  const isSilent = (id: string) => !place.at && ['down', 'unknown'].includes(shownOf.get(id)?.state ?? '');
  const asked = network.sites
    .map(({ id }) => id)
    .filter((id) => id !== pulse.peerId && (ends.has(id) || shownOf.get(id)?.uplinks) && !isSilent(id));
  const at = place.at && network.time;
  const { data } = useLoad([asked, at], at ?? `${pulse.head} ${pulse.tick}`, async () => ({
    at,
    answers: await askEach(asked, (how) => api.get('/v1/timeline/observations', { at }, how)),
  }));
  // The services of a peer that cannot answer are shown as unknown. An answer about another moment must not colour this one.
  const far = asked.flatMap((host) =>
    ((data?.at === at && data?.answers.get(host)?.observations) || []).map((row) => ({ host, row })),
  );
  const worstLast = [...far.map(({ row }) => row), ...shown].sort(
    (a, b) => rankOf(b.state) - rankOf(a.state),
  );
  const observations = new Map(
    worstLast.filter(({ id }) => id.startsWith('svc_')).map((one) => [one.id, one]),
  );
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
  return observations;
}

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place, zone } = useSession();
  const observations = useObservations(network);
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
