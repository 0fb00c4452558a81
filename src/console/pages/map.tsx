import { useState } from 'preact/hooks';
import { utcText } from '../../../events/moment.ts';
import type { Network, Observation, Observations, Service } from '../answers.ts';
import { counted, siteName } from '../format.ts';
import { NetworkMap, WORST_FIRST } from '../network-map.tsx';
import { Badge, Empty, Link, NeedsScope, Table } from '../parts.tsx';
import { useAnswer, useLoad, useSession } from '../session.ts';

const MOST_SERVICES = 30;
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

function ServiceCard({
  service,
  network,
  seen,
}: {
  readonly service: Service;
  readonly network: Network;
  readonly seen: Observation | undefined;
}) {
  const { place, go } = useSession();
  const { id, name, routes, route_count } = service;
  return (
    <li class="service">
      <div class="heading">
        <h3>
          <Link to={{ focus: id, route: undefined }}>{name}</Link>
        </h3>
        <span class="muted grow">
          {siteName(network, service.source_peer_id)} → {siteName(network, service.target_peer_id)}
        </span>
        <Badge tone={seen?.state ?? 'unknown'} />
      </div>
      {seen?.reason && (
        <p class="reason" data-tone={seen.state}>
          {seen.reason}
        </p>
      )}
      <ul class="settings">
        {service.settings.map(({ label, text }) => (
          <li key={label}>
            {label} <b>{text}</b>
          </li>
        ))}
      </ul>
      {place.focus === id && (
        <label>
          Find route
          <input
            type="search"
            placeholder="10.1."
            maxLength={64}
            value={place.route ?? ''}
            onInput={(event) => go({ route: event.currentTarget.value }, 'replace')}
          />
        </label>
      )}
      {routes.length > 0 && (
        <Table columns={['Route', 'From', 'To', 'Priority']}>
          {routes.map((route) => (
            <tr key={route.id}>
              <td>{route.id}</td>
              <td>{route.source_cidr ?? 'any'}</td>
              <td>{route.dest_cidr ?? 'any'}</td>
              <td>{route.priority}</td>
            </tr>
          ))}
        </Table>
      )}
      {route_count === 0 && <p class="muted">No routes.</p>}
      {routes.length < route_count && (
        <p class="muted">
          {routes.length} of {counted(route_count, 'route')}
        </p>
      )}
    </li>
  );
}

export function MapPage({ network }: { readonly network: Network }) {
  const { api, place, go } = useSession();
  const [zoomed, setZoomed] = useState(false);
  const observations = useObservations(network);
  const { focus, search = '' } = place;
  const selected = [...network.sites, ...network.services].find(({ id }) => id === focus);
  const services = network.services.filter(
    (one) =>
      focus === one.id ||
      ([undefined, one.source_peer_id, one.target_peer_id].includes(focus) &&
        one.name.toLowerCase().includes(search.toLowerCase())),
  );
  const rank = ({ id }: Service) => WORST_FIRST.indexOf(observations.get(id)?.state ?? 'unknown');
  // A shortened list must not hide a service that is down.
  if (services.length > MOST_SERVICES) services.sort((a, b) => rank(a) - rank(b));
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
          <button type="button" aria-pressed={zoomed} onClick={() => setZoomed(!zoomed)}>
            Zoom
          </button>
        </p>
        <div class="canvas">
          {network.sites.length > 0 ? (
            <NetworkMap zoomed={zoomed} network={network} observations={observations} />
          ) : api.may('peers.read') ? (
            <Empty>This host was in no cluster at that time.</Empty>
          ) : (
            <NeedsScope scope="peers.read" />
          )}
        </div>
      </section>
      <section class="card services" aria-label="Services">
        <div class="heading">
          <h2 class="grow">{selected?.name ?? 'Services'}</h2>
          {selected && <Link to={{ page: 'traffic' }}>Plots</Link>}
          {selected && <Link to={{ page: 'audit', search: selected.name }}>History</Link>}
          {focus && <Link to={{ focus: undefined, route: undefined }}>Show all</Link>}
        </div>
        {selected && 'place' in selected && (
          <p class="reason" data-tone="down">
            {observations.get(selected.id)?.reason}
          </p>
        )}
        {(network.services.length > MOST_SERVICES || search) && (
          <label>
            Find service
            <input
              type="search"
              value={search}
              onInput={(event) => go({ search: event.currentTarget.value }, 'replace')}
            />
          </label>
        )}
        <ul>
          {services.slice(0, MOST_SERVICES).map((one) => (
            <ServiceCard key={one.id} service={one} network={network} seen={observations.get(one.id)} />
          ))}
        </ul>
        {services.length > MOST_SERVICES && (
          <Empty>
            {MOST_SERVICES} of {counted(services.length, 'service')}
          </Empty>
        )}
        {services.length === 0 &&
          (api.may('services.read') ? (
            <Empty>No service{place.at && ' at that time'}.</Empty>
          ) : (
            <NeedsScope scope="services.read" />
          ))}
      </section>
    </div>
  );
}
