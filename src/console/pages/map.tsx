import type { Network } from '../answers.ts';
import { counted, memberNoun } from '../format.ts';
import { MapSentence } from '../incident-list.tsx';
import { NetworkMap } from '../network-map.tsx';
import { useObserved } from '../observed.ts';
import { Badge, Empty, Link, NeedsScope } from '../parts.tsx';
import { ServiceList } from '../service-list.tsx';
import { useSession } from '../session.ts';
import { IllSites } from '../site-list.tsx';
import { SiteMapPage } from './site-map.tsx';

export const MapPage = ({ network }: { readonly network: Network }) =>
  network.site_map ? (
    <SiteMapPage network={network} map={network.site_map} />
  ) : (
    <PeersPage network={network} />
  );

export function PeersPage({ network }: { readonly network: Network }) {
  const { api, place, zone } = useSession();
  const { story, observations } = useObserved(network);
  return (
    <div class="map-page">
      <IllSites network={network} observations={observations} />
      <section class="card map" aria-label="Map">
        <p class="heading">
          <Badge tone={place.at ? 'past' : 'up'}>{place.at ? zone.text(network.time) : 'Live'}</Badge>
          <span class="muted grow">
            {counted(network.sites.length, memberNoun(network))}
            {api.may('services.read') &&
              ` · ${counted(network.services.length, 'service')} · ${counted(
                network.services.reduce((sum, one) => sum + one.route_count, 0),
                'route',
              )}`}
          </span>
          {network.site_map && <Link to={{ page: 'map', focus: undefined, search: undefined }}>Sites</Link>}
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
