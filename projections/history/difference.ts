import type { StoredEvent } from '../../events/envelope.ts';
import { checkForm, isChecked } from '../../events/gate/gate.ts';
import { forEachOf, inSlices, type Work } from '../../src/scheduling/slices.ts';
import type { Hlc, PeerId, Position, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import type { Effect } from '../../src/vocabulary/effect.ts';
import { routingWithBlocked } from '../effect/blocked.ts';
import { effectOf, type Networks } from '../effect/effect.ts';
import { type Routing, withoutPeerNames } from '../effect/routing.ts';
import type { Fold } from '../fold.ts';
import { numberClass } from '../folds/routes.ts';
import { PROJECTION_NAMES } from '../projection-names.ts';
import { type Author, Authors, latest } from './authors.ts';
import { type Causes, createCauses } from './causes.ts';
import { type EventMark, markOf } from './event-mark.ts';
import { type ComparedItem, itemsOf, meaningful } from './items.ts';
import { type EventSource, eachBetween, type Moment, type Past, pastAt } from './past.ts';
import { type ProjectionName, stateOf } from './replay.ts';

export interface FieldChange {
  readonly field: string;
  readonly before: unknown;
  readonly after: unknown;
  /** The event that wrote it; null if no event between the two moments did, or if several may have. */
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
  /** The event that made it or took it away; of what is there at both moments the last about it. Null if the cause is unclear. */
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
  readonly effect?: Effect;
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
    /** Asks for the effect on traffic too. `networks` are those that the host has now. */
    readonly effect?: { readonly networks: Networks; readonly namesPeers: boolean } | undefined;
  },
): Promise<StateDifference> {
  const from = await pastAt(log, moments.from);
  const to = await pastAt(log, moments.to);
  const between = new Authors();
  let ahead = 0;
  const note =
    (direction: number, { fold }: Past) =>
    (event: StoredEvent) => {
      // Each state has the roles of its own moment.
      const entry = checkForm(event);
      if (isChecked(entry) && !fold.roles().ignores(event)) between.note(entry);
      ahead += direction;
    };
  await inSlices(eachBetween(log, from, to, note(1, to)), log.signal);
  await inSlices(eachBetween(log, to, from, note(-1, from)), log.signal);
  const nameOf = (id: string): string => nameIn(to.fold, id) ?? nameIn(from.fold, id) ?? id;
  /** A route is renumbered by the arrival of an earlier one that proposed the same number. */
  const renumberer = (key: string): Author | undefined => {
    const route = to.fold.routes.get(key as RouteKey);
    const rivals = [to, from].flatMap(({ fold }) =>
      route ? fold.routes.meaningsOf(route.service_id, numberClass(route.id)) : [],
    );
    return between.behind(
      rivals.filter((rival) => rival !== key),
      'first',
    );
  };
  const causes =
    ahead < 0 ? createCauses(between, to.fold, from.fold) : createCauses(between, from.fold, to.fold);
  const wanted = [moments.projection ?? PROJECTION_NAMES].flat();
  function* comparing(): Work<StateDifference> {
    yield* from.fold.digesting();
    yield* to.fold.digesting();
    let changes: readonly ItemChange[] = [];
    for (const name of PROJECTION_NAMES.filter((one) => wanted.includes(one))) {
      const before = itemsOf(yield* stateOf(from.fold, local, name), nameOf);
      const after = itemsOf(yield* stateOf(to.fold, local, name), nameOf);
      changes = changes.concat(
        yield* changesOf(before, after, between, causes, renumberer, ahead < 0 ? 'removed' : 'added'),
      );
    }
    const difference = { from: summaryOf(from), to: summaryOf(to), changes: changes.filter(isWritten) };
    if (moments.effect === undefined) return difference;
    const { networks, namesPeers } = moments.effect;
    const shown = namesPeers ? (routing: Routing) => routing : withoutPeerNames;
    const [was, is] = [yield* routingWithBlocked(from.fold), yield* routingWithBlocked(to.fold)];
    return { ...difference, effect: yield* effectOf(shown(was), shown(is), networks) };
  }
  return inSlices(comparing(), log.signal);
}

/** A connection and its route follow from the sites, whose changes are listed. Only its settings are written. */
function isWritten({ projection, kind, before, after, fields }: ItemChange): boolean {
  const isDerived = [before, after].some((row) => row?.['connects'] ?? row?.['is_derived']);
  if (!isDerived || (projection !== 'services' && projection !== 'routes')) return true;
  const isSetting = ({ event }: FieldChange): boolean =>
    event !== null && /^service\.(?!connection_set|deleted)/.test(event.type);
  return kind !== 'removed' && fields.some(isSetting);
}

const nameIn = (fold: Fold, id: string): string | undefined =>
  fold.services.get(id as ServiceId)?.name ?? fold.peers.get(id as PeerId)?.name;

