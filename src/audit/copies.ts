/**
 * The copies that a full member keeps of the other members' records, so that an audit still has the past of a dead, stolen or
 * removed host. A copy is a list of signed pages (record-page.ts), and no page is ever replaced. Each page continues an earlier one,
 * its parent. A member that has lost or rewritten events continues an older page than the last, and so begins a new version of its
 * record beside the old one.
 */

import type { Log, PageEntry, SignedPage } from '../../events/log/contract.ts';
import { publicKeyObject, type Signer } from '../../events/proof/ed25519.ts';
import { CALM_MS } from '../../events/time/flapping.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { HeldPage } from './held-times.ts';
import { createClockDoubt, type HolderLog } from './holder-clock.ts';
import { hasMark, type Mark, RECORD_START, type RecordEnd, readPage, writePage } from './record-page.ts';

const MIB = 1_048_576;
/** The size of one member's copy: 110,000 local events at first, and 7,000 more with each day. Beyond it the copy falls behind. */
const FIRST_BYTES = 64 * MIB;
const BYTES_A_DAY = 4 * MIB;
/** The charge for a row, and for each event that it names. */
const ROW_BYTES = 512;
const EVENT_BYTES = 8;
/** Versions of one record. An audit builds a log from each. */
export const MAX_VERSIONS = 32;

/** A copy as of one of its pages. */
interface State extends RecordEnd {
  /** These count all earlier pages, of whichever version. */
  readonly bytes: number;
  readonly versions: number;
  /** The time of the first page, ms since the epoch. */
  readonly since: number;
  readonly window?: HeldPage['window'];
  /** The arrival of the last page that tells of a flapping state. */
  readonly flappedAt?: number | undefined;
}

type Entry = PageEntry & { readonly end: State };

export interface CopySummary {
  readonly pages: number;
  readonly versions: number;
  readonly mark: Mark;
  /** The copy has every event that the member recorded up to this time, ms since the epoch. */
  readonly until: number;
  /** The member may hold back the events of a flapping state, until a fetch asks for them. */
  readonly mayBeDamped: boolean;
}

export interface PageAnswer {
  /** The first of the given marks that the log has; null for none. */
  readonly after: Mark | null;
  /** Absent if no event follows it. */
  readonly page?: SignedPage;
}

export interface Copies {
  /** The next page of this host's own record. */
  answer(marks: readonly Mark[]): PageAnswer;
  summaryOf(member: PeerId): CopySummary | undefined;
  /** The end of the copy. `isSearching` adds ever earlier ends, and last the start of the record. */
  marksOf(member: PeerId, isSearching: boolean): Mark[];
  /** Why the copy takes no page now; undefined if it does. */
  limitOf(member: PeerId): string | undefined;
  /** Stores a page. Returns whether it was the last, or the reason for its refusal. */
  take(member: PeerId, publicKey: Uint8Array, after: Mark, page: SignedPage): boolean | string;
  /** The member had no later event at this time. Only `save` writes that down, so an idle member causes no write. */
  confirm(member: PeerId, time: number): void;
  /** By default for all members. */
  save(members?: Iterable<PeerId>): void;
  /** A page with its entry, counted from 1. */
  pageOf(member: PeerId, number: number): HeldPage;
  parentOf(member: PeerId, number: number): number;
}

interface Deps {
  readonly log: Pick<Log, 'origin' | 'rows' | 'copies'> & HolderLog;
  readonly signer: Pick<Signer, 'sign'>;
  readonly clock: Pick<Clock, 'now'>;
}

