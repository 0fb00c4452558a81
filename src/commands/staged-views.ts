import { addsRule } from '../../events/access-rules.ts';
import type { EventData } from '../../events/catalogue.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { withConnections } from '../../projections/sites/with-connections.ts';
import type {
  AccessRuleView,
  Collection,
  ConnectionRecord,
  PeerView,
  RouteView,
  ServiceView,
  StoredServices,
  Views,
} from '../../projections/views.ts';
import { isPause, type Work } from '../scheduling/slices.ts';
import type { Hlc, PeerId, RouteKey, ServiceId, SiteId } from '../vocabulary/brand.ts';
import { type AnyChoice, choiceOf } from '../vocabulary/net/route-choice.ts';
import { SETS_PEER } from '../vocabulary/peer-settings.ts';
import { type AddedRouteSettings, addedOfRoute, setsRoutes } from '../vocabulary/route-settings.ts';
import { fieldsWrittenBy, routeWithoutAdded } from '../vocabulary/service-settings.ts';
import { type RouteSites, sitesOfRoute } from '../vocabulary/sites.ts';
import { stageSites } from './staged-sites.ts';

/** Views as they will be once events that are decided on are in the log, for the next decision of the same transaction. */
export interface StagedViews {
  readonly views: Views;
  staging(events: readonly AnyNewEvent[]): Work;
}

interface Overlay<K, V> extends Collection<K, V> {
  put(id: K, row: V): void;
  delete(id: K): void;
}

function overlay<K, V extends { readonly id: K }>(base: Collection<K, V>): Overlay<K, V> {
  /** A copy of all rows, made at the first change. */
  let copy: Map<K, V> | undefined;
  let listed: readonly V[] | undefined;
  function rows(): Map<K, V> {
    listed = undefined;
    copy ??= new Map(base.list().map((row) => [row.id, row]));
    return copy;
  }
  return {
    get: (id) => (copy ?? base).get(id),
    list() {
      listed ??= copy && [...copy.values()];
      return listed ?? base.list();
    },
    get size() {
      return (copy ?? base).size;
    },
    put: (id, row) => void rows().set(id, row),
    delete: (id) => void rows().delete(id),
  };
}

/** The views with one peer added or changed. */
export const withPeer = (base: Views, peer: PeerView): Views => stageViews(base, [peer]).views;

/** Whether an event has a staged form. Other events change no route, role or network. */
export const isStaged = ({ type }: AnyNewEvent): boolean =>
  SETS_PEER.includes(type) ||
  /^(service\.|route\.|site\.|access\.|peer\.(site_set|limited|raised|removed|left)$)/.test(type);

const prefixKey = (service: ServiceId, source: string | null, dest: string | null): string =>
  `${service} ${source} ${dest}`;

/** What a row gets from the log, which has not seen it yet; no decision reads it. */
const UNWRITTEN = { created_at: '', created_hlc: '' as Hlc, version: 0 } as const;

/** Sorts after every reading of the clock, so that a new route ranks as it will in the log. */
const youngest = (count: number): Hlc => `~${String(count).padStart(9, '0')}` as Hlc;

