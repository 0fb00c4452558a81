/** The arithmetic of a line test. Pure. */
import { type LineFigures, type Measured, rounded } from '../../events/line-test.ts';
import type { Counters, Sample } from './messages.ts';

/** The share of a transfer that is left out: slow start, and the excess that cubic then takes some seconds to lose. */
export const WARM_UP = 1 / 3;
/** A thread that works for this share of the time is the bottleneck. */
const BUSY = 0.8;
/** Of the service's bandwidth limit. */
const AT_LIMIT = 0.9;

/** The counters of one host before and after a step. */
export type Span = readonly [Counters, Counters];

export function median(values: readonly number[]): number | null {
  const middle = values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)];
  return middle === undefined ? null : rounded(middle);
}

export function mbpsOf(samples: readonly Sample[]): number {
  const last = samples.at(-1);
  const first = samples.findLast(({ ms }) => ms <= (last?.ms ?? 0) * WARM_UP) ?? samples[0];
  if (last === undefined || first === undefined || last.ms <= first.ms) return 0;
  return rounded((Math.max(0, last.bytes - first.bytes) * 8) / (last.ms - first.ms) / 1_000);
}

/** Of the busiest thread. */
export const busyShare = ([before, after]: Span): number =>
  Math.max(0, ...after.busyMs.map((ms, at) => (ms - (before.busyMs[at] ?? ms)) / (after.ms - before.ms)));

export function limitOf(transfer: {
  readonly mbps: number;
  readonly limitMbps: number;
  readonly hosts: readonly Span[];
  readonly reachedBound: boolean;
}): Measured['limited_by'] {
  if (transfer.limitMbps > 0 && transfer.mbps >= transfer.limitMbps * AT_LIMIT) return 'bandwidth_limit';
  if (transfer.hosts.some((host) => busyShare(host) >= BUSY)) return 'cpu';
  return transfer.reachedBound ? 'bytes' : 'line';
}

/** Compares the segments that one kernel sent with those that the other received. A needless retransmission is thus no loss. */
export function lossOf(entry: Span, exit: Span): LineFigures['loss'] {
  const grown = ([before, after]: Span, counter: 'sent' | 'resent' | 'received') =>
    Math.max(0, after[counter] - before[counter]);
  const percent = (sender: Span, receiver: Span): number => {
    const sent = grown(sender, 'sent');
    // A proxy on the way may merge segments, but then none is sent again.
    if (sent === 0 || grown(sender, 'resent') === 0) return 0;
    return rounded((100 * Math.max(0, sent - grown(receiver, 'received'))) / sent);
  };
  return {
    download_percent: percent(exit, entry),
    upload_percent: percent(entry, exit),
    packets: grown(entry, 'sent') + grown(exit, 'sent'),
  };
}
