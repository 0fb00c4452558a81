import { isDeepStrictEqual } from 'node:util';
import { RULE_ADDED, RULE_ENDED } from '../../events/access-rules.ts';
import { NEW_EVENT_TYPES } from '../../events/release.ts';
import { EXIT } from '../../src/vocabulary/errors.ts';
import { ADDED_PEER_SETTINGS, PEER_SETTINGS, type PeerField } from '../../src/vocabulary/peer-settings.ts';
import { isVoid } from '../../src/vocabulary/reasons/conflict.ts';
import { ADDED_ROUTE_SETTINGS } from '../../src/vocabulary/route-settings.ts';
import { ADDED_SETTINGS, peersIn } from '../../src/vocabulary/service-settings.ts';
import { ADDED_SITE_SETTINGS } from '../../src/vocabulary/site-settings.ts';
import { INTERNET, namesSites, type RouteSites } from '../../src/vocabulary/sites.ts';
import type { ListedEvent, Route } from '../answers.ts';
import type { Client, Query } from '../client/client.ts';
import { Failure } from '../failure.ts';
import { isRow, show } from '../fields.ts';
import { ruleSpecOf, sitesFor } from './access/spec.ts';
import { type ClusterState, type MemberState, readService, type ServiceRow } from './cluster-state.ts';
import type { PlanRequest, WantedPeer, WantedService } from './plan.ts';
import { type PastSites, wantedSites } from './sites/past.ts';
import { sitesNamedBy, withNarrowing, withSitesRenamed } from './sites/spec.ts';
import { SERVICE_FIELDS, withPeersRenamed } from './spec.ts';

/** The events that a rollback undoes. */
const UNDONE_TYPES = new Set([
  ...['service.created', 'service.updated', 'service.deleted', 'peer.updated', 'peer.site_set'],
  ...[
    'route.added',
    'route.narrow_added',
    'route.site_added',
    'route.updated',
    'route.choice_set',
    'route.deleted',
  ],
  ...[
    'site.created',
    'site.updated',
    'site.deleted',
    'site.layout_set',
    'site.standby_hub_set',
    'site.direct_paths_set',
    'site.link_set',
  ],
  ...RULE_ADDED,
  ...RULE_ENDED,
  ...[...ADDED_SETTINGS, ...PEER_SETTINGS, ...ADDED_ROUTE_SETTINGS, ...ADDED_SITE_SETTINGS].flatMap(
    ({ added }) => added?.event ?? [],
  ),
]);

/** Who is a member is agreed between agents, so these stay; yet one of them may be the last change. */
const KEPT_TYPES = ['peer.admitted', 'peer.left', 'peer.removed'] as const;

/** The projections in the `state` of `GET /v1/replay`. */
export interface PastState extends PastSites {
  readonly peers: readonly Pick<MemberState, 'id' | PeerField>[];
  readonly services: readonly Omit<ServiceRow, 'routes'>[];
  readonly routes: readonly (Omit<Route, 'created_at' | 'version'> &
    Readonly<RouteSites & { is_derived?: true }>)[];
}

export type Change = Pick<ListedEvent, 'position' | 'correlation_id' | 'entity' | 'type'> & {
  readonly actor: { readonly kind: string };
  readonly data: unknown;
};

/** The newest group of changes: all events of one run or request. */
export interface Group {
  readonly correlationId: string;
  /** The last position before it. */
  readonly before: number;
  /** Ids of the services and peers it touched. */
  readonly touched: ReadonlySet<string>;
  readonly count: number;
  /** Where nothing of it can be undone: the newest of its events. */
  readonly kept: Change | undefined;
}

/** False for events that an agent wrote by itself, such as a new address of its host. */
export const isMade = ({ actor, type }: Change): boolean =>
  // A limited member asks in its own name for the holder of its recovery token.
  actor.kind !== 'system' && (actor.kind !== 'peer' || /^(site|service|route)\./.test(type));

const PAGE = 1_000;

const isGated = (type: string): boolean => [...NEW_EVENT_TYPES].some((gated) => gated === type);

export async function* changesNewestFirst(client: Client, range: Query = {}): AsyncGenerator<ListedEvent> {
  async function* ofTypes(types: readonly string[]) {
    const query = { type: types.join(','), order: 'desc', ...range, limit: PAGE };
    for await (const event of client.pages('/v1/events', 'events', query))
      if (!event.evidence && !event.lost?.some(isVoid)) yield event;
  }
  const types = [...UNDONE_TYPES, ...KEPT_TYPES];
  try {
    yield* ofTypes(types);
  } catch (error) {
    // During the upgrade of a cluster, an agent of 1.11 refuses the types that it does not know.
    if (!(error instanceof Failure) || error.details[0]?.pointer !== 'querystring/type') throw error;
    yield* ofTypes(types.filter((type) => !type.endsWith('.settings_set') && !isGated(type)));
  }
}

/** Every event of the newest command or run, newest first. */
export async function readNewestRun(client: Client): Promise<readonly ListedEvent[]> {
  const locks = await client.get('/v1/events', {
    query: { type: 'cluster.lock_acquired', order: 'desc', limit: PAGE },
  });
  const run: ListedEvent[] = [];
  for await (const event of changesNewestFirst(client)) {
    const [newest] = run;
    if (newest === undefined ? isMade(event) : event.correlation_id === newest.correlation_id)
      run.push(event);
    else if (newest !== undefined) {
      // A run of several transactions begins with its lock; events of other peers can lie between them.
      const start = locks.events.findLast(({ correlation_id }) => correlation_id === newest.correlation_id);
      if (event.position < (start?.position ?? (run.at(-1) ?? newest).position - PAGE)) break;
    }
  }
  return run;
}

