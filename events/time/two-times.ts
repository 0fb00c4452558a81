/**
 * A change has two times. It was *made* when its origin's cluster clock says so, which is the same on every host. It *took effect*
 * on a host when that host's log stored it. Questions about authorship use the first time, questions about traffic and the kernel
 * the second. This module decides both, and finds the changes for which the choice matters.
 */

import type { Hlc, PeerId, Position } from '../../src/vocabulary/brand.ts';
import type { Stream } from '../../src/vocabulary/stream.ts';
import { endOfMs, timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { Moment } from '../../src/vocabulary/time/moment.ts';
import type { StoredEvent } from '../envelope.ts';
import type { LogReader } from '../log/contract.ts';
import { happenedAt } from './event-time.ts';
import { lostTimes, ORDINARY_DELAY_MS, type RestoredLog, refetchedIn } from './refetched.ts';

export type ChainLog = Pick<LogReader, 'chain' | 'chains'>;
export type TimedLog = ChainLog & Pick<LogReader, 'origin' | 'recordedAt' | 'positionAt' | 'check' | 'pages'>;

/** The time of a change that a question selects by. */
export type Basis = 'made' | 'effect';

/** Both in ms since the epoch. They are equal for a local event. */
export type TwoTimes = Readonly<Record<Basis, number>>;

export function timesOf(
  log: Pick<LogReader, 'recordedAt'>,
  event: Pick<StoredEvent, 'stream' | 'hlc' | 'position'>,
): TwoTimes {
  const made = happenedAt(log, event);
  return { made, effect: (event.stream === 'config' ? log.recordedAt(event.position) : undefined) ?? made };
}

/**
 * Dates the state of the cluster as this host had it. A change that the host inherited when it joined, or fetched again after a
 * restore, was in force long before. It keeps the time of its making.
 */
export function inForceFrom(
  log: TimedLog,
): (event: Pick<StoredEvent, 'stream' | 'hlc' | 'position'>) => number {
  const [joined, isRefetched] = [joinedAt(log), refetchedIn(log)];
  return (event) => {
    const { made, effect } = timesOf(log, event);
    return made < joined || isRefetched(event) ? made : effect;
  };
}

/** Whether a list of changes should show both times of this one. */
export const isDelayed = ({ made, effect }: TwoTimes): boolean => Math.abs(effect - made) > ORDINARY_DELAY_MS;

/** The end of a moment as the events of a log carry it: a position, or a reading of the cluster clock. */
export function upTo(
  log: RestoredLog & Pick<LogReader, 'positionAt'>,
  moment: Moment,
  basis: Basis,
): { readonly position: Position } | { readonly hlc: Hlc } {
  if ('position' in moment) return moment;
  const isLost = () => lostTimes(log).some(({ from, until }) => from < moment.last && moment.last < until);
  return basis === 'made' || isLost()
    ? { hlc: endOfMs(moment.last) }
    : { position: log.positionAt(moment.last) };
}

/** Consecutive events of one origin's `config` chain: those after one sequence number, up to another. */
export interface Run {
  readonly origin: PeerId;
  readonly after: number;
  readonly until: number;
}

/**
 * The last event of a chain that passes a test, which must hold for the chain's beginning only. Clock readings and positions both
 * rise along a chain, so a binary search finds any moment.
 */
export function lastOfChain(
  log: Pick<LogReader, 'chain'>,
  { origin, after, until }: Run,
  passes: (event: StoredEvent) => boolean,
  stream: Stream = 'config',
): StoredEvent | undefined {
  let found: StoredEvent | undefined;
  // Most chains end before the moment, so the first probe is the end.
  for (let low = after, high = until, seq = until; low < high; seq = Math.ceil((low + high) / 2)) {
    const [event] = log.chain(origin, stream, seq, 1);
    if (event !== undefined && passes(event)) [found, low] = [event, seq];
    else high = seq - 1;
  }
  return found;
}

const wholeChains = (log: ChainLog): readonly Run[] =>
  log
    .chains()
    .flatMap(({ origin, stream, seq }) => (stream === 'config' ? [{ origin, after: 0, until: seq }] : []));

/** The beginning of a run that passes the test, and the rest. */
function split(log: ChainLog, run: Run, passes: (event: StoredEvent) => boolean): readonly [Run, Run] {
  const seq = lastOfChain(log, run, passes)?.seq ?? run.after;
  return [
    { ...run, until: seq },
    { ...run, after: seq },
  ];
}

export const countOf = (runs: readonly Run[]): number =>
  runs.reduce((sum, { after, until }) => sum + until - after, 0);

const isFilled = ({ after, until }: Run): boolean => after < until;

/**
 * The changes that count at the end of a millisecond by one of their times only. Most were made by then and took effect later. An
 * origin whose clock is ahead causes the reverse. Empty when both times give the same state.
 */
export function lateAcross(log: TimedLog, ms: number): readonly Run[] {
  const [hlc, position] = [endOfMs(ms), log.positionAt(ms)];
  const wasMade = (event: StoredEvent): boolean => event.hlc <= hlc;
  const wasInForce = (event: StoredEvent): boolean => event.position <= position;
  return wholeChains(log)
    .map((chain) => {
      const [, rest] = split(log, chain, (event) => wasMade(event) && wasInForce(event));
      const isLate = (event: StoredEvent): boolean => wasMade(event) || wasInForce(event);
      const isNextLate = isFilled(rest) && log.chain(rest.origin, 'config', rest.after + 1, 1).some(isLate);
      return isNextLate ? split(log, rest, isLate)[0] : { ...rest, until: rest.after };
    })
    .filter(isFilled);
}

/**
 * The changes that belong to a period by one of their times only: those that were made before it and took effect in it, and those
 * that were made in it and took effect after it. `after` is the last millisecond before the period; undefined is an open end.
 */
export function lateIn(log: TimedLog, after: number | undefined, until: number | undefined): readonly Run[] {
  // A change that is late across both ends is in the period by neither time.
  return [...Map.groupBy(lateAcrossEach(log, [after, until]), ({ origin }) => origin)]
    .flatMap(([origin, runs]) => {
      const [a = 0, b = 0, c = 0, d = 0] = runs
        .flatMap((run) => [run.after, run.until])
        .sort((x, y) => x - y);
      return [
        { origin, after: a, until: b },
        { origin, after: c, until: d },
      ];
    })
    .filter(isFilled);
}

/** The changes that are late across either end of a period, each once: they decide the state in it. */
export function lateAround(
  log: TimedLog,
  after: number | undefined,
  until: number | undefined,
): readonly Run[] {
  return [...Map.groupBy(lateAcrossEach(log, [after, until]), ({ origin }) => origin).values()].flatMap(
    (runs) => {
      const [one, other] = runs.toSorted((a, b) => a.after - b.after);
      return one && other && one.until >= other.after
        ? [{ ...one, until: Math.max(one.until, other.until) }]
        : runs;
    },
  );
}

const lateAcrossEach = (log: TimedLog, times: readonly (number | undefined)[]): Run[] =>
  times.flatMap((ms) => (ms === undefined || ms < 0 ? [] : lateAcross(log, ms)));

/** The last millisecond of a moment. A position has one meaning, so no change is late across it. */
export const endOf = (until: Moment | undefined): number | undefined =>
  until !== undefined && 'last' in until ? until.last : undefined;

/** The last millisecond before it. */
export const startOf = (since: Moment | undefined): number | undefined =>
  since !== undefined && 'first' in since ? since.first - 1 : undefined;

/** When this host first stored a change of another, ms since the epoch, or 0. It inherited the changes that were made before. */
export function joinedAt(log: TimedLog): number {
  const firsts = wholeChains(log)
    .filter(({ origin }) => origin !== log.origin)
    .flatMap(({ origin }) => log.chain(origin, 'config', 1, 1).map(({ position }) => position));
  return firsts.length === 0 ? 0 : (log.recordedAt(Math.min(...firsts) as Position) ?? 0);
}

/** Leaves out the changes that this host inherited: they were late only because it was no member yet. */
export const sinceJoining = (log: TimedLog, runs: readonly Run[], joined: number): readonly Run[] =>
  runs
    .map((run) => (run.origin === log.origin ? run : split(log, run, ({ hlc }) => timeOf(hlc) < joined)[1]))
    .filter(isFilled);

const PAGE = 256;

/** The events of these runs, a page at a time. */
export function* pagesOf(
  log: Pick<LogReader, 'chain'>,
  runs: readonly Run[],
): Generator<readonly StoredEvent[], void, void> {
  for (const { origin, after, until } of runs)
    for (let seq = after; seq < until; seq += PAGE)
      yield log.chain(origin, 'config', seq + 1, Math.min(PAGE, until - seq));
}
