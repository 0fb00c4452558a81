/** The events that an export selects. */

import type { LogReader } from '../../events/log/contract.ts';
import { chainKey } from '../../events/log/heads.ts';
import { GENESIS_HASH } from '../../events/proof/chain.ts';
import { lateIn, type TimedLog } from '../../events/time/two-times.ts';
import type { Position } from '../vocabulary/brand.ts';
import { endOfMs, formatHlc, ZERO_HLC } from '../vocabulary/time/hlc.ts';
import { isPosition } from '../vocabulary/time/moment.ts';
import { type AuditFilter, type ChainEnd, type Cover, type EventBody, emptyCover } from './format.ts';

export type Place = 'before' | 'inside' | 'after';

export interface Selection {
  /** Takes every event of the log, in order. Along one chain places never go back, so the range has no holes. */
  place(position: number, body: EventBody, hash: string): Place;
  /** Whether a change was made before the period began. */
  isLate(body: EventBody): boolean;
  covers(): readonly Cover[];
}

/** Milliseconds since the epoch; undefined for a position or an open end. */
export const boundMs = (bound: string | null): number | undefined =>
  bound === null || isPosition(bound) ? undefined : Date.parse(bound);

/**
 * Times select the changes that were made in the period, and the earlier ones that arrived in it. For local events a time means the
 * position that the log had reached, because their clock readings may be ahead.
 * @param after where the previous export ended. It replaces `since` for all but the local events of a host that is new to the series.
 */
export function createSelection(
  { since, until }: AuditFilter,
  log: TimedLog,
  after?: readonly ChainEnd[],
): Selection {
  const [sinceMs, untilMs] = [boundMs(since), boundMs(until)];
  const first = sinceMs === undefined ? Number(since) : log.positionAt(sinceMs - 1) + 1;
  const last = until === null || untilMs !== undefined ? Number.POSITIVE_INFINITY : Number(until);
  const lastLocal = untilMs === undefined ? last : log.positionAt(untilMs);
  const firstHlc = sinceMs === undefined ? '' : formatHlc(sinceMs, 0);
  const lastHlc = untilMs === undefined ? '~' : endOfMs(untilMs);
  const late = sinceMs === undefined || after !== undefined ? [] : lateIn(log, sinceMs - 1, untilMs);
  const ends = new Map(after?.map((end) => [chainKey(end.origin, end.stream), end]));
  const covers = new Map([...ends].map(([key, end]) => [key, emptyCover(end)]));

  function isBefore(
    position: number,
    { origin, stream, seq, hlc }: EventBody,
    end: ChainEnd | undefined,
  ): boolean {
    // A restored host reuses the numbers of the events that it lost, but not their clock readings.
    if (end !== undefined) return seq <= end.last_seq && hlc <= end.last_hlc;
    if (stream === 'local' || sinceMs === undefined) return position < first;
    if (after !== undefined || hlc >= firstHlc) return false;
    return !late.some((run) => run.origin === origin && run.after < seq && seq <= run.until);
  }

  return {
    place(position, body, hash) {
      const { origin, stream, seq, hlc } = body;
      const key = chainKey(origin, stream);
      const end = ends.get(key);
      const known = covers.get(key);
      const reached = { origin, stream, last_seq: seq, last_hash: hash, last_hlc: hlc };
      const begun = known !== undefined && known.first_hlc !== null;
      if (!begun && isBefore(position, body, end)) {
        if (end === undefined) covers.set(key, emptyCover(reached));
        return 'before';
      }
      if (stream === 'local' ? position > lastLocal : position > last || hlc > lastHlc) {
        if (known === undefined)
          covers.set(
            key,
            emptyCover({ origin, stream, last_seq: 0, last_hash: GENESIS_HASH, last_hlc: ZERO_HLC }),
          );
        return 'after';
      }
      if (begun) Object.assign(known, reached);
      else covers.set(key, { ...reached, first_seq: seq, prev_hash: body.prev_hash, first_hlc: hlc });
      return 'inside';
    },
    isLate: ({ stream, hlc }) => stream === 'config' && hlc < firstHlc,
    covers: () => [...covers.values()],
  };
}

/** A concise report has no rows for these. The reason of a change is a remark on that change. */
const ROUTINE = ['reconcile.applied', 'handshake.succeeded', 'change.explained', 'change.explained_locally'];

export const fits = (
  { type, actor }: Pick<EventBody, 'type' | 'actor'>,
  { types, actor: wanted, concise }: Pick<AuditFilter, 'types' | 'actor' | 'concise'>,
): boolean =>
  !(concise && ROUTINE.includes(type)) &&
  (types === null || types.includes(type)) &&
  (wanted === null || actor.id === wanted || (actor.id === null && actor.kind === wanted));

/** Finds a license in the text of an event: as JSON, in a CSV cell, or quoted as the evidence of a fork. */
export const containsLicense = (text: string): boolean => /"license\\*"+:\{/.test(text);

/**
 * Positions of the events that contain a license, and of the events before them in the same transaction: the signature at the end
 * of a transaction proves an event only through the content of all later ones.
 */
export function licensePositions(
  log: Pick<LogReader, 'rows' | 'stored'>,
  head: Position,
): ReadonlySet<number> {
  const positions = new Set<number>();
  for (const page of log.rows({ types: ['license.installed', 'peer.forked'], until: head }))
    for (const [position, , , text] of page) {
      if (!containsLicense(text)) continue;
      positions.add(position);
      const before = { stream: 'config', until: (position - 1) as Position, limit: 1 } as const;
      for (const [earlier] of log.stored(before, { reverse: true })) {
        if (earlier?.signature !== null) break;
        positions.add(earlier.position);
      }
    }
  return positions;
}
