/** Stretches of time, and the tolerances with which the hosts' clocks and detectors agree on them. */

export interface Span {
  /** Null if the host does not know the time. */
  readonly from: string | null;
  /** Null while it lasts. */
  readonly until: string | null;
}

/** TCP, the tunnel and gossip each notice one outage, up to this far apart. */
export const DETECTION_SPREAD_MS = 15_000;
/** All hosts notice and record one fault within this time. */
export const MAX_ONSET_MS = 60_000;
/** The hosts of a site in use notice its silence within this time, and it has then begun with the last packet. */
export const PROMPT_MS = 5_000;
/** A new gateway has joined and got its site within this time of its admission. */
export const SETUP_MS = 600_000;

/** The merge compares each time with many others, and parsing them would be most of its work. */
const parsed = new Map<string, number>();
const MAX_PARSED = 50_000;

function msOf(time: string): number {
  const known = parsed.get(time);
  if (known !== undefined) return known;
  if (parsed.size >= MAX_PARSED) parsed.clear();
  const ms = Date.parse(time);
  parsed.set(time, ms);
  return ms;
}

export const startOf = ({ from }: Span): number => (from === null ? Number.NEGATIVE_INFINITY : msOf(from));
export const endOf = ({ until }: Span): number => (until === null ? Number.POSITIVE_INFINITY : msOf(until));
/** Zero if they overlap. */
export const distance = (a: Span, b: Span): number =>
  Math.max(0, startOf(a) - endOf(b), startOf(b) - endOf(a));
export const isNear = (a: number, b: number): boolean => a === b || Math.abs(a - b) <= DETECTION_SPREAD_MS;

/** By code units, so that the order depends on no locale. */
export const compareTexts = (a: string, b: string): number => (a < b ? -1 : Number(a > b));
export const byStart = (a: Span, b: Span): number => compareTexts(a.from ?? '', b.from ?? '');

export function spanOver(all: readonly Span[]): Span {
  const [from = null] = all.flatMap((one) => one.from ?? []).sort();
  return { from, until: all.reduce((last, one) => (endOf(one) > endOf(last) ? one : last)).until };
}

/** A fault explains nothing that began long before it. */
export const mayFollow = (cause: Span, effect: Span): boolean =>
  distance(cause, effect) <= DETECTION_SPREAD_MS &&
  (effect.from === null || startOf(effect) >= startOf(cause) - MAX_ONSET_MS);

export const earlier = (span: Span, ms: number): Span =>
  ms === 0 || span.from === null ? span : { ...span, from: new Date(startOf(span) - ms).toISOString() };
