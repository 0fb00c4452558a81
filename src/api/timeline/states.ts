/** The network at a position of the log, and the difference between two positions. */

import type { Static } from 'typebox';
import { CATALOGUE, isKnownType } from '../../../events/catalogue.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { reasonOf } from '../../../events/explanation.ts';
import { labelOf, valueText } from '../../../events/text/narration.ts';
import { tellLate } from '../../../events/time/late-changes.ts';
import { lateIn } from '../../../events/time/two-times.ts';
import type { ItemChange } from '../../../projections/history/difference.ts';
import type { EventMark } from '../../../projections/history/event-mark.ts';
import { namesIn } from '../../../projections/names.ts';
import { VIEW_NAMES } from '../../../projections/projection-names.ts';
import { matchesOf } from '../../../projections/sites/matches.ts';
import type { RouteView, Views } from '../../../projections/views.ts';
import { isMember } from '../../commands/peers.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { Position, RouteKey } from '../../vocabulary/brand.ts';
import { CHOICE_FIELDS, choiceOf } from '../../vocabulary/net/route-choice.ts';
import { ADDED_PEER_SETTINGS } from '../../vocabulary/peer-settings.ts';
import { ADDED_ROUTE_SETTINGS } from '../../vocabulary/route-settings.ts';
import { SERVICE_FIELDS, SETTINGS } from '../../vocabulary/service-settings.ts';
import { isDefault } from '../../vocabulary/setting.ts';
import { ADDED_SITE_SETTINGS } from '../../vocabulary/site-settings.ts';
import type { LateChanges } from '../../vocabulary/text/late-text.ts';
import type { ApiContext } from '../context.ts';
import type { TimelineDifference, TimelineState } from '../schemas/timeline.ts';
import { search } from './events.ts';
import type { Reader } from './reader.ts';
import { siteMapOf } from './site-map.ts';

const FIRST_ROUTES = 4;
const MOST_ROWS = 200;
const MAX_OTHER_EVENTS = 20;

/** The only fields that leave: a field that a view gains later stays private until it is listed here. */
const SHOWN = {
  peers: [
    'name',
    'address',
    ...ADDED_PEER_SETTINGS.map(({ field }) => field),
    'site_id',
    'api_access',
    'membership',
    'agent_version',
  ],
  services: SERVICE_FIELDS,
  routes: [
    'id',
    'service_id',
    'source_cidr',
    'dest_cidr',
    'source_site_id',
    'dest_site_id',
    ...CHOICE_FIELDS,
    'priority',
    ...ADDED_ROUTE_SETTINGS.map(({ field }) => field),
  ],
  credentials: ['name', 'scopes', 'revoked'],
  sites: ['name', 'shared_address', ...ADDED_SITE_SETTINGS.map(({ field }) => field)],
  layout: ['hub_id', 'standby_hub_id', 'branches_reach', 'direct_paths', 'links'],
  access_rules: ['action', 'from', 'to', 'protocol', 'ports', 'log_only', 'expires_at'],
  cluster: ['name', 'description'],
  license: ['expires_at', 'max_nodes', 'max_services'],
} as const;
type Resource = keyof typeof SHOWN;

/** The view `cluster` holds several kinds of things. */
function resourceOf({ projection, item }: ItemChange): Resource {
  if (projection !== 'cluster' || item === 'cluster') return projection as Resource;
  return item === 'sites' ? 'layout' : item.startsWith('site_') ? 'sites' : 'access_rules';
}

function fieldText(field: string, value: unknown, nameOf: Reader['nameOf']): string {
  const named = (ids: readonly string[]) => ids.map((id) => nameOf(id) ?? id);
  if (field === 'links' && Array.isArray(value))
    return value.map((pair) => named(pair).join(' and ')).join(', ');
  const hasSites = (field === 'from' || field === 'to') && Array.isArray(value);
  return valueText(field, hasSites ? named(value) : value, nameOf);
}

export interface Reached {
  readonly position: Position;
  readonly time: string;
}

/** Every peer, in the order of its first event in this log. A peer's age would change the order when clusters merge. */
function placesOf({ log, views }: ApiContext): readonly string[] {
  return views.peers
    .list()
    .map(({ id }) => ({
      id,
      first: log.read({ entity: id, stream: 'config', limit: 1 })[0]?.position ?? log.head,
    }))
    .sort((a, b) => a.first - b.first)
    .map(({ id }) => id);
}

function firstRoutes(routes: Iterable<RouteView>, limit: number, text: string) {
  const found = [];
  for (const route of routes) {
    const { id, priority, source_cidr, dest_cidr } = route;
    if (found.length === limit) break;
    if (source_cidr?.includes(text) || dest_cidr?.includes(text))
      found.push({ id, priority, source_cidr, dest_cidr, ...choiceOf(route) });
  }
  return found;
}