/** The events of a run that a rollback leaves in force: membership, and the addresses and ports of peers. */
export const staysInForce = ({ type, data }: Change): boolean =>
  KEPT_TYPES.some((kept) => kept === type) ||
  type === 'peer.ports_set' ||
  (type === 'peer.updated' && isRow(data) && 'address' in data);

/** Rows of `GET /v1/events`, newest first; undefined where there is no change to undo. */
export function newestGroup(rows: readonly Change[]): Group | undefined {
  const newest = rows.find(isMade);
  if (newest === undefined) return undefined;
  const correlationId = show(newest, 'correlation_id');
  const group = rows.filter((row) => row.correlation_id === correlationId);
  return {
    correlationId,
    before: (group.at(-1) ?? newest).position - 1,
    touched: new Set(group.map(subjectOf)),
    count: group.length,
    kept: group.some((row) => UNDONE_TYPES.has(row.type)) ? undefined : newest,
  };
}

/** The service or peer an event is about; a route belongs to its service. */
function subjectOf(row: Change): string {
  const data = isRow(row.data) ? row.data : {};
  return typeof data.service_id === 'string' ? data.service_id : show(row, 'entity');
}

/**
 * What is wanted when a past state is to stand again: the past of what was touched (undefined: of everything) and the present
 * of the rest. Addresses of peers are not taken back, for hosts move; peers that joined since stay.
 * @param past `state` of `GET /v1/replay`
 * @throws Failure when a service of the past leads to a peer that is gone
 */
export function wantedPast(
  past: PastState,
  state: ClusterState,
  touched: ReadonlySet<string> | undefined,
): Omit<PlanRequest, 'state' | 'contacts'> {
  const isTouched = (id: string) => touched === undefined || touched.has(id);
  const names = new Map(state.members.map(({ id, name }) => [id, name]));
  const pastPeers = new Map(past.peers.map((row) => [show(row, 'id'), row]));
  const peers = state.members.map((member): WantedPeer => {
    const { id, name, address, api_access } = member;
    const then = isTouched(id) ? pastPeers.get(id) : undefined;
    if (then === undefined) return { id, name, address, api_access };
    // The ports have no default to return to.
    const added = ADDED_PEER_SETTINGS.flatMap(({ field, default: usual }) =>
      usual === undefined ? [] : [[field, then[field] ?? usual]],
    );
    return {
      id,
      name: show(then, 'name'),
      address,
      api_access: then.api_access,
      ...Object.fromEntries(added),
    };
  });
  const finalNames = new Map(peers.map((peer) => [peer.id ?? '', peer.name]));
  const renamed = new Map(state.members.map(({ id, name }) => [name, finalNames.get(id) ?? name]));
  const sites = wantedSites(past, state, isTouched, finalNames);
  const siteNames = new Map(sites.map(({ id, name }) => [id, name]));
  const renamedSites = new Map(state.sites?.map(({ id, name }) => [name, siteNames.get(id) ?? name]));
  const pastRoutes = past.routes.flatMap((row) => {
    if (!namesSites(row)) return row;
    const route = { ...row, source_site: row.source_site_id ?? null, dest_site: row.dest_site_id ?? null };
    // A route that had outlived its site matched nothing.
    return sitesNamedBy(route).every((id) => siteNames.has(id)) ? withSitesRenamed([route], siteNames) : [];
  });
  const routes = Map.groupBy(pastRoutes, ({ service_id }) => service_id);
  const current = new Map(state.services.map((service) => [service.id, service]));
  const pastServices = past.services
    .filter((row) => isTouched(show(row, 'id')))
    .map((row): WantedService => {
      const service = readService({ ...row, routes: routes.get(row.id) ?? [] }, finalNames);
      // A service that runs on a fallback exit may keep its removed target.
      const now = current.get(row.id);
      const then = readService({ ...row, routes: [] }, names);
      const written = SERVICE_FIELDS.filter(({ field }) => !isDeepStrictEqual(then[field], now?.[field]));
      // The ends of a connection follow from the sites.
      for (const id of (row.connects ? [] : written).flatMap(({ setting }) =>
        peersIn(setting, row[setting.field]),
      ))
        if (!names.has(id))
          throw new Failure(
            EXIT.general,
            `service '${service.name}' cannot be restored: its peer ${id} is no longer a member. ` +
              'Nothing was changed.',
          );
      const own = past.routes.find((one) => one.service_id === row.id && one.is_derived);
      const far = row.connects
        ? row.connects.to_internet
          ? INTERNET
          : (own?.dest_site_id ?? '')
        : row.site_link;
      if (far == null) return service;
      return { ...withNarrowing(service, siteNames.get(far) ?? far), isConnection: true };
    });
  const present = state.services
    .filter(({ id, connects }) => !isTouched(id) && connects === undefined)
    .map(
      (service): WantedService => ({
        ...service,
        ...withPeersRenamed(service, renamed),
        routes: withSitesRenamed(service.routes, renamedSites),
        source_peer: finalNames.get(service.source_peer_id) ?? service.source_peer,
        target_peer: finalNames.get(service.target_peer_id) ?? service.target_peer,
      }),
    );
  const wantedView = sitesFor(sites);
  return {
    isPast: true,
    peers,
    sites,
    access: {
      rules: (past.cluster?.access_rules ?? []).flatMap(
        (rule) => (isTouched(rule.key) && ruleSpecOf(wantedView, rule)) || [],
      ),
      removable: ({ key }) => isTouched(key),
    },
    services: [...present, ...pastServices],
    removable: ({ id }) => isTouched(id),
    removableSite: () => true,
  };
}
