/** The drift that one host has repaired recently. */

import type { AnyEvent, ArcticEvent } from '../../events/envelope.ts';
import type { LogReader, ReadFilter } from '../../events/log/contract.ts';
import { happenedAt } from '../../events/time/event-time.ts';
import {
  type DampedLog,
  summariesAfter,
  surroundings,
  unpackSummary,
  withoutRepeats,
} from '../../events/time/flapping.ts';
import type { Work } from '../../src/scheduling/slices.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { isoTime, MAX_SKEW_MS } from '../../src/vocabulary/time/hlc.ts';
import { type Culprit, PASSES } from './drift-history.ts';

const MOST_REPAIRS = 50;

/** The latest repair of one item. */
export interface Repair {
  readonly reconciler: string;
  readonly item: string;
  readonly desired: string | null;
  readonly observed: string | null;
  readonly found_at: string;
  readonly repaired_at: string;
  /** The host's clock was set back later, to before these times. */
  readonly clock_ahead?: true;
  readonly by: Culprit | null;
  readonly times: number;
}

type Finding = ArcticEvent<'drift.found'>;

export function* findingsAfter(log: DampedLog, after: Position): Generator<readonly AnyEvent[]> {
  const filter = { types: ['drift.found'], after };
  yield* withoutRepeats(log, log.pages({ ...filter, limit: 32 }));
  for (const summary of summariesAfter(log, after)) yield unpackSummary(log, summary, filter);
}

/** Newest first. Reads the findings only, not the far more numerous passes. */
export function* recentRepairs(
  log: DampedLog & Pick<LogReader, 'head'>,
  { after = 0 as Position }: ReadFilter,
  nowMs: number,
): Work<{ readonly repaired: readonly Repair[]; readonly repaired_count: number }> {
  const now = surroundings(log, { position: log.head, ms: Number.POSITIVE_INFINITY });
  const lastPass = new Map<string, number>();
  const items = new Map<
    string,
    { event: Finding; difference: Finding['data']['differences'][number]; times: number }
  >();
  for (const page of findingsAfter(log, after)) {
    for (const event of page as readonly Finding[]) {
      const { entity, position } = event;
      if (!lastPass.has(entity))
        lastPass.set(entity, now.before({ entity, types: PASSES }).next().value?.position ?? 0);
      if (position > (lastPass.get(entity) ?? 0)) continue;
      for (const difference of event.data.differences) {
        const key = `${entity} ${difference.item}`;
        const known = items.get(key);
        const newest = known && known.event.position > position ? known : { event, difference };
        items.set(key, { ...newest, times: (known?.times ?? 0) + 1 });
      }
    }
    yield;
  }
  const newestFirst = [...items.values()].sort((a, b) => b.event.position - a.event.position);
  const repaired: Repair[] = [];
  /** The lowest reading of the wall clock after position `read`. */
  let [lowestMs, read] = [nowMs, log.head as number];
  for (const { event, difference, times } of newestFirst.slice(0, MOST_REPAIRS)) {
    for (; read > event.position; read--) {
      lowestMs = Math.min(lowestMs, log.recordedAt(read as Position) ?? lowestMs);
      if (read % 256 === 0) yield;
    }
    const { reconciler, pid, program } = event.data;
    const pass = surroundings(log, event).next({ entity: event.entity, types: PASSES });
    repaired.push({
      reconciler,
      ...difference,
      found_at: isoTime(happenedAt(log, event)),
      repaired_at: isoTime(happenedAt(log, pass ?? event)),
      ...(happenedAt(log, event) - lowestMs > MAX_SKEW_MS && { clock_ahead: true }),
      by: program === null ? null : { pid, program },
      times,
    });
    yield;
  }
  return { repaired, repaired_count: items.size };
}