export function stageViews(base: Views, givenPeers: readonly PeerView[] = []): StagedViews {
  const services = overlay<ServiceId, ServiceView>(base.stored.services);
  const stagedRecords = new Map<ServiceId, ConnectionRecord>();
  /** Undefined after a change of a record. */
  let recordsNow: ReturnType<StoredServices['records']> | undefined;
  const peers = overlay<PeerId, PeerView>(base.peers);
  for (const peer of givenPeers) peers.put(peer.id, peer);
  const { sites, hasTable, stage: stageSite, touch } = stageSites(base, peers);
  let accessRules: readonly AccessRuleView[] | undefined;
  let nextRule: number | undefined;
  /** Routes that change, by service and number; undefined: deleted. */
  const routes = new Map<ServiceId, Map<number, RouteView | undefined>>();
  const next = new Map<ServiceId, number>();
  const added = new Map<RouteKey, RouteView>();
  /** Every row that was staged, by `prefixKey`. A later change may have replaced it. */
  const byPrefixes = new Map<string, RouteView[]>();

  const isLive = (service: ServiceId): boolean => joined.services.get(service) !== undefined;
  const stagedRoutes = (service: ServiceId): Map<number, RouteView | undefined> => {
    const staged = routes.get(service) ?? new Map<number, RouteView | undefined>();
    routes.set(service, staged);
    return staged;
  };
  const put = (row: RouteView): void => {
    stagedRoutes(row.service_id).set(row.id, row);
    const key = prefixKey(row.service_id, row.source_cidr, row.dest_cidr);
    const rows = byPrefixes.get(key);
    if (rows === undefined) byPrefixes.set(key, [row]);
    else rows.push(row);
  };
  function* eachOf(service: ServiceId): Iterable<RouteView> {
    if (!isLive(service)) return;
    const staged = routes.get(service);
    for (const route of base.stored.routes.eachOf(service)) if (!staged?.has(route.id)) yield route;
    for (const route of staged?.values() ?? []) if (route !== undefined) yield route;
  }
  const byNumber = (service: ServiceId, number: number): RouteView | undefined => {
    const staged = routes.get(service);
    if (!isLive(service)) return undefined;
    return staged?.has(number) ? staged.get(number) : base.stored.routes.byNumber(service, number);
  };
  const countOf = (service: ServiceId): number => {
    if (!isLive(service)) return 0;
    let count = base.stored.routes.countOf(service);
    for (const [number, route] of routes.get(service) ?? [])
      count +=
        Number(route !== undefined) - Number(base.stored.routes.byNumber(service, number) !== undefined);
    return count;
  };
  const withPrefixes = (
    service: ServiceId,
    source: string | null,
    dest: string | null,
  ): readonly RouteView[] => {
    if (!isLive(service)) return [];
    const staged = routes.get(service);
    return [
      ...base.stored.routes.withPrefixes(service, source, dest).filter(({ id }) => !staged?.has(id)),
      ...(byPrefixes.get(prefixKey(service, source, dest)) ?? []).filter(
        (row) => staged?.get(row.id) === row,
      ),
    ];
  };
  const nextNumber = (service: ServiceId): number =>
    next.get(service) ?? base.stored.routes.nextNumber(service);
  const byKey = (key: RouteKey): RouteView | undefined => {
    const route = base.stored.routes.get(key) ?? added.get(key);
    return route && byNumber(route.service_id, route.id);
  };

  /** As `recordOf` in projections/folds/services.ts. */
  function stageRecord(id: ServiceId, event: AnyNewEvent): void {
    const row = services.get(id);
    const known = stagedRecords.get(id) ?? base.stored.records().get(id);
    if (
      known === undefined &&
      event.type !== 'service.connection_set' &&
      (row || event.type === 'service.created')
    )
      return;
    const record = known ?? {
      // A row omits a default, and a connection has another one.
      settings: row ? { keep_source: false, ...row } : {},
      version: 0,
      ...(row?.created_hlc && { created_hlc: row.created_hlc }),
    };
    const { name: _, ...unnamed } = record.settings;
    if (event.type === 'service.deleted')
      stagedRecords.set(id, { settings: {}, version: 0, isDeleted: true });
    else if (event.type === 'service.connection_set')
      stagedRecords.set(id, {
        ...record,
        settings: unnamed,
        binding: { ...event.data, order: youngest(stagedRecords.size) },
      });
    else if (fieldsWrittenBy(event.type).length > 0)
      stagedRecords.set(id, {
        ...record,
        settings: { ...record.settings, ...(event.data as Partial<ServiceView>) },
      });
    recordsNow = undefined;
  }

  function stageService(id: ServiceId, event: AnyNewEvent): void {
    stageRecord(id, event);
    if (event.type === 'service.created') {
      const { on_failure = 'direct', ...settings } = event.data as EventData['service.created'];
      services.put(id, { ...settings, id, on_failure, updated_at: '', ...UNWRITTEN } as ServiceView);
    } else if (fieldsWrittenBy(event.type).length > 0) {
      const row = services.get(id);
      if (row !== undefined) services.put(id, { ...row, ...(event.data as Partial<ServiceView>) });
    } else if (event.type === 'service.deleted') services.delete(id);
  }

  function stageRoute(key: RouteKey, event: AnyNewEvent): void {
    const data = event.data as EventData['route.added'] & AnyChoice & RouteSites;
    const service = data.service_id as ServiceId;
    if (addsRoute(event)) {
      const { number, priority, source_cidr, dest_cidr } = data;
      const row = {
        key,
        id: number,
        service_id: service,
        priority,
        source_cidr,
        dest_cidr,
        ...choiceOf(data),
        ...sitesOfRoute(data),
        ...UNWRITTEN,
        created_hlc: youngest(added.size),
      } as RouteView;
      next.set(service, Math.max(nextNumber(service), number + 1));
      added.set(key, row);
      put(row);
      return;
    }
    const row = byKey(key);
    if (row === undefined) return;
    if (event.type === 'route.deleted') stagedRoutes(service).set(row.id, undefined);
    else put({ ...row, ...(event.data as Partial<RouteView>) });
  }

  function stageRule(event: AnyNewEvent): void {
    const others = (accessRules ?? base.accessRules()).filter(({ key }) => key !== event.entity);
    accessRules = others;
    if (!addsRule(event)) return;
    const { number, ...rule } = event.data;
    accessRules = [...others, { key: event.entity, id: number, ...rule, created_at: '' } as AccessRuleView];
    nextRule = number + 1;
  }

  function* stageSetting(data: AddedRouteSettings & { readonly routes: readonly string[] }): Work {
    for (const [index, key] of data.routes.entries()) {
      if (isPause(index)) yield;
      const route = byKey(key as RouteKey);
      if (route === undefined) continue;
      const settings = addedOfRoute<never>(({ field }) => (field in data ? data : route)[field] ?? undefined);
      put({ ...settings, ...(routeWithoutAdded(route) as RouteView) });
    }
  }

  const stored: StoredServices = {
    services,
    records() {
      if (stagedRecords.size === 0) return base.stored.records();
      recordsNow ??= new Map([...base.stored.records(), ...stagedRecords]);
      return recordsNow;
    },
    routes: {
      get: byKey,
      byNumber,
      meaningsOf: (service, number) => base.stored.routes.meaningsOf(service, number),
      numberOf: (key) => added.get(key)?.id ?? base.stored.routes.numberOf(key),
      eachOf,
      ofService: (service) => [...eachOf(service)],
      countOf,
      withPrefixes,
      nextNumber,
      get size() {
        return services.list().reduce((sum, { id }) => sum + countOf(id), 0);
      },
    },
  };
  const joined = withConnections({ stored, sites, peers, hasTable, previous: base.connections });

  return {
    views: {
      cluster: base.cluster,
      license: base.license,
      admission: base.admission,
      roles: base.roles,
      sites,
      accessRules: () => accessRules ?? base.accessRules(),
      accessNumbers: () => ({
        addedAs: (key) => base.accessNumbers().addedAs(key),
        expiring: () => base.accessNumbers().expiring(),
        next: nextRule ?? base.accessNumbers().next,
        numberOf: (key) => base.accessNumbers().numberOf(key),
        meaningsOf: (number) => base.accessNumbers().meaningsOf(number),
      }),
      untrustedLicense: base.untrustedLicense,
      credentials: base.credentials,
      peers,
      stored,
      ...joined,
    },
    *staging(events) {
      // The setting precedes a new route in the log, and can only be staged after it.
      const isSetting = (event: AnyNewEvent) => Number(setsRoutes(event));
      for (const [index, event] of events.toSorted((a, b) => isSetting(a) - isSetting(b)).entries()) {
        if (isPause(index)) yield;
        const { type, entity } = event;
        const formerSite = peers.get(entity as PeerId)?.site_id;
        if (type.startsWith('service.')) stageService(entity as ServiceId, event);
        else if (setsRoutes(event)) yield* stageSetting(event.data);
        else if (type.startsWith('route.')) stageRoute(entity as RouteKey, event);
        else if (type.startsWith('site.')) stageSite(event);
        else if (type.startsWith('access.')) stageRule(event);
        else if (event.type === 'peer.site_set') {
          const {
            site_id: _site,
            is_active_gateway: _active,
            ...row
          } = peers.get(entity as PeerId) as PeerView;
          peers.put(row.id, {
            ...row,
            ...(event.data.site_id !== null && { site_id: event.data.site_id as SiteId }),
          });
        } else if (event.type === 'peer.client_networks_set') {
          const site = peers.get(entity as PeerId)?.site_id;
          for (const row of peers.list())
            if (row.id === entity || (site !== undefined && row.site_id === site))
              peers.put(row.id, { ...row, ...event.data });
        } else if (SETS_PEER.includes(type)) {
          const row = peers.get(entity as PeerId);
          const { version: _, ...settings } = event.data as EventData['peer.updated'];
          if (row !== undefined) peers.put(row.id, { ...row, ...settings });
        } else if (event.type === 'peer.limited' || event.type === 'peer.raised') {
          const { role: _role, reach: _reach, ...row } = peers.get(entity as PeerId) as PeerView;
          peers.put(
            row.id,
            event.type === 'peer.raised' ? row : { ...row, role: 'limited', reach: event.data.reach },
          );
        } else if (type === 'peer.removed' || type === 'peer.left') {
          const row = peers.get(entity as PeerId);
          if (row !== undefined)
            peers.put(row.id, { ...row, membership: type === 'peer.left' ? 'left' : 'removed' });
        } else throw new TypeError(`${type} has no staged form`);
        if (type.startsWith('peer.'))
          for (const site of [formerSite, peers.get(entity as PeerId)?.site_id]) touch(site);
      }
    },
  };
}

/** Collects the events of several decisions, each of which sees the earlier ones. */
export function transactionOn(base: Views) {
  const { views, staging } = stageViews(base);
  const events: AnyNewEvent[] = [];
  function* add(decided: readonly AnyNewEvent[]): Work {
    yield* staging(decided.filter(isStaged));
    events.push(...decided);
  }
  return { base, views, events, add };
}

export type Transaction = ReturnType<typeof transactionOn>;
