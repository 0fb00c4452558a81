/** The events between two moments, by the things and the fields that they wrote. */
import type { AnyEvent } from '../../events/envelope.ts';
import { setsRoutes } from '../../src/vocabulary/route-settings.ts';
import { compareStamps } from '../folds/stamp.ts';
import type { markOf } from './event-mark.ts';

/** Small, because one or two are kept for each of 50,000 routes. */
export type Author = Parameters<typeof markOf>[0] & Pick<AnyEvent, 'correlation_id'>;

interface Authorship {
  first: Author;
  last: Author;
  readonly byField: Record<string, Author>;
}

export const latest = (a: Author, b: Author): Author => (compareStamps(b, a) > 0 ? b : a);
export const earliest = (a: Author, b: Author): Author => (latest(a, b) === a ? b : a);

const MEMBERSHIP = ['peer.registered', 'peer.admitted', 'peer.left', 'peer.removed'];

export class Authors {
  /** The events that gave a gateway its networks. */
  readonly networkChanges: Extract<AnyEvent, { readonly type: 'peer.client_networks_set' }>[] = [];
  readonly #byKey = new Map<string, Authorship>();
  /** Consecutive events share its texts. */
  #like: AnyEvent | undefined;

  note(event: AnyEvent): void {
    const { id, position, hlc, entity } = event;
    const like = this.#like;
    const isLike =
      like?.type === event.type &&
      like.origin === event.origin &&
      like.correlation_id === event.correlation_id &&
      like.actor.id === event.actor.id &&
      like.actor.kind === event.actor.kind &&
      like.actor.address === event.actor.address;
    if (!isLike) this.#like = event;
    const { type, origin, actor, correlation_id } = this.#like ?? event;
    const author: Author = { id, position, hlc, type, origin, actor, correlation_id };
    const data = event.data as Readonly<Record<string, unknown>>;
    this.#note(entity, author, data);
    if (setsRoutes(event))
      for (const route of event.data.routes) this.#note(`settings of ${route}`, author, data);
    const service = data['service_id'];
    if (typeof service === 'string') this.#note(`routes of ${service}`, author, data);
    if (MEMBERSHIP.includes(type)) this.#note(`membership of ${entity}`, author, data);
    if (event.type === 'peer.client_networks_set') this.networkChanges.push(event);
    const [noun] = type.split('.');
    this.#note(`any ${noun}`, author, data);
  }

  #note(key: string, author: Author, data: Readonly<Record<string, unknown>>): void {
    let held = this.#byKey.get(key);
    if (held === undefined) {
      held = { first: author, last: author, byField: {} };
      this.#byKey.set(key, held);
    }
    held.first = earliest(held.first, author);
    held.last = latest(held.last, author);
    for (const field of Object.keys(data)) {
      const known = Object.hasOwn(held.byField, field) ? held.byField[field] : undefined;
      held.byField[field] = known === undefined ? author : latest(known, author);
    }
  }

  /** The last event that wrote the field of the first of these of which any did. */
  writer(keys: readonly string[], field: string): Author | undefined {
    for (const key of keys) {
      const byField = this.#byKey.get(key)?.byField ?? {};
      if (Object.hasOwn(byField, field)) return byField[field];
    }
    return undefined;
  }

  /** The first or last event about the first of these that has any. */
  behind(keys: readonly string[], which: 'first' | 'last'): Author | undefined {
    for (const key of keys) {
      const held = this.#byKey.get(key);
      if (held !== undefined) return held[which];
    }
    return undefined;
  }

  /** The first event about any of these, if one request wrote them all. */
  sole(keys: readonly string[]): Author | undefined {
    const all = keys.flatMap((key) => this.#byKey.get(key) ?? []).flatMap(({ first, last }) => [first, last]);
    const isOne = all.every(({ correlation_id }) => correlation_id === all[0]?.correlation_id);
    return isOne && all.length > 0 ? all.reduce(earliest) : undefined;
  }
}
