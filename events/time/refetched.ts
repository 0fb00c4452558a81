/**
 * A host that was restored fetches the changes again that its log has lost. They had taken effect long before, and the time of that is
 * lost too. So they count from the time of their making, and in that order.
 */
import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { StoredEvent } from '../envelope.ts';
import type { LogReader } from '../log/contract.ts';

export type RestoredLog = Pick<LogReader, 'pages' | 'recordedAt'>;
type Placed = Pick<StoredEvent, 'stream' | 'hlc' | 'position'>;

/** In ms since the epoch. */
interface LostTime {
  readonly from: number;
  readonly until: number;
}

/** Gossip takes milliseconds, and the pull that repairs a lost push about a second. */
export const ORDINARY_DELAY_MS = 2_000;

/** From each backup or snapshot to the start that followed its restore. */
export const lostTimes = (log: RestoredLog): readonly LostTime[] =>
  [...log.pages({ types: ['log.restored', 'log.lost'] })].flat().flatMap(({ type, data, position }) => {
    if (type === 'log.restored')
      return { from: Date.parse(data.backup_created_at), until: log.recordedAt(position) ?? 0 };
    return type === 'log.lost' && data.from !== null
      ? { from: Date.parse(data.from), until: Date.parse(data.until) }
      : [];
  });

/** The result gives the lost time in which a change was made, if the host has fetched it afterwards. */
export function refetchedIn(log: RestoredLog): (event: Placed) => LostTime | undefined {
  const all = lostTimes(log);
  return ({ stream, hlc, position }) =>
    all.find(
      ({ from, until }) =>
        stream === 'config' &&
        timeOf(hlc) >= from - ORDINARY_DELAY_MS &&
        timeOf(hlc) < until &&
        (log.recordedAt(position) ?? 0) >= until,
    );
}

/** The changes of these pages in the order in which they took effect on the host, each with that time. */
export function* inOrderOfEffect<Event extends Placed>(
  log: RestoredLog,
  pages: () => Iterable<readonly Event[]>,
): Generator<{ readonly event: Event; readonly ms: number }> {
  const isRefetched = refetchedIn(log);
  const early = (lostTimes(log).length > 0 ? [...pages()].flat() : [])
    .filter(isRefetched)
    .sort((a, b) => (a.hlc < b.hlc ? -1 : Number(a.hlc > b.hlc)))
    .map((event) => ({ event, ms: timeOf(event.hlc) }));
  let next = 0;
  for (const page of pages())
    for (const event of page) {
      if (isRefetched(event)) continue;
      const ms = log.recordedAt(event.position) ?? 0;
      for (let one = early[next]; one !== undefined && one.ms < ms; one = early[++next]) yield one;
      yield { event, ms };
    }
  yield* early.slice(next);
}
