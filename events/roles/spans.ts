/** Sequence numbers after the first and up to the second. */
export type Span = readonly [after: number, until: number];

export const ENDLESS = Number.POSITIVE_INFINITY;

/** The same numbers in order, without overlaps and empty spans. */
export function merged(spans: readonly Span[]): readonly Span[] {
  const result: [number, number][] = [];
  for (const [after, until] of spans.toSorted(([a], [b]) => a - b)) {
    const last = result.at(-1);
    if (last !== undefined && after <= last[1]) last[1] = Math.max(last[1], until);
    else if (after < until) result.push([after, until]);
  }
  return result;
}

export const covers = (spans: readonly Span[] | undefined, seq: number): boolean =>
  spans?.some(([after, until]) => seq > after && seq <= until) === true;
