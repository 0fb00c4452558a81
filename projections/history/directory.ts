/** Names to ids and back, for the things that exist and those that only the log remembers. */

import { CATALOGUE } from '../../events/catalogue.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { ADDS_ROUTE, addsRoute } from '../../events/log/outline.ts';
import { bootstrapName, isId, type NameOf } from '../../events/text/describe.ts';
import { nextSlice } from '../../src/scheduling/slices.ts';
import type { ClientId, Position, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { nearest } from '../../src/vocabulary/text/suggest.ts';
import { Fold } from '../fold.ts';
import { namesIn } from '../names.ts';
import type { Views } from '../views.ts';
import { CONNECTION_TYPES, impliedPages, type ServiceLog, servicePages } from './service-events.ts';

export type ThingKind = 'service' | 'route' | 'peer' | 'credential';

export interface Thing {
  readonly kind: ThingKind;
  readonly id: string;
  /** A route is named `SERVICE/NUMBER`. A credential without a name has its id. */
  readonly name: string;
  /** The name asked for, if the thing no longer has it. */
  readonly former_name?: string;
  /** Deleted, revoked, or no member any more. */
  readonly gone: boolean;
}

export interface Found {
  /** Present names before former ones. Existing things first, then the others from new to old. */
  readonly matches: readonly Thing[];
  /** A similar name, if nothing matches. */
  readonly suggestion: string | null;
}

export interface Directory {
  readonly nameOf: NameOf;
  /** The things with this id, or with this name now or earlier. `as: 'actor'` looks among credentials and peers only. */
  find(text: string, as?: Role): Promise<Found>;
  /** The id of the first match, else the text itself: an entity or actor need not be a named thing. */
  idOf(text: string, as: Role): Promise<string>;
}

/** The place of an id in an event. */
export type Role = 'entity' | 'actor' | 'origin';
const KINDS: Readonly<Record<Role, readonly ThingKind[]>> = {
  entity: ['service', 'route', 'peer', 'credential'],
  actor: ['credential', 'peer'],
  origin: ['peer'],
};

/** Updates of a deleted service that are searched for its last name, and the number of such names kept. */
const LOOK_BACK = 64;
const MOST_DELETED = 10_000;

/** The events that can give a name. */
const NAMING = [
  'service.created',
  'service.updated',
  'peer.registered',
  'peer.admitted',
  'peer.updated',
  'credential.named',
];

export function createDirectory(log: ServiceLog, views: Views): Directory {
  const living = namesIn(views);
  const deleted = new Map<string, string>();

  const nameOf: NameOf = (id) => {
    const known = living(id) ?? deleted.get(id);
    if (known !== undefined || !id.startsWith('svc_')) return known;
    const [updates = [], creations = []] = ['service.updated', 'service.created'].map(
      (type) => log.pages({ entity: id, types: [type], limit: LOOK_BACK }, { reverse: true }).next().value,
    );
    const events: readonly AnyEvent[] = [...updates, ...[...impliedPages(log, { entity: id })].flat()];
    for (const { data } of [...events.toSorted((a, b) => b.position - a.position), ...creations]) {
      if (!('name' in data) || typeof data.name !== 'string') continue;
      if (deleted.size >= MOST_DELETED) deleted.clear();
      deleted.set(id, data.name);
      return data.name;
    }
    return undefined;
  };

  /** Every name that each thing has had. A lookup reads only the events that are new since the last. */
  const given = new Map<string, Set<string>>();
  let read = 0 as Position;
  async function readNames(): Promise<void> {
    for await (const event of eachEvent(servicePages(log, { types: NAMING, after: read }))) {
      const { position, entity, data } = event;
      if ('name' in data && typeof data.name === 'string')
        given.set(entity, (given.get(entity) ?? new Set<string>()).add(data.name));
      if (position > read) read = position;
    }
  }

  function hasHad(id: string, name: string): boolean {
    const host = views.credentials.get(id as ClientId)?.bootstrap_of;
    const defaults = [...((host && given.get(host)) || [])].map(bootstrapName);
    return given.get(id)?.has(name) === true || defaults.includes(name);
  }

  const thing = (kind: ThingKind, id: string, gone: boolean): Thing => ({
    kind,
    id,
    name: nameOf(id) ?? id,
    gone,
  });

  async function services(): Promise<readonly Thing[]> {
    const all = new Map<string, Thing>(
      views.services.list().map(({ id }) => [id, thing('service', id, false)]),
    );
    for await (const { entity } of eachEvent(
      log.pages({ types: ['service.deleted'], limit: 64 }, { reverse: true }),
    ))
      if (!all.has(entity)) all.set(entity, thing('service', entity, true));
    return [...all.values()];
  }

  async function routes(text: string): Promise<readonly Thing[]> {
    const [, service, number] = /^(.+)\/(\d+)$/.exec(text) ?? [];
    if (service === undefined && !text.startsWith('rte_')) return [];
    const found: Thing[] = [];
    const owners =
      service === undefined
        ? []
        : (await services()).filter(({ id, name }) => [id, name].includes(service) || hasHad(id, service));
    for (const filter of service === undefined
      ? [{ entity: text }]
      : owners.map(({ id }) => ({ service: id }))) {
      const pages = Iterator.concat(
        log.pages({ ...filter, types: ADDS_ROUTE }, { reverse: true }),
        impliedPages(log, { ...filter, types: ADDS_ROUTE }),
      );
      for await (const event of eachEvent(pages)) {
        if (!addsRoute(event) || found.some(({ id }) => id === event.entity)) continue;
        const { entity: id, data } = event;
        const own = String(nameOf(id) ?? data.number);
        if (id !== text && own !== number && String(data.number) !== number) continue;
        const gone = !views.routes.get(id as RouteKey) || !views.services.get(data.service_id as ServiceId);
        const name = `${nameOf(data.service_id) ?? data.service_id}/${own}`;
        const isPresent = [id, name, `${data.service_id}/${own}`].includes(text);
        found.push({ kind: 'route', id, name, gone, ...(isPresent ? {} : { former_name: text }) });
      }
    }
    return found;
  }

  const candidates: Readonly<
    Record<ThingKind, (text: string) => readonly Thing[] | Promise<readonly Thing[]>>
  > = {
    service: services,
    route: routes,
    peer: () =>
      views.peers
        .list()
        .map((one) => thing('peer', one.id, one.departures.length > 0))
        .reverse(),
    credential: () =>
      views.credentials
        .list()
        .map((one) => thing('credential', one.client_id, one.revoked))
        .reverse(),
  };

  async function find(text: string, as: Role = 'entity'): Promise<Found> {
    if (as === 'actor' && (text === 'system' || text === 'recovery'))
      return { matches: [], suggestion: null };
    if (!isId(text)) await readNames();
    const all = (await Promise.all(KINDS[as].map((kind) => candidates[kind](text)))).flat();
    const credentialOf = (id: string) => views.credentials.get(id as ClientId);
    const rank = ({ id, former_name, gone }: Thing): number =>
      Number(former_name !== undefined) * 4 + Number(gone) * 2 + Number(credentialOf(id)?.site !== undefined);
    const matches = all
      .flatMap((one) => {
        if (one.kind === 'route' || one.id === text || one.name === text) return [one];
        if (credentialOf(one.id)?.name === text) return [one];
        return hasHad(one.id, text) ? [{ ...one, former_name: text }] : [];
      })
      .sort((a, b) => rank(a) - rank(b));
    const names = matches.length > 0 ? [] : all.map(({ name }) => name);
    return { matches, suggestion: nearest(text, names) ?? null };
  }

  return {
    nameOf,
    find,
    idOf: async (text, as) => (isId(text) ? text : ((await find(text, as)).matches[0]?.id ?? text)),
  };
}

/** The peers and credentials of a log without an agent: enough to name every actor. */
export function directoryOf(log: Pick<LogReader, 'pages' | 'claims'>): Directory {
  const fold = new Fold(log.claims());
  const types = Object.keys(CATALOGUE).filter(
    (type) =>
      /^(peer|site|access|credential)\.|^service\.updated$/.test(type) || CONNECTION_TYPES.includes(type),
  );
  for (const page of log.pages({ types, stream: 'config' })) for (const event of page) fold.apply(event);
  const directory = createDirectory(log, fold);
  /** A route's number depends on the other routes that were added to its service. */
  function foldRoutesBeside(entity: string): void {
    const types = ADDS_ROUTE;
    const [[added] = []] = log.pages({ types, entity, limit: 1 });
    if (added === undefined || !addsRoute(added)) return;
    for (const page of log.pages({ types, service: added.data.service_id }))
      for (const event of page) fold.apply(event);
  }
  return {
    ...directory,
    nameOf(id) {
      if (id.startsWith('rte_') && directory.nameOf(id) === undefined) foldRoutesBeside(id);
      return directory.nameOf(id);
    },
  };
}

/** The events of these pages. Other work of the process runs between two pages. */
export async function* eachEvent(pages: Iterable<readonly AnyEvent[]>): AsyncGenerator<AnyEvent> {
  for (const page of pages) {
    yield* page;
    await nextSlice();
  }
}