export function createCopies({ log, signer, clock }: Deps): Copies {
  const newest = new Map<PeerId, Entry | undefined>();
  const unsaved = new Set<PeerId>();
  const isDoubted = createClockDoubt(log);

  function entryOf(member: PeerId, number?: number): Entry | undefined {
    const entry = log.copies.entry(member, number);
    return entry && { ...entry, end: JSON.parse(entry.state) as State };
  }

  function lastOf(member: PeerId): Entry | undefined {
    if (!newest.has(member)) newest.set(member, entryOf(member));
    return newest.get(member);
  }

  /** The distance doubles, so a search takes one request, and copies at most as many pages again as the member has lost. */
  function* candidates(member: PeerId): Generator<Entry> {
    const last = lastOf(member);
    if (last === undefined) return;
    yield last;
    for (let back = 1; back < last.number; back *= 2) yield entryOf(member, last.number - back) ?? last;
  }

  function save(members: Iterable<PeerId> = unsaved): void {
    const ends = [...members].flatMap((member) => {
      const last = unsaved.delete(member) ? lastOf(member) : undefined;
      return last === undefined ? [] : [[member, last] as const];
    });
    if (ends.length > 0) log.copies.extend(ends);
  }

  return {
    save,
    answer(marks) {
      const after = marks.find((mark) => hasMark(log, mark));
      const page = after && writePage(log, after, signer);
      return { after: after ?? null, ...(page && { page }) };
    },
    summaryOf(member) {
      const last = lastOf(member);
      if (last === undefined) return undefined;
      const { versions, mark, flappedAt = 0 } = last.end;
      // A flapping state ends after a calm time, and until then it adds a summary every few minutes.
      const mayBeDamped = clock.now() - flappedAt < 2 * CALM_MS;
      return { pages: last.number, versions, mark, until: last.until, mayBeDamped };
    },
    marksOf: (member, isSearching) =>
      isSearching
        ? [...[...candidates(member)].map(({ end }) => end.mark), RECORD_START.mark]
        : [(lastOf(member)?.end ?? RECORD_START).mark],
    limitOf(member) {
      const { bytes = 0, since = 0 } = lastOf(member)?.end ?? {};
      const days = Math.max(0, clock.now() - since) / 86_400_000;
      return bytes < FIRST_BYTES + days * BYTES_A_DAY
        ? undefined
        : `its record exceeds ${FIRST_BYTES / MIB} MiB and ${BYTES_A_DAY / MIB} MiB a day`;
    },
    take(member, publicKey, after, signed) {
      const last = lastOf(member);
      let parent: Entry | undefined;
      for (const one of candidates(member))
        if (String(one.end.mark) === String(after)) {
          parent = one;
          break;
        }
      const page = readPage(
        signed,
        { id: member, key: publicKeyObject(publicKey) },
        parent?.end ?? RECORD_START,
      );
      if (typeof page === 'string') return page;
      const versions = last === undefined ? 1 : last.end.versions + Number(parent !== last);
      if (versions > MAX_VERSIONS) return `the member has replaced its record ${MAX_VERSIONS} times`;
      if (parent !== last) save([member]);
      const now = Math.floor(clock.now());
      const [position, recordedMs] = page.end.mark;
      const cost = Buffer.byteLength(signed.text) + ROW_BYTES + EVENT_BYTES * (position - after[0]);
      const end = {
        ...page.end,
        bytes: (last?.end.bytes ?? 0) + cost,
        versions,
        since: last?.end.since ?? now,
        window: [Math.min(now, parent?.until ?? 0), now] as const,
        flappedAt: signed.text.includes('"type":"flapping.') ? now : last?.end.flappedAt,
      };
      const entry = {
        number: (last?.number ?? 0) + 1,
        parent: parent?.number ?? 0,
        until: page.isLast ? now : Math.min(now, recordedMs),
        state: JSON.stringify(end),
      };
      log.copies.add(member, entry, signed);
      newest.set(member, { ...entry, end });
      unsaved.delete(member);
      return page.isLast;
    },
    confirm(member, time) {
      const last = lastOf(member);
      if (last === undefined || time <= last.until) return;
      newest.set(member, { ...last, until: Math.floor(time) });
      unsaved.add(member);
    },
    parentOf: (member, number) => log.copies.entry(member, number)?.parent ?? 0,
    pageOf(member, number) {
      const last = lastOf(member);
      const entry = number === last?.number ? last : entryOf(member, number);
      if (entry === undefined) throw new RangeError(`the copy of ${member} has no page ${number}`);
      const window = entry.end.window?.some(isDoubted) ? undefined : entry.end.window;
      return { ...entry, window, ...log.copies.content(member, number) };
    },
  };
}
