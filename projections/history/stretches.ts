/** Sets of time. A set is a list of stretches in order, without overlaps. Pure. */

/** Milliseconds since the epoch; `until` is not part of it. */
export interface Stretch {
  readonly from: number;
  readonly until: number;
}

export const ALWAYS: Stretch = { from: 0, until: Number.POSITIVE_INFINITY };

export const stretchOf = (span: {
  readonly from: string | null;
  readonly until?: string | null | undefined;
}): Stretch => ({
  from: span.from ? Date.parse(span.from) : 0,
  until: span.until ? Date.parse(span.until) : Number.POSITIVE_INFINITY,
});

export const overlapOf = (...all: readonly Stretch[]): Stretch => ({
  from: Math.max(...all.map(({ from }) => from)),
  until: Math.min(...all.map(({ until }) => until)),
});

export const lasts = ({ from, until }: Stretch): boolean => from < until;

export const lengthOf = (all: readonly Stretch[]): number =>
  all.reduce((ms, { from, until }) => ms + until - from, 0);

/** Overlapping stretches become one, with the other fields of the earliest. */
export function joined<One extends Stretch>(stretches: readonly One[]): readonly One[] {
  const all: One[] = [];
  for (const one of stretches.filter(lasts).sort((a, b) => a.from - b.from)) {
    const last = all.at(-1);
    if (last === undefined || last.until < one.from) all.push(one);
    else all[all.length - 1] = { ...last, until: Math.max(last.until, one.until) };
  }
  return all;
}

/** The parts of a set that lie in none of the others. */
export function without(set: readonly Stretch[], ...others: readonly (readonly Stretch[])[]): Stretch[] {
  const holes = joined(others.flat());
  const left: Stretch[] = [];
  let at = 0;
  for (let { from, until } of set) {
    for (let hole = holes[at]; hole !== undefined && hole.from < until; hole = holes[at]) {
      if (hole.from > from) left.push({ from, until: hole.from });
      from = Math.max(from, hole.until);
      if (hole.until > until) break;
      at += 1;
    }
    if (from < until) left.push({ from, until });
  }
  return left;
}

export const within = (set: readonly Stretch[], other: readonly Stretch[]): Stretch[] =>
  without(set, without([ALWAYS], other));
