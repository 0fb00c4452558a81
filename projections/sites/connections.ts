/**
 * Shows each connection of the table as a service, such as `paris-hq`, because the engines, the wire and the operator's commands know
 * traffic by service. No event creates such a service. Its ends and its route follow from the table, and events store only its settings. Pure.
 */
import { hash } from 'node:crypto';
import type { Cidr, PeerId, RouteKey, ServiceId, SiteId } from '../../src/vocabulary/brand.ts';
import { type AnyChoice, choiceOf, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { addedValues, failureActionOf } from '../../src/vocabulary/service-settings.ts';
import { sitesOfRoute } from '../../src/vocabulary/sites.ts';
import { freeName } from '../../src/vocabulary/text/free-name.ts';
import { formatHlc, timeText } from '../../src/vocabulary/time/hlc.ts';
import type {
  Connected,
  Connection,
  ConnectionRecord,
  Connections,
  Derived,
  PeerView,
  RouteView,
  ServiceView,
  SitesView,
} from '../views.ts';
import { connectionKey, connectionsAmong, endsOfSites, isToInternet, relaysOf } from './table.ts';

export const connectionSettings = (one: Connection) =>
  ({ transport_type: 'auto', keep_source: !isToInternet(one), on_failure: 'reject' }) as const;

/** The lowest, so that an operator's route to the same network wins. A direct route outranks the one to all sites. */
export const connectionPriority = ({ is_direct }: Pick<Connection, 'is_direct'>): number =>
  is_direct ? 1 : 0;

/** Whether a route of a file or a request stands for one of the two that a connection to the internet has. */
export const isInternetRoute = (
  route: AnyChoice & {
    readonly [Field in 'source_cidr' | 'source_site' | 'dest_cidr']?: string | null | undefined;
  } & { readonly priority?: number | undefined },
): boolean =>
  route.priority === 0 &&
  route.dest_cidr?.endsWith('/0') === true &&
  (route.source_cidr ?? route.source_site) == null &&
  !isNarrowed(route);

export const INTERNET_DESTINATIONS = ['0.0.0.0/0', '::/0'] as Cidr[];

const MAX_NAME_PART = 31;

const namePart = (name: string): string =>
  name.length <= MAX_NAME_PART ? name : [...name].slice(0, MAX_NAME_PART).join('');

export const connectionName = (gateway = '', site = ''): string => `${namePart(gateway)}-${namePart(site)}`;

/** The second part of a connection's name. */
export const farName = (one: Connection, sites: Pick<SitesView, 'nameOf'>): string | undefined =>
  isToInternet(one) ? 'internet' : sites.nameOf(one.to);

export const NO_CONNECTIONS: Connections = { byId: new Map(), routes: new Map() };

export interface ConnectionInputs {
  readonly sites: SitesView;
  readonly peers: readonly PeerView[];
  readonly records: ReadonlyMap<ServiceId, ConnectionRecord>;
  /** Those that operators have made. */
  readonly services: readonly ServiceView[];
}

const CROCKFORD = '0123456789ABCDEFGHJKMNPQRSTVWXYZ';
const MAX_CACHED_IDS = 20_000;
const cachedIds = new Map<string, ServiceId>();

/** Every member computes the same ID, so the hash is part of the protocol. */
export function hashedId(text: string): ServiceId {
  const known = cachedIds.get(text);
  if (known !== undefined) return known;
  const digits = [...hash('sha256', text, 'buffer').subarray(0, 25)].map((byte) => CROCKFORD[byte % 32]);
  const id = `svc_0${digits.join('')}` as ServiceId;
  if (cachedIds.size >= MAX_CACHED_IDS) cachedIds.clear();
  cachedIds.set(text, id);
  return id;
}

/** The ID that an event has bound to the connection last, or else the first unused hash of its ends. */
function idsIn(records: ConnectionInputs['records']): (connection: Connection) => ServiceId {
  const bound = new Map(
    [...records]
      .flatMap(([id, { binding }]) => (binding ? { id, binding } : []))
      .sort((a, b) => (a.binding.order < b.binding.order ? -1 : 1))
      .map(({ id, binding: { gateway_id, site_id, to_site_id } }) => [
        `${gateway_id} ${site_id} ${to_site_id}`,
        id,
      ]),
  );
  return (connection) => {
    const key = connectionKey(connection);
    let id = bound.get(key);
    for (let count = 0; id === undefined; count += 1) {
      const next = hashedId(`${key} ${count}`);
      if (!records.get(next)?.isDeleted && !records.get(next)?.binding) id = next;
    }
    return id;
  };
}

/** The time in a site's ID. Any member may have chosen it, so it is cut to a year of four digits. */
const createdAt = (site: SiteId): number =>
  [...site.slice(5, 15)].reduce((ms, digit) => ms * 32 + CROCKFORD.indexOf(digit), 0) % 2 ** 47;

export function rowsOf(
  id: ServiceId,
  connection: Connection,
  name: string,
  [target_peer_id, ...fallback_peer_ids]: readonly [PeerId, ...PeerId[]],
  record: ConnectionRecord | undefined,
): Pick<Connected, 'service' | 'routes'> {
  const { entry, from, to, dest_site_id } = connection;
  // If two sites have one network, the older route and so the older site keeps it.
  const created_hlc = record?.created_hlc ?? formatHlc(Math.max(createdAt(from), createdAt(to)), 0);
  const created_at = timeText(created_hlc);
  const settings = { ...connectionSettings(connection), ...record?.settings };
  const service: ServiceView = {
    id,
    name,
    source_peer_id: entry,
    target_peer_id,
    transport_type: settings.transport_type,
    requires_interface: settings.requires_interface ?? false,
    desired_ipv4_cidr: settings.desired_ipv4_cidr ?? null,
    desired_ipv6_cidr: settings.desired_ipv6_cidr ?? null,
    fully_transparent: settings.fully_transparent ?? false,
    bandwidth_limit_mbps: settings.bandwidth_limit_mbps ?? 0,
    on_failure: failureActionOf(settings),
    ...addedValues({ ...settings, fallback_peer_ids }),
    connects: { site_id: from, to_site_id: to, ...(isToInternet(connection) && { to_internet: true }) },
    created_at,
    updated_at: record?.updated_at ?? created_at,
    created_hlc,
    version: record?.version ?? 0,
  };
  const whole = {
    key: id.replace('svc', 'rte'),
    number: 1,
    source_site_id: null,
    source_cidr: null,
    protocol: null,
    ports: null,
    include_local: false,
  };
  const stated = isToInternet(connection)
    ? INTERNET_DESTINATIONS.map((dest_cidr, at) => ({
        ...whole,
        ...{ key: hashedId(`${id} ${dest_cidr}`).replace('svc', 'rte'), number: at + 1, dest_cidr },
      }))
    : (record?.binding?.routes ?? [whole]).map((route) => ({ ...route, dest_cidr: null, dest_site_id }));
  const routes = stated.map(
    (route): RouteView => ({
      key: route.key as RouteKey,
      id: route.number,
      service_id: id,
      priority: connectionPriority(connection),
      source_cidr: route.source_cidr as Cidr | null,
      dest_cidr: route.dest_cidr,
      ...(route.dest_cidr && { include_site: false }),
      created_at,
      created_hlc,
      version: 1,
      include_local: route.include_local,
      ...choiceOf<Cidr>(route),
      ...sitesOfRoute(route),
      is_derived: true,
    }),
  );
  return { service, routes };
}

/** @param previous lends its rows to the connections that have not changed */
export function deriveConnections(inputs: ConnectionInputs, previous = NO_CONNECTIONS): Connections {
  const { sites, peers, records, services } = inputs;
  const [idOf, endsOf] = [idsIn(records), endsOfSites(sites, peers)];
  const peerNames = new Map(peers.map(({ id, name }) => [id, name]));
  const all = connectionsAmong(sites, endsOf).map((connection) => ({ connection, id: idOf(connection) }));
  const taken = new Set([
    ...services.map(({ name }) => name),
    ...all.flatMap(({ id }) => records.get(id)?.settings.name ?? []),
  ]);
  const byId = new Map<ServiceId, Derived>();
  const routes = new Map<RouteKey, RouteView>();
  for (const { connection, id } of all) {
    const [target, ...partners] = endsOf(connection.to);
    if (target === undefined) continue;
    const exits = [target, ...partners, ...relaysOf(sites, connection)] as const;
    const record = records.get(id);
    const name =
      record?.settings.name ??
      freeName(connectionName(peerNames.get(connection.entry), farName(connection, sites)), (one) =>
        taken.has(one),
      );
    taken.add(name);
    const terms = `${connection.dest_site_id} ${connection.is_direct} ${exits} ${name}`;
    const known = previous.byId.get(id);
    const derived =
      known?.terms === terms && known.record === record
        ? known
        : { ...connection, ...rowsOf(id, connection, name, exits, record), terms, record };
    byId.set(id, derived);
    for (const route of derived.routes) routes.set(route.key, route);
  }
  return { byId, routes };
}
