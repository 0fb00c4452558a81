import type { AnyEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { atOnce, type Work } from '../../src/scheduling/slices.ts';
import type { Hlc, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { CHOICE_FIELDS, type Choice, choiceOf } from '../../src/vocabulary/net/route-choice.ts';
import {
  ADDED_ROUTE_SETTINGS,
  type AddedRouteSettings,
  addedOfRoute,
} from '../../src/vocabulary/route-settings.ts';
import { settingsIn } from '../../src/vocabulary/setting.ts';
import { sitesOfRoute } from '../../src/vocabulary/sites.ts';
import { listDigest } from '../digest.ts';
import {
  dumpRegisters,
  loadRegisters,
  type StampDump,
  StampReader,
  StampWriter,
} from '../snapshots/snapshot-codec.ts';
import type { RouteCollection, RouteView } from '../views.ts';
import { OldestFirst } from './oldest-first.ts';
import { emptyRegisters, type Registers } from './registers.ts';
import {
  clearFields,
  newEntry,
  ROUTE_FIELDS,
  type RouteEntry,
  type RouteFields,
  registersOf,
  restoreFields,
  writeChoice,
  writeFields,
} from './route-entry.ts';
import { RouteSum } from './route-sum.ts';
import { compareStamps, earlier, type Stamp, timeOf } from './stamp.ts';

export { ROUTE_FIELDS };

/** Numbers proposed more than once are told apart by their rank, in steps of this. */
export const RANK_STEP = 2 ** 32;

/** Entries dumped before the event loop gets its turn, about a millisecond. */
const ENTRIES_A_TURN = 500;

type Slice = readonly [services: readonly ServiceId[], stamps: StampDump, entries: readonly unknown[]];

interface OfService {
  readonly live: OldestFirst<RouteEntry, RouteView>;
  /** Everything that ever proposed a number, in the order of `compareProposals`, deleted ones too: so a number, once seen, stays. */
  readonly proposals: Map<number, RouteEntry | RouteEntry[]>;
  highest: number;
  /** The live ones that are narrowed. */
  readonly narrowed: Set<RouteEntry>;
  readonly sum: RouteSum;
  /** The live ones by a hash of their prefixes: numbers, because text as key would cost as much as the routes. */
  readonly byPrefixes: Map<number, RouteEntry | RouteEntry[]>;
}

export type RouteReader = RouteCollection & Pick<Routes, 'history'>;

export interface ChangeWatcher {
  beforeChange(key: RouteKey, service: ServiceId | undefined): void;
}

const NONE: readonly RouteView[] = [];

/** Routes, grouped by service. Those of a service that is deleted or not known (yet) are held, and shown to nobody. */
export class Routes implements RouteCollection {
  watcher: ChangeWatcher | undefined;
  readonly #isLive: (service: ServiceId) => boolean;
  readonly #all = new Map<RouteKey, RouteEntry>();
  readonly #services = new Map<ServiceId, OfService>();
  #renumbered: RouteKey[] = [];
  #dumps = 0;
  #dumping: { readonly number: number; readonly writeEntry: (entry: RouteEntry) => void } | undefined;

  constructor(isLive: (service: ServiceId) => boolean) {
    this.#isLive = isLive;
  }

  get size(): number {
    let size = 0;
    for (const [service, routes] of this.#services) if (this.#isLive(service)) size += routes.live.size;
    return size;
  }

  get(key: RouteKey): RouteView | undefined {
    const entry = this.#all.get(key);
    if (!entry?.added || entry.deleted || !entry.service || !this.#isLive(entry.service)) return undefined;
    return this.#row(entry);
  }

  byNumber(service: ServiceId, number: number): RouteView | undefined {
    const [key] = this.meaningsOf(service, number);
    return key && this.get(key);
  }

  /** A route's rank only rises, as earlier rivals arrive. So a number can have meant the routes of its rank and above. */
  meaningsOf(service: ServiceId, number: number): readonly RouteKey[] {
    return entriesOf(this.#services.get(service)?.proposals.get(numberClass(number)))
      .slice(Math.floor((number - 1) / RANK_STEP))
      .map(({ key }) => key);
  }

  numberOf(key: RouteKey): number | undefined {
    const entry = this.#all.get(key);
    return entry?.added && this.#numberOf(entry);
  }

  ofService(service: ServiceId): readonly RouteView[] {
    const routes = this.#services.get(service);
    return routes && this.#isLive(service) ? routes.live.rows : NONE;
  }

  countOf(service: ServiceId): number {
    return this.#isLive(service) ? (this.#services.get(service)?.live.size ?? 0) : 0;
  }

  eachOf(service: ServiceId): Iterable<RouteView> {
    return this.ofService(service);
  }

  withPrefixes(service: ServiceId, source: string | null, dest: string | null): readonly RouteView[] {
    const group = this.#isLive(service) ? this.#services.get(service) : undefined;
    return entriesOf(group?.byPrefixes.get(hashPrefixes(source, dest)))
      .map((entry) => this.#row(entry))
      .filter((row) => row.source_cidr === source && row.dest_cidr === dest)
      .sort((a, b) => (a.created_hlc < b.created_hlc ? -1 : a.created_hlc > b.created_hlc ? 1 : 0));
  }

  nextNumber(service: ServiceId): number {
    return (this.#services.get(service)?.highest ?? 0) + 1;
  }

  history(
    key: string,
  ): { registers: Registers<RouteFields & Choice>; deleted: Stamp | undefined } | undefined {
    const entry = this.#all.get(key as RouteKey);
    if (entry === undefined) return undefined;
    const registers: Registers<RouteFields & Choice> = registersOf(entry);
    if (entry.choice !== undefined) {
      Object.assign(registers.values, entry.choice.value);
      for (const field of CHOICE_FIELDS) registers.stamps[field] = entry.choice.stamp;
    }
    return { registers, deleted: entry.deleted };
  }

  /** Folds an event about a route; returns the service it belongs to, when known. */
  apply(event: AnyEvent, stamp: Stamp): ServiceId | undefined {
    const entry = this.#entry(event.entity as RouteKey);
    this.#dumping?.writeEntry(entry);
    this.#outdate(entry);
    entry.version += 1;
    let moved = true;
    if (
      entry.deleted === undefined &&
      (event.type === 'route.narrow_added' ||
        event.type === 'route.site_added' ||
        event.type === 'route.choice_set')
    )
      writeChoice(entry, event.data, stamp);
    if (addsRoute(event)) {
      if (entry.deleted === undefined) writeFields(entry, event.data, stamp);
      if (entry.added === undefined || compareStamps(stamp, entry.added) < 0) {
        this.#detach(entry);
        entry.added = stamp;
        entry.isNarrowed = event.type !== 'route.added';
        entry.sites = event.type === 'route.site_added' ? sitesOfRoute(event.data) : undefined;
        entry.service = event.data.service_id as ServiceId;
        entry.proposed = event.data.number;
        this.#attach(entry);
      }
    } else if (event.type === 'route.updated') {
      const { data } = event;
      if (entry.deleted === undefined) writeFields(entry, data, stamp);
      moved = data.source_cidr !== undefined || data.dest_cidr !== undefined;
    } else if (event.type === 'route.deleted') {
      const own =
        entry.deleted === undefined && entry.added && entry.service && this.#services.get(entry.service);
      if (own) {
        own.live.remove(entry);
        own.narrowed.delete(entry);
      }
      entry.deleted = earlier(entry.deleted, stamp);
      clearFields(entry);
    }
    const group = entry.service && this.#services.get(entry.service);
    if (group && moved) place(group, entry);
    return entry.service;
  }

  /** `data` has one added setting. It may come before or after the routes themselves. */
  set(keys: readonly RouteKey[], data: AddedRouteSettings, stamp: Stamp): void {
    const [[field, value] = ['']] = Object.entries(settingsIn(ADDED_ROUTE_SETTINGS, data));
    const written = { [field]: { value, stamp } };
    for (const key of keys) {
      const entry = this.#entry(key);
      const held = entry.settings?.[field];
      if (held !== undefined && compareStamps(held.stamp, stamp) >= 0) continue;
      this.#dumping?.writeEntry(entry);
      this.#outdate(entry);
      entry.settings = entry.settings ? { ...entry.settings, ...written } : written;
    }
  }

  digest(services: Iterable<ServiceId>): string {
    const parts: string[] = [];
    for (const service of services) {
      const group = this.#services.get(service);
      const size = group ? group.live.size - group.narrowed.size : 0;
      if (!group || size === 0) continue;
      atOnce(group.sum.counting());
      parts.push(`${service} ${size} ${group.sum.hex}`);
    }
    return listDigest(parts);
  }

  /** Hashes the routes that changed, so that `digest` has none left to hash. */
  *digesting(): Work {
    for (const { sum } of this.#services.values()) {
      if (sum.isCurrent) continue;
      yield* sum.counting();
      yield;
    }
  }

  /** Call before the row of an entry changes. */
  #outdate(entry: RouteEntry): void {
    this.watcher?.beforeChange(entry.key, entry.service);
    const group = entry.service && this.#services.get(entry.service);
    group?.sum.note(entry);
    group?.live.touch();
    entry.row = undefined;
  }

  /**
   * Everything in slices, as it stands when the first is asked for: an entry that is about to change meanwhile is written
   * before it does. The first call of another dump ends this one.
   */
  *dumpInTurns(): Generator<Slice, undefined> {
    this.#dumps += 1;
    const number = this.#dumps;
    const services: ServiceId[] = [];
    const slice: unknown[] = [];
    let stamps = new StampWriter();
    const take = (): Slice => {
      const used = stamps.dump();
      stamps = new StampWriter();
      return [services.splice(0), used, slice.splice(0)];
    };
    const writeEntry = (entry: RouteEntry): void => {
      if (entry.dumped === number) return;
      entry.dumped = number;
      if (entry.service !== undefined && entry.service !== services.at(-1)) services.push(entry.service);
      const service = entry.service === undefined ? -1 : services.length - 1;
      slice.push(
        entry.key,
        entry.version,
        service,
        entry.proposed,
        stamps.index(entry.added),
        stamps.index(entry.deleted),
        entry.isNarrowed || entry.choice
          ? [entry.isNarrowed, stamps.index(entry.choice?.stamp), entry.choice?.value, entry.sites]
          : 0,
      );
      for (const { field } of ADDED_ROUTE_SETTINGS)
        slice.push(stamps.index(entry.settings?.[field]?.stamp), entry.settings?.[field]?.value ?? null);
      dumpRegisters(registersOf(entry), ROUTE_FIELDS, stamps, slice);
    };
    const mine = { number, writeEntry };
    this.#dumping = mine;
    let left = ENTRIES_A_TURN;
    for (const entry of this.#all.values()) {
      writeEntry(entry);
      left -= 1;
      if (left > 0) continue;
      left = ENTRIES_A_TURN;
      yield take();
      if (this.#dumping !== mine) return;
    }
    this.#dumping = undefined;
    yield take();
  }

  load([services, used, from]: Slice): void {
    const stamps = new StampReader(used);
    for (let at = 0; at < from.length;) {
      const entry = this.#entry(from[at++] as RouteKey);
      entry.version = from[at++] as number;
      entry.service = services[from[at++] as number];
      entry.proposed = from[at++] as number;
      entry.added = stamps.at(from[at++] as number);
      entry.deleted = stamps.at(from[at++] as number);
      const narrowing = from[at++] as 0 | readonly [boolean, number, Choice, RouteEntry['sites'] | null];
      if (narrowing !== 0) {
        const [isNarrowed, writer, choice, sites] = narrowing;
        entry.sites = sites ?? undefined;
        const chosen = stamps.at(writer);
        entry.isNarrowed = isNarrowed;
        entry.choice = chosen && { value: choice, stamp: chosen };
      }
      for (const { field } of ADDED_ROUTE_SETTINGS) {
        const [stamp, value] = [stamps.at(from[at++] as number), from[at++]];
        if (stamp) entry.settings = { ...entry.settings, [field]: { value, stamp } };
      }
      const registers = emptyRegisters<RouteFields>();
      at = loadRegisters(registers, ROUTE_FIELDS, stamps, from, at);
      restoreFields(entry, registers);
      if (entry.added) this.#attach(entry);
      const group = entry.service && this.#services.get(entry.service);
      if (group) place(group, entry);
    }
  }

  #entry(key: RouteKey): RouteEntry {
    const known = this.#all.get(key);
    if (known) return known;
    this.watcher?.beforeChange(key, undefined);
    const made = newEntry(key, this.#dumping?.number ?? 0);
    this.#all.set(key, made);
    return made;
  }

  #group(service: ServiceId): OfService {
    const known = this.#services.get(service);
    if (known) return known;
    const made: OfService = {
      live: new OldestFirst<RouteEntry, RouteView>(
        (entry) => entry.added as Stamp,
        (entry) => this.#row(entry),
      ),
      proposals: new Map(),
      highest: 0,
      narrowed: new Set(),
      sum: new RouteSum((entry) => this.#row(entry)),
      byPrefixes: new Map(),
    };
    this.#services.set(service, made);
    return made;
  }

  #attach(entry: RouteEntry): void {
    this.watcher?.beforeChange(entry.key, entry.service);
    const group = this.#group(entry.service as ServiceId);
    const number = numberClass(entry.proposed);
    if (number > group.highest) group.highest = number;
    const rivals = entriesOf(group.proposals.get(number));
    for (const other of rivals) this.#outdate(other);
    group.proposals.set(number, rivals.length === 0 ? entry : [...rivals, entry].sort(compareProposals));
    if (rivals.length > 0) for (const one of [...rivals, entry]) this.#renumbered.push(one.key);
    if (entry.deleted === undefined) group.live.add(entry);
    if (entry.deleted === undefined && entry.isNarrowed) group.narrowed.add(entry);
    group.sum.note(entry);
  }

  /** Undoes `#attach`, for the malformed history in which one key was added twice and the earlier one came second. */
  #detach(entry: RouteEntry): void {
    const group = entry.service && this.#services.get(entry.service);
    if (!group) return;
    const number = numberClass(entry.proposed);
    const rivals = entriesOf(group.proposals.get(number));
    for (const other of rivals) this.#outdate(other);
    const left = rivals.filter((other) => other !== entry);
    const [first] = left;
    if (first === undefined) group.proposals.delete(number);
    else group.proposals.set(number, left.length === 1 ? first : left);
    for (const other of left) this.#renumbered.push(other.key);
    if (number === group.highest) {
      group.highest = 0;
      for (const proposed of group.proposals.keys()) if (proposed > group.highest) group.highest = proposed;
    }
    if (entry.deleted === undefined) group.live.remove(entry);
    group.narrowed.delete(entry);
    unplace(group, entry);
    group.sum.forget(entry);
  }

  /** Routes whose number events about others may have changed, since the last call. */
  takeRenumbered(): readonly RouteKey[] {
    const renumbered = this.#renumbered;
    if (renumbered.length > 0) this.#renumbered = [];
    return renumbered;
  }

  /** Of an entry that was added. */
  #numberOf(entry: RouteEntry): number {
    const number = numberClass(entry.proposed);
    const held = entry.service && this.#services.get(entry.service)?.proposals.get(number);
    return number + (Array.isArray(held) ? held.indexOf(entry) : 0) * RANK_STEP;
  }

  #row(entry: RouteEntry): RouteView {
    const added = entry.added as Stamp;
    entry.row ??= {
      key: entry.key,
      id: this.#numberOf(entry),
      service_id: entry.service as ServiceId,
      priority: entry.priority ?? 0,
      source_cidr: entry.source_cidr ?? null,
      dest_cidr: entry.dest_cidr ?? null,
      created_at: timeOf(added.hlc),
      created_hlc: added.hlc as Hlc,
      version: entry.version,
      ...(entry.settings && addedOfRoute<never>(({ field }) => entry.settings?.[field]?.value ?? undefined)),
      ...(entry.isNarrowed && entry.choice && choiceOf(entry.choice.value)),
      ...entry.sites,
    };
    return entry.row;
  }
}

/** Older agents number the plain routes without the narrowed ones, and the numbers are in the digest. So plain routes come first. */
const compareProposals = (a: RouteEntry, b: RouteEntry): number =>
  Number(a.isNarrowed) - Number(b.isNarrowed) ||
  Number(a.sites !== undefined) - Number(b.sites !== undefined) ||
  compareStamps(a.added as Stamp, b.added as Stamp);

const entriesOf = (there: RouteEntry | RouteEntry[] | undefined): readonly RouteEntry[] =>
  there === undefined ? [] : Array.isArray(there) ? there : [there];

/** FNV-1a over both texts, in 31 bits: what V8 keeps without a box. */
function hashPrefixes(source: string | null, dest: string | null): number {
  let hash = 0x811c9dc5;
  for (const text of [source ?? '', dest ?? '']) {
    for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
    hash = Math.imul(hash ^ 0x20, 0x01000193);
  }
  return hash >>> 1;
}

/** Puts an entry where its prefixes, as they are now, are looked for. */
function place(group: OfService, entry: RouteEntry): void {
  const { source_cidr, dest_cidr } = entry;
  const isShown = entry.added !== undefined && entry.deleted === undefined;
  const bucket = isShown ? hashPrefixes(source_cidr ?? null, dest_cidr ?? null) : -1;
  if (bucket === entry.bucket) return;
  unplace(group, entry);
  if (bucket < 0) return;
  const there = group.byPrefixes.get(bucket);
  group.byPrefixes.set(bucket, there === undefined ? entry : [...entriesOf(there), entry]);
  entry.bucket = bucket;
}

function unplace(group: OfService, entry: RouteEntry): void {
  if (entry.bucket < 0) return;
  const left = entriesOf(group.byPrefixes.get(entry.bucket)).filter((one) => one !== entry);
  const [first] = left;
  if (first === undefined) group.byPrefixes.delete(entry.bucket);
  else group.byPrefixes.set(entry.bucket, left.length === 1 ? first : left);
  entry.bucket = -1;
}

/** 1..2^32: proposals in one class compete for one number, so ranked numbers never meet a proposed one. */
export const numberClass = (number: number): number => ((number - 1) % RANK_STEP) + 1;
