/** Sets of times, and statements that are true at some times, false at others, and open around their edges. Pure. */
import type { Span } from './contract.ts';

/** In order, and apart from each other. */
export type Spans = readonly Span[];

/** Unlike Infinity, it survives JSON. */
export const FOREVER = 8e15;
export const ALWAYS: Spans = [{ from: -FOREVER, until: FOREVER }];

export function union(...sets: readonly (readonly Span[])[]): Spans {
  const joined: { from: number; until: number }[] = [];
  for (const { from, until } of sets.flat().sort((a, b) => a.from - b.from)) {
    if (until <= from) continue;
    const last = joined.at(-1);
    if (last !== undefined && from <= last.until) last.until = Math.max(last.until, until);
    else joined.push({ from, until });
  }
  return joined;
}

export const outside = (spans: Spans): Spans =>
  union(
    [...spans, { from: FOREVER, until: FOREVER }].map(({ from }, index) => ({
      from: spans[index - 1]?.until ?? -FOREVER,
      until: from,
    })),
  );
export const common = (...sets: readonly Spans[]): Spans => outside(union(...sets.map(outside)));
export const without = (spans: Spans, ...others: readonly Spans[]): Spans =>
  outside(union(outside(spans), ...others));

/** Moves the beginning and the end of each span. A span that then ends before it begins is dropped. */
export const moved = (spans: Spans, begin: number, end: number): Spans =>
  union(spans.map(({ from, until }) => ({ from: from + begin, until: until + end })));
/** The spans and a time after each. */
export const plus = (spans: Spans, ms: number): Spans => moved(spans, 0, ms);
/** The part of each span that follows its first `ms`. */
export const after = (spans: Spans, ms: number): Spans => moved(spans, ms, 0);
export const first = (spans: Spans, ms: number): Spans =>
  union(spans.map(({ from }) => ({ from, until: from + ms })));
export const last = (spans: Spans, ms: number): Spans =>
  union(spans.map(({ until }) => ({ from: until, until: until + ms })));

export const touches = (spans: Spans, { from, until }: Span): boolean =>
  spans.some((one) => one.from <= until && from <= one.until);
export const covers = (spans: Spans, { from, until }: Span): boolean =>
  spans.some((one) => one.from <= from && until <= one.until);
export const instant = (ms: number): Span => ({ from: ms, until: ms });

/** Prolongs each span to the end of the delays that it meets. */
export const through = (spans: Spans, delays: Spans): Spans =>
  union(
    spans.map(({ from, until }) => ({
      from,
      until: union(spans, delays).find((one) => one.until >= until)?.until ?? until,
    })),
  );

/** Begins each span with the lead in which it begins. */
export const since = (spans: Spans, leads: Spans): Spans =>
  union(
    spans.map(({ from, until }) => ({
      from: leads.find((one) => touches([one], instant(from)))?.from ?? from,
      until,
    })),
  );

/** A statement is true in `must` and false outside `may`. Between the two, either is right. */
export interface Truth {
  readonly must: Spans;
  readonly may: Spans;
}

export const maybe = (...sets: readonly Spans[]): Truth => ({ must: [], may: union(...sets) });
export const not = ({ must, may }: Truth): Truth => ({ must: outside(may), may: outside(must) });
export const any = (...all: readonly Truth[]): Truth => ({
  must: union(...all.map(({ must }) => must)),
  may: union(...all.map(({ may }) => may)),
});
export const every = (...all: readonly Truth[]): Truth => not(any(...all.map(not)));
/** An agent notices the beginning within `begin`, and the end within `end`. */
export const noticed = ({ must, may }: Truth, begin: number, end: number): Truth => ({
  must: after(must, begin),
  may: plus(may, end),
});