const summaryOf = ({ position, hlc, last_change, fold }: Past): MomentSummary => ({
  position,
  hlc,
  last_change,
  digest: fold.digest(),
});

/** A quick test: rows with equal lists or objects in them count as different. */
function isSame<Row extends object>(a: Row, b: Row): boolean {
  for (const field in a) if (a[field] !== b[field]) return false;
  return Object.keys(a).length === Object.keys(b).length;
}

function* changesOf(
  before: Iterator<ComparedItem, undefined>,
  after: Iterator<ComparedItem, undefined>,
  authors: Authors,
  causes: Causes,
  renumberer: (route: string) => Author | undefined,
  /** What becomes of a thing, read from the first moment to the second, that was made between them. */
  made: 'added' | 'removed',
): Work<readonly ItemChange[]> {
  const changeOf = (
    item: ComparedItem,
    held?: ComparedItem,
    wanted?: ComparedItem,
  ): ItemChange | undefined => {
    const kind = held === undefined ? 'added' : wanted === undefined ? 'removed' : 'changed';
    const [was, is] = [held && meaningful(held.row), wanted && meaningful(wanted.row)];
    const isMade = kind === made;
    const own = item.derived ? undefined : authors.behind(item.behind, isMade ? 'first' : 'last');
    const cause = item.derived && kind !== 'changed' ? causes.ofRow(item, isMade) : own;
    function writerOf(field: string): Author | undefined {
      // Of what is made anew only its own events say more; what it hangs on has fields of the same names.
      if (kind !== 'changed') {
        const writer = authors.writer([...item.behind, ...(item.derived?.services ?? [])].slice(0, 1), field);
        return writer && cause ? latest(writer, cause) : cause;
      }
      const renumbered = field === 'id' || field === 'number' ? renumberer(item.id) : undefined;
      const namer = field === 'name' ? causes.naming(item.derived?.services[0] ?? item.id) : undefined;
      if (namer) return namer;
      if (item.derived) return renumbered ?? causes.ofField(item, field, was?.[field], is?.[field]);
      const admitted = field === 'membership' ? causes.membership(item.id) : undefined;
      // The other fields of a connection follow from the sites, and not from its last setting.
      return (
        renumbered ?? admitted ?? authors.writer(item.behind, field) ?? (is?.['connects'] ? undefined : own)
      );
    }
    const written = fieldChanges(was ?? {}, is ?? {}, writerOf);
    const told =
      kind === 'changed' ? written : written.filter(({ author }) => isMade && author?.id !== cause?.id);
    const writers = kind === 'changed' ? told.flatMap(({ author }) => author ?? []) : [];
    const last = cause ?? (writers.length > 0 ? writers.reduce(latest) : undefined);
    const event = last ? markOf(last) : null;
    const fields = told.map(({ author, ...one }) => ({ ...one, event: author ? markOf(author) : null }));
    if (kind === 'changed' && fields.length === 0) return undefined;
    return {
      projection: item.projection,
      kind,
      item: item.id,
      label: item.label,
      before: was ?? null,
      after: is ?? null,
      fields,
      event,
    };
  };
  // Both lists have nearly the same order, so reading them in step leaves few items waiting for their twin.
  const held = new Map<string, ComparedItem | ItemChange>();
  const wanted = new Map<string, ComparedItem>();
  const pair = ({ id }: ComparedItem): void => {
    const [was, is] = [held.get(id), wanted.get(id)];
    if (was === undefined || is === undefined || 'kind' in was) return;
    const change = isSame(was.row, is.row) ? undefined : changeOf(is, was, is);
    wanted.delete(id);
    if (change === undefined) held.delete(id);
    else held.set(id, change);
  };
  for (let count = 1; ; count += 1) {
    const [a, b] = [before.next().value, after.next().value];
    if (a === undefined && b === undefined) break;
    if (a !== undefined) held.set(a.id, a);
    if (b !== undefined) wanted.set(b.id, b);
    for (const item of [a, b]) if (item !== undefined) pair(item);
    if (count % 64 === 0) yield;
  }
  const changes: (ItemChange | undefined)[] = [];
  yield* forEachOf(held.values(), (one) => changes.push('kind' in one ? one : changeOf(one, one)));
  yield* forEachOf(wanted.values(), (one) => changes.push(changeOf(one, undefined, one)));
  return changes.filter((change) => change !== undefined);
}

function fieldChanges(
  held: ComparedItem['row'],
  wanted: ComparedItem['row'],
  writerOf: (field: string) => Author | undefined,
) {
  return [...new Set([...Object.keys(held), ...Object.keys(wanted)])]
    .filter(
      (field) =>
        held[field] !== wanted[field] && JSON.stringify(held[field]) !== JSON.stringify(wanted[field]),
    )
    .map((field) => ({
      field,
      before: held[field] ?? null,
      after: wanted[field] ?? null,
      author: writerOf(field),
    }));
}