export function networkOf(
  context: ApiContext,
  reader: Reader,
  then: Views,
  focus: { readonly service?: string; readonly route?: string; readonly site?: string },
): Omit<Static<typeof TimelineState>, keyof Reached> {
  const places = placesOf(context);
  const seesPeers = reader.maySee('peers');
  const nameOf = (id: string) => (reader.maySee(id) ? namesIn(then)(id) : undefined);
  const services = reader.maySee('services') ? then.services.list() : [];
  const ends = new Set(services.flatMap((one) => [one.source_peer_id, one.target_peer_id]));
  const sites = then.peers
    .list()
    .filter((peer) => ends.has(peer.id) || (seesPeers && isMember(peer)))
    .map((peer) => ({
      id: peer.id,
      place: places.indexOf(peer.id),
      name: nameOf(peer.id) ?? peer.id,
      address: seesPeers ? peer.address : null,
      member: seesPeers ? isMember(peer) : null,
      ...(seesPeers && peer.reach && { reach: [...peer.reach] }),
      ...(seesPeers && peer.client_networks && { client_networks: [...peer.client_networks] }),
    }));
  return {
    places: seesPeers || reader.maySee('services') ? places.length : 0,
    sites,
    ...(seesPeers && siteMapOf(then, focus.site)),
    services: services.map((service) => {
      const { id, name, source_peer_id, target_peer_id, on_failure } = service;
      const routes = matchesOf(then, id);
      return {
        id,
        name,
        source_peer_id,
        target_peer_id,
        fallback_peer_ids: [...(service.fallback_peer_ids ?? [])],
        on_failure,
        settings: SETTINGS.filter(
          (one) =>
            one.default !== undefined && (one.kind === 'choice' || !isDefault(one, service[one.field])),
        ).map(({ field }) => ({ label: labelOf(field), text: valueText(field, service[field], nameOf) })),
        route_count: then.routes.countOf(id),
        routes:
          id === focus.service
            ? firstRoutes(routes, MOST_ROWS, focus.route ?? '')
            : firstRoutes(routes, FIRST_ROUTES, ''),
      };
    }),
  };
}

const shownOf = (change: ItemChange): readonly string[] => SHOWN[resourceOf(change)];

/** Of a new or deleted thing, the fields that say more than its label and the defaults do. */
function differs(change: ItemChange, field: string): boolean {
  if (change.kind === 'changed') return change.fields.some((one) => one.field === field);
  return !['id', 'service_id', 'name'].includes(field) && Boolean((change.before ?? change.after)?.[field]);
}

const differingFields = (change: ItemChange): readonly string[] =>
  shownOf(change).filter((field) => differs(change, field));

export async function differenceOf(
  { projections, log, views, networks }: ApiContext,
  reader: Reader,
  from: Reached,
  to: Reached,
  signal: AbortSignal,
): Promise<Omit<Static<typeof TimelineDifference>, 'late'> & { readonly late?: LateChanges }> {
  const projection = VIEW_NAMES.filter(reader.maySee);
  const effect = reader.maySee('services')
    ? { networks: new Map([[log.origin, networks()]]), namesPeers: reader.maySee('peers') }
    : undefined;
  const compared = await projections.compare({ from, to, projection, effect }, signal);
  const all = compared.changes.filter(
    (change) => change.kind !== 'changed' || differingFields(change).length > 0,
  );
  const authorOf = (mark: EventMark) => {
    const event = log.get(mark.id);
    return { ...reader.authorOf(mark), ...(event && reasonOf(log, event)) };
  };
  const changes = all.slice(0, MOST_ROWS).map((change) => {
    const { item: id, kind, before, after, event } = change;
    const resource = resourceOf(change);
    const picked = (row: typeof before) =>
      row && Object.fromEntries(shownOf(change).map((field) => [field, row[field]]));
    const route = views.routes.get(id as RouteKey);
    const isAmbiguous = route !== undefined && views.routes.meaningsOf(route.service_id, route.id).length > 1;
    return {
      resource,
      id,
      ...(isAmbiguous ? { ambiguous: true } : {}),
      // A connection is never created, so only its settings have changed.
      ...((after ?? before)?.['connects'] ? { is_connection: true } : {}),
      kind,
      label: resource === 'credentials' ? `credential ${reader.nameOf(id) ?? id}` : change.label,
      before: picked(before),
      after: picked(after),
      by: event && authorOf(event),
      fields: differingFields(change).map((field) => {
        const writer = change.fields.find((one) => one.field === field)?.event ?? event;
        const text = (row: typeof before) => row && fieldText(field, row[field], reader.nameOf);
        return {
          field,
          label: labelOf(field),
          before: text(before),
          after: text(after),
          by: writer && authorOf(writer),
        };
      }),
    };
  });
  const runs = lateIn(log, Date.parse(from.time), Date.parse(to.time));
  // The sentence of a newer version quotes its data.
  const isShown = ({ type, version }: AnyEvent) =>
    isKnownType(type) && version <= CATALOGUE[type].version && reader.maySee(type);
  const late = await inSlices(tellLate(log, runs, reader.nameOf, isShown), signal);
  const told = new Set(
    all
      .flatMap(({ event, fields }) => [event, ...fields.map((one) => one.event)])
      .map((mark) => Number(mark?.position)),
  );
  const [after, until] = [from.position, to.position].sort((a, b) => a - b) as [Position, Position];
  const others = [];
  const range = { after, until, stream: 'config' } as const;
  for await (const rows of search(log, reader, {
    range,
    kinds: undefined,
    words: '',
    about: undefined,
    reverse: true,
  }))
    if (
      others.push(...rows.filter(({ position }) => !told.has(position))) >= MAX_OTHER_EVENTS ||
      signal.aborted
    )
      break;
  return {
    from,
    to,
    other_events: others.slice(0, MAX_OTHER_EVENTS),
    total: all.length,
    ...(compared.effect && { effect: compared.effect }),
    ...(late && { late }),
    changes,
  };
}
