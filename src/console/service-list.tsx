/** The services beside the map: a table with the faults first, or the one that is selected. */

import { useEffect, useRef } from 'preact/hooks';
import { choiceSuffix } from '../vocabulary/net/route-choice.ts';
import type { Network, Service, State } from './answers.ts';
import { counted, rateText, shortened, siteName } from './format.ts';
import { Badge, Empty, Link, NeedsScope, Table } from './parts.tsx';
import { isFocused, rankOf, wordOf } from './service-states.ts';
import { useSession } from './session.ts';
import { HostDetails } from './site-list.tsx';

const MOST_ROWS = 200;

interface Scene {
  readonly network: Network;
  readonly state: State;
}

const pathOf = (network: Network, service: Service): string =>
  `${siteName(network, service.source_peer_id)} → ${siteName(network, service.target_peer_id)}`;

function ServiceDetails({ service, network, state }: Scene & { readonly service: Service }) {
  const { place, go } = useSession();
  const { routes, route_count } = service;
  const now = state.services?.find(({ id }) => id === service.id);
  return (
    <div class="service">
      <div class="heading">
        <span class="muted grow">{pathOf(network, service)}</span>
        {now && <Badge tone={now.state}>{wordOf(now)}</Badge>}
      </div>
      <p class="reason" data-tone={now?.state}>
        {now?.reason ?? now?.text}
      </p>
      <ul class="settings">
        {service.settings.map(({ label, text }) => (
          <li key={label}>
            {label} <b>{text}</b>
          </li>
        ))}
      </ul>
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
      {routes.length > 0 && (
        <Table columns={['Route', 'From', 'To', 'Priority']}>
          {routes.map((route) => (
            <tr key={`${route.id} ${route.source_cidr} ${route.dest_cidr}`}>
              <td>{route.id}</td>
              <td>{route.source_cidr ?? 'any'}</td>
              <td>{(route.dest_cidr ?? 'any') + choiceSuffix(route)}</td>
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
    </div>
  );
}

function ServiceTable({ network, state: { services } }: Scene) {
  const { api, place, go } = useSession();
  const { focus, search = '' } = place;
  if (!api.may('services.read')) return <NeedsScope scope="services.read" />;
  const words = search.toLowerCase().split(/\s+/);
  const states = new Map(services?.map((one) => [one.id, one]));
  const rows = network.services
    .filter((service) => focus === undefined || isFocused(service, focus))
    .flatMap((service) => {
      const now = states.get(service.id);
      return now ? { ...now, path: pathOf(network, service), word: wordOf(now) } : [];
    })
    .filter(({ name, path, state, word }) =>
      words.every((one) => `${name} ${path} ${state} ${word}`.toLowerCase().includes(one)),
    )
    .sort(
      (a, b) => rankOf(a.state) - rankOf(b.state) || a.name.localeCompare(b.name, 'en', { numeric: true }),
    );
  return (
    <>
      <input
        type="search"
        aria-label="Find service"
        placeholder="Find by name, site or state"
        value={search}
        onInput={(event) => go({ search: event.currentTarget.value }, 'replace')}
      />
      {rows.length > 0 ? (
        <Table columns={['Service', 'Entry → exit', 'Traffic', 'State']}>
          {rows.slice(0, MOST_ROWS).map(({ id, name, path, state, word, reason, bits_per_second: rate }) => (
            <tr key={id}>
              <td title={name}>
                <Link to={{ focus: id, route: undefined }}>{shortened(name, 18)}</Link>
              </td>
              <td title={path}>{path}</td>
              <td>{rate ? rateText(rate) : ''}</td>
              <td title={reason ?? undefined}>
                <Badge tone={state}>{word}</Badge>
              </td>
            </tr>
          ))}
        </Table>
      ) : (
        <Empty>{search ? 'No service matches.' : `No service${place.at ? ' at that time' : ''}.`}</Empty>
      )}
      {rows.length > MOST_ROWS && (
        <Empty>
          {MOST_ROWS} of {counted(rows.length, 'service')}
        </Empty>
      )}
    </>
  );
}

export function ServiceList(scene: Scene) {
  const { focus } = useSession().place;
  const { sites, services } = scene.network;
  const service = services.find(({ id }) => id === focus);
  const member = scene.state.members.find(({ id }) => id === focus);
  const selected = service ?? member;
  const pair = sites.filter(({ id }) => focus?.split(',').includes(id)).map(({ name }) => name);
  const card = useRef<HTMLElement>(null);
  useEffect(() => {
    // On a phone the details stand below the map, where a tap would seem to do nothing.
    if (focus && matchMedia('(width < 900px)').matches) card.current?.scrollIntoView({ block: 'nearest' });
  }, [focus]);
  return (
    <section ref={card} class="card services" aria-label="Services">
      <div class="heading">
        <h2 class="grow">{selected?.name ?? (pair.join(' and ') || 'Services')}</h2>
        {selected && <Link to={{ page: 'traffic' }}>Plots</Link>}
        {selected && <Link to={{ page: 'audit', search: selected.name, kind: 'all' }}>History</Link>}
        {focus && <Link to={{ focus: undefined, route: undefined }}>Show all</Link>}
      </div>
      {member && <HostDetails member={member} />}
      {service ? <ServiceDetails service={service} {...scene} /> : <ServiceTable {...scene} />}
    </section>
  );
}
