/** The map. Beside it stand the sites, or on the page `peers` and in a cluster without sites, the services. */
import type { Network, State } from '../answers.ts';
import { Canvas } from '../canvas.tsx';
import { useClusterState } from '../cluster.ts';
import { counted } from '../format.ts';
import { MapSentence } from '../incident-list.tsx';
import { Badge, Empty, Link, NeedsScope, Pending, Problem } from '../parts.tsx';
import { ServiceList } from '../service-list.tsx';
import { useSession } from '../session.ts';
import { IllHosts } from '../site-list.tsx';
import { linesBetween, nodesFound, nodesOf } from '../sites/nodes.ts';
import { Legend, Picture } from '../sites/picture.tsx';
import { starHeight } from '../sites/star.ts';
import { SiteTable } from '../sites/table.tsx';
import { WaitingHosts } from '../waiting-hosts.tsx';

function countsOf({ sites, services }: Network, { services: visible }: State): string {
  const routes = services.reduce((sum, one) => sum + one.route_count, 0);
  const more = visible ? [counted(services.length, 'service'), counted(routes, 'route')] : [];
  return [counted(sites.length, 'site'), ...more].join(' · ');
}

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place, zone } = useSession();
  const { data: state, error, stale } = useClusterState(place.page === 'peers');
  if (!api.may('peers.read') && !api.may('services.read')) return <NeedsScope scope="peers.read" />;
  if (state === undefined) return <Pending error={error} />;
  const showsSites = state.sites !== undefined && place.page !== 'peers';
  const nodes = nodesOf(network, state);
  const lines = linesBetween(nodes, network, state);
  const service = network.services.find(({ id }) => id === place.focus);
  const ends = service ? [service.source_peer_id, service.target_peer_id] : place.focus?.split(',');
  const selected = nodes.filter(({ members }) => members.some(({ id }) => ends?.includes(id)));
  const found = showsSites ? nodesFound(nodes, place.search) : selected.length > 0 ? selected : undefined;
  const other = { page: showsSites ? 'peers' : 'map', focus: undefined, search: undefined };
  return (
    <div class="map-page" aria-busy={stale}>
      {!showsSites && <IllHosts members={state.members} />}
      {showsSites && state.waiting_hosts && <WaitingHosts hosts={state.waiting_hosts} />}
      <section class="card map" aria-label="Map">
        <p class="heading">
          <Badge tone={place.at ? 'past' : 'up'}>{place.at ? zone.text(network.time) : 'Live'}</Badge>
          {state.summary ? (
            <b class="summary grow">{state.summary}</b>
          ) : (
            <span class="muted grow">{countsOf(network, state)}</span>
          )}
          {state.sites && <Link to={other}>{showsSites ? 'Services' : 'Sites'}</Link>}
        </p>
        <Problem error={error} />
        <MapSentence problems={state.problems} day={network.time} />
        {nodes.length === 0 ? (
          <Empty>This host was not in a cluster at that time.</Empty>
        ) : (
          <Canvas height={starHeight(nodes.length)}>
            {(room) => <Picture {...{ nodes, lines, found, room }} />}
          </Canvas>
        )}
        <Legend lines={lines} />
      </section>
      {showsSites ? (
        <SiteTable sites={(found ?? nodes).flatMap(({ site }) => site ?? [])} day={network.time} />
      ) : (
        <ServiceList network={network} state={state} />
      )}
    </div>
  );
}
