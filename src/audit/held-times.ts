/**
 * The proof of a record's times. A member can alter the stored time of an event, or sign a step of its clock that never happened.
 * But the hash of a local event has its clock reading, a copy has the stored times as they were, and its holder knows when each page
 * arrived. Pure.
 */

import type { PageEntry, SignedPage } from '../../events/log/contract.ts';
import type { Hlc } from '../vocabulary/brand.ts';
import { MAX_NOTICE_MS } from '../vocabulary/time/clock-steps.ts';
import { endOfMs, parseHlc, timeOf } from '../vocabulary/time/hlc.ts';
import { MIN_STEP_MS } from '../vocabulary/time/wall-time.ts';
import type { Page } from './record-page.ts';

export interface HeldPage extends Omit<PageEntry, 'state'>, SignedPage {
  /**
   * By the holder's clock, the last time at which the member had none of these events, and the time at which they arrived; ms since
   * the epoch. A holder of 1.10 does not note it, and one whose clock was wrong then leaves it out.
   */
  readonly window?: readonly [earliest: number, latest: number] | undefined;
}

/** The events of one line of a page. All times are ms since the epoch. */
export interface HeldEvents {
  /** They follow this position, up to another. */
  readonly after: number;
  readonly until: number;
  /** Of the last one. */
  readonly hash: string;
  /** The member's clock when it stored them. */
  readonly reading: number;
  /** By the holder's clock, they were stored between these times. */
  readonly earliest: number;
  readonly latest: number;
}

/** The holder reads its clock some time after the member has answered. */
const MAX_DELAY_MS = 2_000;

export function heldEventsOf(page: Page, held: HeldPage): readonly HeldEvents[] {
  const [earliest, latest] = held.window ?? [0, Number.POSITIVE_INFINITY];
  const counts = page.lines.map((line) => (line.kind === 'event' ? 1 : line.count));
  let until = counts.reduce((position, count) => position - count, page.end.mark[0]);
  return page.lines.map(({ hash, recorded_ms: reading }, at) => {
    const after = until;
    until += counts[at] ?? 0;
    return { after, until, hash, reading, earliest, latest };
  });
}

/** A true correction brings a time closer to the holder's. The two clocks may differ, so the time need not reach it. */
export function refutes(
  { reading, earliest, latest }: Pick<HeldEvents, 'reading' | 'earliest' | 'latest'>,
  correctionMs: number,
): boolean {
  const errorOf = (ms: number): number => Math.max(0, earliest - ms, ms - latest);
  return errorOf(reading + correctionMs) > errorOf(reading) + MAX_DELAY_MS;
}

/**
 * The stored time of a local event, or the signed one if that contradicts it. A write reads the wall clock just before its events do.
 * Their clock readings never lie behind the wall clock, and equal it if their counter is 0 without an overflow.
 * @param previous the reading of the local event before it
 */
export function provenTime(storedMs: number, hlc: Hlc, previous: Hlc | undefined): number {
  const { ms, counter } = parseHlc(hlc);
  const isWallTime = counter === 0 && (previous === undefined || previous !== endOfMs(timeOf(previous)));
  return storedMs > ms + MIN_STEP_MS || (isWallTime && storedMs < ms - MAX_NOTICE_MS) ? ms : storedMs;
}
