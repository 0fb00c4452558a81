/**
 * The events about services and routes, with those that a change of the sites implies. No event creates a connection between sites or
 * sets its ends, yet the history asks the same questions about it as about any service. An implied event has the envelope of its
 * cause, so a fold that has the cause takes it for a duplicate.
 */

import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader, ReadFilter } from '../../events/log/contract.ts';
import type { PeerId, Position, ServiceId } from '../../src/vocabulary/brand.ts';
import { fullChoice } from '../../src/vocabulary/net/route-choice.ts';
import { RELEASED_FIELDS } from '../../src/vocabulary/service-settings.ts';
import { LAYOUT_TYPES } from '../../src/vocabulary/sites.ts';
import { Fold } from '../fold.ts';
import { NO_CONNECTIONS } from '../sites/connections.ts';
import type { Connections } from '../views.ts';

export type ServiceLog = Pick<LogReader, 'pages' | 'claims'>;

/** With the events of membership, these decide which connections exist and which IDs they have. */
export const CONNECTION_TYPES = [
  ...[
    'site.created',
    'site.deleted',
    'site.services_retired',
    'site.settings_set',
    'peer.site_set',
    ...LAYOUT_TYPES.filter((type) => type !== 'site.direct_paths_set'),
  ],
  ...['service.connection_set', 'service.deleted'],
];

const FOLDED = Object.entries(CATALOGUE).flatMap(([type, { stream }]) =>
  stream === 'config' &&
  /^(site\.|service\.|peer\.(registered|admitted|left|removed|updated|site_set)$)/.test(type)
    ? type
    : [],
);

function isCause({ type, data }: AnyEvent): boolean {
  if (type === 'peer.admitted') return Boolean(data.readmits?.length);
  if (type === 'peer.updated' || type === 'site.updated') return 'name' in data;
  return type === 'peer.left' || type === 'peer.removed' || CONNECTION_TYPES.includes(type);
}

/** The log, as far as it was read. */
interface Reading {
  readonly fold: Fold;
  readonly claims: number;
  last: AnyEvent | undefined;
  /** The transaction that is being read. It is not folded yet. */
  transaction: AnyEvent[];
  /** By new site, the cause of its connections, until they are derived. */
  readonly joins: Map<string, AnyEvent>;
  connections: Connections;
  readonly events: AnyEvent[];
  readonly byService: Map<string, AnyEvent[]>;
}

const ENDS = ['name', 'source_peer_id', 'target_peer_id'] as const;

/** @param last the cause of whatever no new site explains */
function derive(reading: Reading, last = [...reading.joins.values()].at(-1)): void {
  const { fold, joins, connections: was, events } = reading;
  if (last === undefined) return;
  const [is, earlier] = [fold.connections(), events.length];
  reading.connections = is;
  function imply(service: string, type: string, data: object, entity = service): void {
    const { from = '', to = '' } = is.byId.get(service as ServiceId) ?? {};
    const [cause = last] = [from, to]
      .flatMap((site) => joins.get(site) ?? [])
      .sort((a, b) => b.position - a.position);
    const event = { ...cause, type, entity, data } as AnyEvent;
    events.push(event);
    reading.byService.getOrInsert(service, []).push(event);
  }
  for (const id of was.byId.keys())
    if (!is.byId.has(id) && !fold.stored.services.history(id)?.deleted) imply(id, 'service.deleted', {});
  for (const [id, now] of is.byId) {
    const [known, { service }] = [was.byId.get(id), now];
    if (known === now) continue;
    const before = known?.service ?? fold.stored.services.get(id);
    const fields = before ? ENDS.filter((field) => before[field] !== service[field]) : RELEASED_FIELDS;
    const settings = Object.fromEntries(fields.map((field) => [field, service[field]]));
    if (fields.length > 0) imply(id, before ? 'service.updated' : 'service.created', settings);
    const { fallback_peer_ids = [] } = service;
    if (String(before?.fallback_peer_ids ?? '') !== String(fallback_peer_ids))
      imply(id, 'service.fallbacks_set', { fallback_peer_ids });
    for (const {
      key,
      id: number,
      priority,
      source_cidr,
      source_site_id = null,
      dest_site_id,
      ...route
    } of now.routes) {
      if (was.routes.has(key) && was.routes.get(key)?.dest_site_id === dest_site_id) continue;
      const data = { service_id: id, number, priority, source_cidr, dest_cidr: route.dest_cidr };
      if (dest_site_id == null) imply(id, 'route.added', data, key);
      else
        imply(id, 'route.site_added', { ...data, source_site_id, dest_site_id, ...fullChoice(route) }, key);
    }
  }
  for (const event of events.splice(earlier).sort((a, b) => a.position - b.position)) events.push(event);
  joins.clear();
}

