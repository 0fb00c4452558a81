/** The first page of a cluster whose sites are connected. */
import { siteServiceIds } from '../../../projections/verdict/roster.ts';
import { connectedText, withJoinedOutages } from '../../../projections/verdict/site-text.ts';
import type { Network, SiteMap } from '../answers.ts';
import { Canvas } from '../canvas.tsx';
import { counted } from '../format.ts';
import { MapSentence } from '../incident-list.tsx';
import { useObserved } from '../observed.ts';
import { Badge, Link } from '../parts.tsx';
import { useSession } from '../session.ts';
import { linesOf } from '../sites/lines.ts';
import { Legend, SitePicture } from '../sites/picture.tsx';
import { starHeight } from '../sites/star.ts';
import { SiteTable, sitesFound } from '../sites/table.tsx';

/** The peers and services that the map leaves out, because they are no part of a site. */
function othersText({ sites: members, services }: Network, map: SiteMap): string {
  const gateways = new Set(map.sites.flatMap((site) => site.gateways.map(({ id }) => id)));
  const links = siteServiceIds(map);
  const counts = {
    'other peer': members.filter(({ id, member }) => member && !gateways.has(id)).length,
    'other service': services.filter(({ id }) => !links.has(id)).length,
  };
  return Object.entries(counts)
    .flatMap(([noun, count]) => (count > 0 ? counted(count, noun) : []))
    .join(', ');
}

export function SiteMapPage({ network, map }: { readonly network: Network; readonly map: SiteMap }) {
  const { place, zone } = useSession();
  const { reports, story, sites } = useObserved(network);
  const lines = linesOf(sites, map.layout.links);
  const found = sitesFound(sites, map, place.search);
  const summary = reports.size === 0 ? counted(sites.length, 'site') : connectedText(sites);
  return (
    <div class="map-page">
      <section class="card map" aria-label="Map">
        <p class="heading">
          <Badge tone={place.at ? 'past' : 'up'}>{place.at ? zone.text(network.time) : 'Live'}</Badge>
          <b class="summary grow">
            {place.at ? summary.replace(' are ', ' were ').replace(' is ', ' was ') : summary}
          </b>
          <Link to={{ page: 'peers', focus: undefined, search: undefined }}>
            {othersText(network, map) || 'Peers and services'}
          </Link>
        </p>
        <MapSentence story={withJoinedOutages(story, sites)} day={network.time} />
        <Canvas height={starHeight(sites.length)}>
          {(room) => <SitePicture {...{ map, sites, lines, found, room }} />}
        </Canvas>
        <Legend lines={lines} />
      </section>
      <SiteTable sites={found ?? sites} day={network.time} />
    </div>
  );
}
