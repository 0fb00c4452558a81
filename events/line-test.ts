/** The bounds of a line test, and the meaning of its figures. Agents, the CLI and the event's sentence share them. */
import type { EventData } from './catalogue.ts';

export type LineFigures = EventData['service.line_tested'];
export type Transfer = LineFigures['download']['arctic'];
export type Measured = Extract<Transfer, { mbps: number }>;

export const DIRECTIONS = ['download', 'upload'] as const;
export const WAYS = ['ordinary', 'arctic'] as const;
export type Direction = (typeof DIRECTIONS)[number];
export type Way = (typeof WAYS)[number];

export interface Bounds {
  /** Of each of the four transfers. */
  readonly seconds: number;
  /** Of all four together, in 10^6 bytes. */
  readonly megabytes: number;
}

/** The defaults let each transfer run its full time at up to 100 Mbit/s. */
export const BOUNDS = {
  seconds: { minimum: 1, default: 10, maximum: 30 },
  megabytes: { minimum: 4, default: 500, maximum: 20_000 },
} as const;

/** The time that each step may take beyond its transfer. A TLS connection over a satellite link takes 3 s, and a lost SYN 1 s more. */
export const PATIENCE_MS = 8_000;

export const transferBytes = ({ megabytes }: Bounds): number => (megabytes * 1e6) / 4;
export const transferLimitMs = ({ seconds }: Bounds): number => seconds * 1_000 + PATIENCE_MS;
/** Connecting, the idle line, and the transfers. */
export const testLimitMs = (bounds: Bounds): number => 2 * PATIENCE_MS + 4 * transferLimitMs(bounds);

/** Two transfers on one lossy line differ by up to a fifth. */
export const LEAST_GAIN = 1.2;

/** Arctic's rate divided by that of ordinary TCP; null unless both were measured. */
export function gainOf({ ordinary, arctic }: LineFigures[Direction]): number | null {
  if ('error' in ordinary || 'error' in arctic || ordinary.mbps === 0) return null;
  return rounded(arctic.mbps / ordinary.mbps);
}

export function verdictOf(figures: LineFigures): 'faster' | 'no_gain' | 'unknown' {
  const gains = DIRECTIONS.map((direction) => gainOf(figures[direction]));
  if (gains.some((gain) => gain !== null && gain >= LEAST_GAIN)) return 'faster';
  return gains.includes(null) ? 'unknown' : 'no_gain';
}

export const rounded = (value: number): number => Number(value.toPrecision(3));

/** `0.42`, `1.8`, `39`, `940`: no more digits than a test can tell. */
export const figureText = (value: number): string =>
  String(value >= 10 ? Math.round(value) : Number(value.toPrecision(2)));

const LIMITS_IN_WORDS = {
  bandwidth_limit: "the service's bandwidth limit",
  cpu: 'the CPU',
  bytes: 'the byte bound',
} as const;

function transferText(transfer: Transfer): string {
  if ('error' in transfer) return 'failed';
  const { mbps, limited_by } = transfer;
  return `${figureText(mbps)} Mbit/s${limited_by === 'line' ? '' : ` (limited by ${LIMITS_IN_WORDS[limited_by]})`}`;
}

/** All on one line, for the history. */
export function figuresText({ round_trip_ms, loss, ...figures }: LineFigures): string {
  const line = [
    round_trip_ms === null ? [] : `round trip ${figureText(round_trip_ms)} ms`,
    loss === null
      ? []
      : `loss ${figureText(loss.download_percent)} % down and ${figureText(loss.upload_percent)} % up`,
  ].flat();
  const rates = DIRECTIONS.map((direction) => {
    const { ordinary, arctic } = figures[direction];
    return `${direction} ordinary ${transferText(ordinary)}, Arctic ${transferText(arctic)}`;
  });
  return [...(line.length === 0 ? [] : [line.join(', ')]), ...rates].join('; ');
}
