/** A restore takes a stretch out of a member's log. A full member's copy still has it, signed, so the history reads that stretch there. */

import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { HostRecord } from '../verdict/collect.ts';
import type { Span } from '../verdict/spans.ts';
import { lasts, overlapOf, type Stretch, stretchOf, without } from './stretches.ts';

/** The part of a lost time that a version of the record covers. Undefined if that version does not end in such a time. */
export function recoveredBy(losses: readonly Stretch[], end: number): Stretch | undefined {
  const lost = losses.findLast(({ from, until }) => from < end && end <= until);
  return lost && { from: lost.from, until: end };
}

const spanOf = ({ from, until }: Stretch) => ({
  from: isoTime(from),
  until: Number.isFinite(until) ? isoTime(until) : null,
});

/** Replaces the stretch in the spans of a log by that of the earlier version. */
export const spliced = <One extends Span>(
  kept: readonly One[],
  found: readonly One[],
  stretch: Stretch,
): One[] => [
  ...kept.flatMap((one) =>
    lasts(stretchOf(one))
      ? without([stretchOf(one)], [stretch]).map((part) => ({ ...one, ...spanOf(part) }))
      : one,
  ),
  ...found.flatMap((one) => {
    const part = overlapOf(stretchOf(one), stretch);
    return lasts(part) ? { ...one, ...spanOf(part) } : [];
  }),
];

export function withRecovered(own: HostRecord, earlier: HostRecord, stretch: Stretch): HostRecord {
  const dated = ({ conditions }: HostRecord) =>
    conditions.map((one) => ({ ...one, from: one.since ?? null, until: one.until ?? null }));
  const isInside = ({ time }: { readonly time: string }) =>
    Date.parse(time) > stretch.from && Date.parse(time) <= stretch.until;
  return {
    ...own,
    conditions: spliced(dated(own), dated(earlier), stretch).map(({ from, ...one }) => ({
      ...one,
      ...(from && { since: from }),
    })),
    periods: spliced(own.periods, earlier.periods, stretch),
    downtimes: spliced(own.downtimes ?? [], earlier.downtimes ?? [], stretch),
    notes: [...(own.notes ?? []), ...(earlier.notes ?? []).filter(isInside)],
  };
}
