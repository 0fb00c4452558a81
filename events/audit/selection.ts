/** The events that the filter of an export selects. */
import type { Position } from '../brand.ts';
import { endOfMs, formatHlc } from '../hlc.ts';
import type { LogReader } from '../log/contract.ts';
import { isPosition } from '../moment.ts';
import type { AuditFilter, EventBody } from './format.ts';

export type Place = 'before' | 'inside' | 'after';

/**
 * Where an event stands in the range asked for. Along one chain places never go back, so a range of a chain has no holes. That is
 * why for local events a time means the position the log had come to then: what their clocks say may be ahead (`happenedAt`).
 */
export function rangeOf(
  { since, until }: AuditFilter,
  log: Pick<LogReader, 'positionAt'>,
): (position: number, body: EventBody) => Place {
  const sinceMs = since === null || isPosition(since) ? undefined : Date.parse(since);
  const untilMs = until === null || isPosition(until) ? undefined : Date.parse(until);
  const first = since === null || sinceMs !== undefined ? 0 : Number(since);
  const last = until === null || untilMs !== undefined ? Number.POSITIVE_INFINITY : Number(until);
  const firstHlc = sinceMs === undefined ? '' : formatHlc(sinceMs, 0);
  const lastHlc = untilMs === undefined ? '~' : endOfMs(untilMs);
  const firstLocal = sinceMs === undefined ? first : log.positionAt(sinceMs - 1) + 1;
  const lastLocal = untilMs === undefined ? last : log.positionAt(untilMs);
  return (position, { stream, hlc }) => {
    if (stream === 'local')
      return position < firstLocal ? 'before' : position > lastLocal ? 'after' : 'inside';
    return position < first || hlc < firstHlc
      ? 'before'
      : position > last || hlc > lastHlc
        ? 'after'
        : 'inside';
  };
}

export const fits = (
  { type, actor }: EventBody,
  types: ReadonlySet<string> | undefined,
  wanted: string | null,
): boolean =>
  (types === undefined || types.has(type)) &&
  (wanted === null || actor.id === wanted || (actor.id === null && actor.kind === wanted));

/** Finds a license in the text of an event: as JSON, in a CSV cell, or quoted as the evidence of a fork. */
export const containsLicense = (text: string): boolean => /"license\\*"+:\{/.test(text);

/**
 * Positions of the events that contain a license, and of the events before them in the same transaction: the signature at the end
 * of a transaction proves an event only through the content of all later ones.
 */
export function licensePositions(
  log: Pick<LogReader, 'rows' | 'pages'>,
  head: Position,
): ReadonlySet<number> {
  const positions = new Set<number>();
  for (const page of log.rows({ types: ['license.installed', 'peer.forked'], until: head }))
    for (const [position, , , text] of page) {
      if (!containsLicense(text)) continue;
      positions.add(position);
      const before = { stream: 'config', until: (position - 1) as Position, limit: 1 } as const;
      for (const [earlier] of log.pages(before, { reverse: true })) {
        if (earlier?.signature !== null) break;
        positions.add(earlier.position);
      }
    }
  return positions;
}