/** Deriving the connections costs as much as there are sites. A new site changes no other connection, so a series of them shares that work. */
function endTransaction(reading: Reading): void {
  const events = reading.transaction.splice(0);
  const causes = events.filter(isCause);
  const site = causes.find(({ type }) => type === 'site.created')?.entity;
  const isJoin = causes.every(({ type, entity, data }) =>
    type === 'peer.site_set'
      ? data.site_id === site &&
        reading.fold.peers.history(entity as PeerId)?.registers.stamps.site_id === undefined
      : entity === site,
  );
  if (!isJoin || events.some(({ type }) => type.startsWith('service.'))) derive(reading);
  let cause: AnyEvent | undefined;
  for (const event of events) {
    // A change of the sites explains more than the bookkeeping that follows it.
    const isFirst = cause === undefined || !/^service\.|_retired$/.test(event.type);
    if (reading.fold.apply(event) && isCause(event) && isFirst) cause = event;
  }
  if (cause && isJoin && site) reading.joins.set(site, cause);
  else if (cause) derive(reading, cause);
}

const readings = new WeakMap<ServiceLog['claims'], Reading>();

const firstOf = (log: ServiceLog, filter: ReadFilter): AnyEvent | undefined =>
  log.pages({ ...filter, limit: 1 }).next().value?.[0];

/** Reads only the events that are new since the last call. It yields an empty page after each step, so that the caller can pause. */
function* read(log: ServiceLog): Generator<readonly AnyEvent[], Reading | undefined> {
  if (firstOf(log, { types: ['site.services_retired'] }) === undefined) return undefined;
  const claims = log.claims();
  let reading = readings.get(log.claims);
  const last = reading?.last;
  const isSameLog = last && firstOf(log, { after: (last.position - 1) as Position })?.hash === last.hash;
  if (reading === undefined || reading.claims !== claims.length || !isSameLog) {
    const fold = new Fold(claims);
    reading = {
      fold,
      claims: claims.length,
      last: undefined,
      transaction: [],
      joins: new Map(),
      connections: NO_CONNECTIONS,
      events: [],
      byService: new Map(),
    };
    readings.set(log.claims, reading);
  }
  for (; ; yield []) {
    const after = reading.last?.position ?? (0 as Position);
    const [page = []] = log.pages({ types: FOLDED, after, limit: 32 });
    for (const event of page) {
      if (event.correlation_id !== reading.last?.correlation_id) endTransaction(reading);
      reading.last = event;
      reading.transaction.push(event);
    }
    if (page.length > 0) continue;
    endTransaction(reading);
    derive(reading);
    return reading;
  }
}

type Filter = Pick<ReadFilter, 'types' | 'entity' | 'service' | 'stream' | 'after' | 'setsNetwork'>;

/** Only the implied events, oldest first. Some pages are empty. */
export function* impliedPages(log: ServiceLog, filter: Filter): Generator<readonly AnyEvent[]> {
  const reading = yield* read(log);
  const { types, entity, after = 0 } = filter;
  const service = filter.service ?? (entity?.startsWith('svc_') ? entity : undefined);
  const all = service === undefined ? reading?.events : reading?.byService.get(service);
  yield (all ?? []).filter(
    (one) =>
      one.position > after && (entity ?? one.entity) === one.entity && (types?.includes(one.type) ?? true),
  );
}

/** `log.pages` with the implied events, each behind its cause. Some pages are empty. */
export function* servicePages(log: ServiceLog, filter: Filter): Generator<readonly AnyEvent[]> {
  let implied: AnyEvent[] = [];
  for (const page of impliedPages(log, filter)) {
    implied = [...page];
    yield [];
  }
  for (const page of log.pages(filter)) {
    const due = implied.splice(
      0,
      implied.findLastIndex(({ position }) => position < (page.at(-1)?.position ?? 0)) + 1,
    );
    yield due.length === 0 ? page : [...page, ...due].sort((a, b) => a.position - b.position);
  }
  yield implied;
}
