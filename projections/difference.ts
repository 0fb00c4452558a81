import type { Hlc, PeerId, Position, ServiceId } from '../events/brand.ts';
import type { AnyEvent } from '../events/envelope.ts';
import { type EventMark, markOf } from './event-mark.ts';
import type { Fold } from './fold.ts';
import { type ComparedItem, itemsOf } from './items.ts';
import { type EventSource, eachBetween, type Moment, type Past, pastAt } from './past.ts';
import { PROJECTION_NAMES } from './projection-names.ts';
import { type ProjectionName, stateOf } from './replay.ts';
import { compareStamps, type Stamp } from './stamp.ts';

export interface FieldChange {
  readonly field: string;
  readonly before: unknown;
  readonly after: unknown;
  /** The event that wrote it; null when no event between the two moments did. */
  readonly event: EventMark | null;
}

/** One thing that is not the same at both moments. */
export interface ItemChange {
  readonly projection: ProjectionName;
  readonly kind: 'added' | 'removed' | 'changed';
  /** Id within the projection. */
  readonly item: string;
  /** What people call it. */
  readonly label: string;
  readonly before: Readonly<Record<string, unknown>> | null;
  readonly after: Readonly<Record<string, unknown>> | null;
  /** Of a thing that is there at one moment only: what another event wrote than the one that made it. */
  readonly fields: readonly FieldChange[];
  /** The event that made it or took it away; of what is there at both moments the last about it. */
  readonly event: EventMark | null;
}

export interface MomentSummary {
  /** The last row of the log up to the moment; 0 when there was none. */
  readonly position: Position;
  /** Newest clock reading of a config event by then. */
  readonly hlc: Hlc | null;
  /** The last config event by then, in the order of the log. */
  readonly last_change: EventMark | null;
  readonly digest: string;
}

export interface StateDifference {
  readonly from: MomentSummary;
  readonly to: MomentSummary;
  readonly changes: readonly ItemChange[];
}

/**
 * What differs between two moments of one log, thing by thing and field by field, each with the event that made it. Either
 * moment may be the later one: the answer reads from the first to the second. Needs memory for two states.
 */
export async function compareMoments(
  log: EventSource,
  local: PeerId,
  moments: {
    readonly from: Moment;
    readonly to: Moment;
    readonly projection?: ProjectionName | readonly ProjectionName[] | undefined;
  },
): Promise<StateDifference> {
  const from = await pastAt(log, moments.from);
  const to = await pastAt(log, moments.to);
  const between = new Authors();
  let ahead = 0;
  const note = (direction: number) => (event: AnyEvent) => {
    if (event.stream !== 'config') return;
    between.note(event);
    ahead += direction;
  };
  // The head moves while this runs.
  const first = moments.from ?? { position: from.position };
  const second = moments.to ?? { position: to.position };
  await eachBetween(log, first, second, note(1));
  await eachBetween(log, second, first, note(-1));
  const { projection } = moments;
  const nameOf = (id: string): string => nameIn(to.fold, id) ?? nameIn(from.fold, id) ?? id;
  const held = itemsOf(stateOf(from.fold, local, projection), nameOf);
  const wanted = itemsOf(stateOf(to.fold, local, projection), nameOf);
  return {
    from: summaryOf(from),
    to: summaryOf(to),
    changes: changesOf(held, wanted, between, ahead < 0 ? 'removed' : 'added'),
  };
}

const nameIn = (fold: Fold, id: string): string | undefined =>
  fold.services.get(id as ServiceId)?.name ?? fold.peers.get(id as PeerId)?.name;

const summaryOf = ({ position, hlc, last_change, fold }: Past): MomentSummary => ({
  position,
  hlc,
  last_change,
  digest: fold.digest(),
});

interface Author {
  readonly stamp: Stamp;
  readonly mark: EventMark;
}

interface Authorship {
  first: Author;
  last: Author;
  readonly byField: Map<string, Author>;
}

/** For each entity the first and the last event between the moments, and the last for each field it wrote. */
class Authors {
  readonly #byEntity = new Map<string, Authorship>();

