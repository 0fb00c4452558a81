/** The stretches of time about which a host's log says nothing reliable. */

import type { Position } from '../../src/vocabulary/brand.ts';
import { MIN_STEP_MS } from '../../src/vocabulary/time/wall-time.ts';
import type { AnyEvent } from '../envelope.ts';
import { type Log, type LogReader, RECORD_END } from '../log/contract.ts';
import { lossesIn } from '../log/lost-events.ts';
import { type DampedLog, occurredAt, openSummary, type Summary } from './flapping.ts';

/** Only the log of a running agent has `writes`. The end of any other log is the end of its record. */
export type RunLog = DampedLog & Pick<LogReader, 'head'> & Partial<Pick<Log, 'writes'>>;

/** Marks the reader of a log whose agent is running elsewhere, such as in another thread. */
export const RUNNING = { writes: {} as Log['writes'] };

export interface Gap {
  readonly cause:
    | 'agent_crashed'
    | 'agent_paused'
    | 'clock_stepped'
    | 'log_restored'
    | 'log_stalled'
    | 'log_ended';
  /** The last moment on record, ms since the epoch. */
  readonly from: number;
  /** The event that ends the gap; undefined at the end of a log without an agent. */
  readonly end: AnyEvent | undefined;
}

/** A running agent records these when it can vouch for its log again. */
const RESUMPTIONS: readonly string[] = ['log.stalled', 'agent.paused', 'clock.stepped'];
/** The events that begin or end a run of the agent, or a gap. */
export const BOUNDARIES = ['agent.started', 'agent.stopped', 'log.restored', 'log.rewound', ...RESUMPTIONS];

export const lastBoundary = (log: RunLog, until: Position): AnyEvent | undefined =>
  log.pages({ types: BOUNDARIES, until, limit: 1 }, { reverse: true }).next().value?.[0];

export const nextBoundary = (log: RunLog, after: Position): AnyEvent | undefined =>
  log.pages({ types: BOUNDARIES, after, limit: 1 }).next().value?.[0];

export const isRunning = (boundary: AnyEvent | undefined): boolean =>
  boundary?.type === 'agent.started' || RESUMPTIONS.includes(boundary?.type ?? '');

/** The last time at which the events up to a position prove a running agent. */
export function lastSignOfLife(log: RunLog, until: Position): number {
  const lastOf = (summary: Summary | undefined): number => {
    const last = summary?.data.occurrences.at(-1);
    return last ? occurredAt(log, last) : 0;
  };
  let damped = until === log.head ? lastOf(openSummary(log)) : 0;
  for (const page of log.pages({ until, limit: 2 }, { reverse: true }))
    for (const event of page) {
      // The next start appends the summary that a crash left open, and the guard is lifted without an agent.
      if (event.type === 'flapping.summarised') damped ||= lastOf(event);
      else if (event.type !== 'guard.lifted') return Math.max(damped, log.recordedAt(event.position) ?? 0);
    }
  return damped;
}

/** A start from a snapshot looks like one after a crash or a stop, until a witness shows the lost events. */
function lostSince(log: RunLog, start: AnyEvent): number | undefined {
  // The summary of a flapping peer may lie between the kept events and the start.
  const loss = lossesIn(log, start.position).find(({ data }) => [1, 2].includes(start.seq - data.kept));
  return loss?.data.from == null ? undefined : Date.parse(loss.data.from);
}

/** The time from which a restore or a rewind has dropped the local events. */
function replacedSince(event: AnyEvent | undefined): string | undefined {
  if (event?.type === 'log.restored') return event.data.backup_created_at;
  return event?.type === 'log.rewound' ? event.data.since : undefined;
}

/** The part of a step of the clock that the corrections leave. It is zero if the clock has returned. */
function lastingStep(log: RunLog, event: AnyEvent | undefined): number {
  if (event?.type !== 'clock.stepped') return 0;
  const { step_ms, after } = event.data;
  const ms = step_ms + log.clockCorrection(event.position) - log.clockCorrection(after as Position);
  return Math.abs(ms) < MIN_STEP_MS ? 0 : ms;
}

/** The gap that an event ends within a run of the agent. A step back ends its gap before that begins. */
export function gapEndedBy(log: RunLog, end: AnyEvent): Gap | undefined {
  const before = (ms: number): number => (log.recordedAt(end.position) ?? 0) - ms;
  /** The agent records a pause and a step of the clock during it together, and they are one gap. */
  const beside = (offset: number): AnyEvent | undefined => {
    const event = log.pages({ after: (end.position + offset - 1) as Position, limit: 1 }).next().value?.[0];
    return event?.correlation_id === end.correlation_id ? event : undefined;
  };
  if (end.type === 'log.stalled')
    return {
      cause: 'log_stalled',
      from: Date.parse(end.data.since) + log.clockCorrection(end.position),
      end,
    };
  if (end.type === 'agent.paused')
    return { cause: 'agent_paused', from: before(end.data.pause_ms + lastingStep(log, beside(1))), end };
  const ms = lastingStep(log, end);
  return ms === 0 || beside(-1)?.type === 'agent.paused'
    ? undefined
    : { cause: 'clock_stepped', from: before(ms), end };
}

/** The gap between two consecutive boundaries, if there is one. */
export function gapBetween(
  log: RunLog,
  begin: AnyEvent | undefined,
  end: AnyEvent | undefined,
): Gap | undefined {
  const replaced = replacedSince(begin) ?? replacedSince(end);
  if (replaced !== undefined) return { cause: 'log_restored', from: Date.parse(replaced), end };
  const lost = end?.type === 'agent.started' ? lostSince(log, end) : undefined;
  if (!isRunning(begin)) return lost === undefined ? undefined : { cause: 'log_restored', from: lost, end };
  if (end?.type === 'agent.stopped') return undefined;
  if (end === undefined)
    return log.writes
      ? undefined
      : { cause: 'log_ended', from: Number(log.meta?.get(RECORD_END) ?? lastSignOfLife(log, log.head)), end };
  if (RESUMPTIONS.includes(end.type)) return gapEndedBy(log, end);
  // Agents before 1.6 record no crash: their logs only have two starts in a row.
  const note = log.pages({ after: end.position, limit: 1 }).next().value?.[0];
  const before = (end.position - 1) as Position;
  const marked =
    note?.type === 'agent.crashed'
      ? Date.parse(note.data.last_alive_at) + log.clockCorrection(before)
      : undefined;
  // A mark after the start was written by a clock that was ahead.
  const from =
    marked !== undefined && marked <= (log.recordedAt(end.position) ?? 0)
      ? marked
      : lastSignOfLife(log, before);
  return { cause: lost === undefined ? 'agent_crashed' : 'log_restored', from, end };
}

/** The gap that holds a moment. `position` is the one that the log had reached by `ms`. */
export function gapAt(
  log: RunLog,
  { position, ms }: { readonly position: Position; readonly ms: number },
): Gap | undefined {
  const gap = gapBetween(log, lastBoundary(log, position), nextBoundary(log, position));
  return gap && gap.from < ms ? gap : undefined;
}
