/** Names to ids and back, for the things that exist and those that only the log remembers. */
import type { RouteKey, ServiceId } from '../events/brand.ts';
import { CATALOGUE } from '../events/catalogue.ts';
import { isId, type NameOf } from '../events/describe.ts';
import type { AnyEvent } from '../events/envelope.ts';
import type { LogReader } from '../events/log/contract.ts';
import { nextSlice } from '../events/slices.ts';
import { nearest } from '../events/suggest.ts';
import { Fold } from './fold.ts';
import { namesIn } from './names.ts';
import type { Views } from './views.ts';

export type ThingKind = 'service' | 'route' | 'peer' | 'credential';

export interface Thing {
  readonly kind: ThingKind;
  readonly id: string;
  /** A route is named `SERVICE/NUMBER`. A credential without a name has its id. */
  readonly name: string;
  /** Deleted, revoked, or no member any more. */
  readonly gone: boolean;
}

export interface Found {
  /** Existing things first, then the others from new to old. */
  readonly matches: readonly Thing[];
  /** A similar name, if nothing matches. */
  readonly suggestion: string | null;
}

export interface Directory {
  readonly nameOf: NameOf;
  /** The things with this name or id. `as: 'actor'` looks among credentials and peers only. */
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

export function createDirectory(log: Pick<LogReader, 'pages'>, views: Views): Directory {
  const living = namesIn(views);
  const deleted = new Map<string, string>();

  const nameOf: NameOf = (id) => {
    const known = living(id) ?? deleted.get(id);
    if (known !== undefined || !id.startsWith('svc_')) return known;
    for (const type of ['service.updated', 'service.created']) {
      const [last = []] = log.pages({ entity: id, types: [type], limit: LOOK_BACK }, { reverse: true });
      for (const { data } of last) {
        if (!('name' in data) || typeof data.name !== 'string') continue;
        if (deleted.size >= MOST_DELETED) deleted.clear();
        deleted.set(id, data.name);
        return data.name;
      }
    }
    return undefined;
  };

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
      service === undefined ? [] : (await services()).filter(({ id, name }) => [id, name].includes(service));
    for (const filter of service === undefined
      ? [{ entity: text }]
      : owners.map(({ id }) => ({ service: id }))) {
      const pages = log.pages({ ...filter, types: ['route.added'] }, { reverse: true });
      for await (const { type, entity: id, data } of eachEvent(pages)) {
        if (type !== 'route.added') continue;
        const own = String(nameOf(id) ?? data.number);
        if (id !== text && own !== number) continue;
        const gone = !views.routes.get(id as RouteKey) || !views.services.get(data.service_id as ServiceId);
        found.push({ kind: 'route', id, name: `${nameOf(data.service_id) ?? data.service_id}/${own}`, gone });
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
    const all = (await Promise.all(KINDS[as].map((kind) => candidates[kind](text)))).flat();
    const matches = all
      .filter(({ kind, id, name }) => kind === 'route' || id === text || name === text)
      .sort((a, b) => Number(a.gone) - Number(b.gone));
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
export function directoryOf(log: Pick<LogReader, 'pages' | 'forks'>): Directory {
  const fold = new Fold(log.forks());
  const types = Object.keys(CATALOGUE).filter((type) => /^(peer|credential)\./.test(type));
  for (const page of log.pages({ types, stream: 'config' })) for (const event of page) fold.apply(event);
  return createDirectory(log, fold);
}

/** The events of these pages. Other work of the process runs between two pages. */
export async function* eachEvent(pages: Iterable<readonly AnyEvent[]>): AsyncGenerator<AnyEvent> {
  for (const page of pages) {
    yield* page;
    await nextSlice();
  }
}