  note(event: AnyEvent): void {
    const stamp: Stamp = { hlc: event.hlc, origin: event.origin, id: event.id };
    const author: Author = { stamp, mark: markOf(event) };
    const data = event.data as Readonly<Record<string, unknown>>;
    this.#note(event.entity, author, data);
    if (event.type === 'route.include_local_set')
      for (const route of event.data.routes) this.#note(`include_local of ${route}`, author, data);
    // What is derived from a service's routes is found under the service too.
    const service = data['service_id'];
    if (typeof service === 'string') this.#note(`routes of ${service}`, author, data);
    const [noun] = event.type.split('.');
    this.#note(`any ${noun}`, author, data);
  }

  #note(key: string, author: Author, data: Readonly<Record<string, unknown>>): void {
    let held = this.#byEntity.get(key);
    if (held === undefined) {
      held = { first: author, last: author, byField: new Map() };
      this.#byEntity.set(key, held);
    }
    if (latest(held.first, author) === held.first) held.first = author;
    held.last = latest(held.last, author);
    for (const field of Object.keys(data)) {
      const known = held.byField.get(field);
      held.byField.set(field, known === undefined ? author : latest(known, author));
    }
  }

  /** The last event that wrote the field of the first of these of which any did. */
  writer(keys: readonly string[], field: string): EventMark | undefined {
    for (const key of keys) {
      const author = this.#byEntity.get(key)?.byField.get(field);
      if (author !== undefined) return author.mark;
    }
    return undefined;
  }

  /** The first or last event about the first of these that has any. */
  behind(keys: readonly string[], which: 'first' | 'last'): EventMark | null {
    for (const key of keys) {
      const held = this.#byEntity.get(key);
      if (held !== undefined) return held[which].mark;
    }
    return null;
  }
}

const latest = (a: Author, b: Author): Author => (compareStamps(b.stamp, a.stamp) > 0 ? b : a);

function changesOf(
  before: ReadonlyMap<string, ComparedItem>,
  after: ReadonlyMap<string, ComparedItem>,
  authors: Authors,
  /** What becomes of a thing, read from the first moment to the second, that was made between them. */
  made: 'added' | 'removed',
): readonly ItemChange[] {
  const changes: ItemChange[] = [];
  const add = (
    kind: ItemChange['kind'],
    held: ComparedItem | undefined,
    wanted: ComparedItem | undefined,
  ) => {
    const item = wanted ?? held;
    if (item === undefined) return;
    const event = authors.behind(item.behind, kind === made ? 'first' : 'last');
    // Of what is made anew only its own events say more; what it hangs on has fields of the same names.
    const keys = kind === 'changed' ? item.behind : item.behind.slice(0, 1);
    const written = fieldChanges(held, wanted, (field) => authors.writer(keys, field) ?? event);
    const fields =
      kind === 'changed' ? written : written.filter((one) => kind === made && one.event?.id !== event?.id);
    if (kind === 'changed' && fields.length === 0) return;
    changes.push({
      projection: item.projection,
      kind,
      item: item.id,
      label: item.label,
      before: held?.fields ?? null,
      after: wanted?.fields ?? null,
      fields,
      event,
    });
  };
  for (const [key, held] of before) {
    const wanted = after.get(key);
    add(wanted === undefined ? 'removed' : 'changed', held, wanted);
  }
  for (const [key, wanted] of after) if (!before.has(key)) add('added', undefined, wanted);
  // All of a projection together, whatever became of it.
  return changes.sort(
    (a, b) => PROJECTION_NAMES.indexOf(a.projection) - PROJECTION_NAMES.indexOf(b.projection),
  );
}

function fieldChanges(
  before: ComparedItem | undefined,
  after: ComparedItem | undefined,
  writerOf: (field: string) => EventMark | null,
): readonly FieldChange[] {
  const held = before?.fields ?? {};
  const wanted = after?.fields ?? {};
  return [...new Set([...Object.keys(held), ...Object.keys(wanted)])]
    .filter((field) => JSON.stringify(held[field]) !== JSON.stringify(wanted[field]))
    .map((field) => ({
      field,
      before: held[field] ?? null,
      after: wanted[field] ?? null,
      event: writerOf(field),
    }));
}
