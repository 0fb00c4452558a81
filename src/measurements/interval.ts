/**
 * The measurements of a stretch of time. A reading, a minute, an hour and the sum of a period all have this shape, because every
 * figure is a sum or a peak. A mean is stored as a sum and its seconds. Pure.
 */
import type { Side } from './contract.ts';

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

export const floorTo = (unit: number, time: number): number => Math.floor(time / unit) * unit;
export const ceilTo = (unit: number, time: number): number => Math.ceil(time / unit) * unit;

/** The line to a peer, one side of a service on that line, or an uplink of this host. */
export interface Subject {
  readonly key: string;
  readonly peerId: string;
  /** Empty for a path. */
  readonly serviceId: string;
  readonly side: Side;
  /** Only of an uplink, which has neither peer nor service. Its bytes are also in the lines to the peers. */
  readonly uplink?: string;
  /** Only of the payload that this branch's clients exchange with that other branch, on any path. It is also in the services. */
  readonly farSite?: string;
}

/** No name of an interface has it. */
const FAR_SITE = '/';

/** The second word of a key is empty, except for an uplink or a far site. */
export const subjectOf = (peerId: string, serviceId = '', side: Side = 'entry'): Subject => ({
  key: `${peerId}  ${serviceId} ${side}`,
  peerId,
  serviceId,
  side,
});

export function subjectAt(key: string): Subject {
  const [peerId = '', name, serviceId = '', side] = key.split(' ');
  const other = name && (name.startsWith(FAR_SITE) ? { farSite: name.slice(1) } : { uplink: name });
  return { key, peerId, serviceId, side: side === 'exit' ? 'exit' : 'entry', ...other };
}

export const subjectOfUplink = (name: string): Subject => subjectAt(` ${name}  entry`);
/** The engines give one sum for a flow, so its cell has both directions in `BYTES.out`. */
export const subjectOfSite = (id: string): Subject => subjectAt(` ${FAR_SITE}${id}  entry`);

/** The places of the figures in a cell. The file stores them in this order, so a new figure takes a new place. */
export const BYTES = { out: 0, in: 1 } as const;
/** Bytes a second. */
export const PEAK = { out: 2, in: 3 } as const;
export const SERVICE = {
  connections: 4,
  failures: 5,
  /** Summed over the connections. */
  openMs: 6,
  suspendedMs: 7,
  limitWaitMs: 8,
  /** The first of the places that count the seconds under each of STORED_LIMITS. */
  limits: { out: 9, in: 15 },
} as const;
export const STORED_LIMITS = ['line', 'loss', 'bandwidth_limit', 'cpu', 'application', 'unknown'] as const;
/** A mean takes two places. */
export const PATH = {
  meanKbits: { out: 4, in: 6 },
  meanRoundTripUs: 8,
  meanLossPpm: 10,
  linkBytes: 12,
  resentBytes: 13,
  /** The tunnel's datagrams with packets. */
  loads: { out: { sent: 14, lost: 15, repaired: 16 }, in: { sent: 17, lost: 18, repaired: 19 } },
} as const;

export type Way = keyof typeof BYTES;
export const WAYS = ['out', 'in'] as const;

/** A download runs from the exit to the entry. */
export const waysOf = (side: Side) =>
  side === 'entry'
    ? ({ download: 'in', upload: 'out' } as const)
    : ({ download: 'out', upload: 'in' } as const);

/** Whole numbers. The missing ones at the end are 0. */
export type Figures = number[];

export interface Cell {
  readonly subject: Subject;
  /** Of a client; otherwise empty. */
  readonly address: string;
  readonly figures: Figures;
}

export type Cells = Map<string, Cell>;

export interface Interval {
  /** The measured time. In it, a subject without a cell was idle. */
  ms: number;
  /** The part of that time in which the kernel counted the bytes on the line. */
  lineMs: number;
  /** The payload of a service, and the bytes on the line of a path. */
  readonly cells: Cells;
  /** The largest clients; undefined if they are not kept. */
  clients: Cells | undefined;
}

export interface Dated extends Interval {
  readonly start: number;
  readonly end: number;
}

export const emptyInterval = (): Interval => ({ ms: 0, lineMs: 0, cells: new Map(), clients: undefined });

/** After the clock was set back, an interval holds more time than its length. */
export const coveredMs = ({ start, end }: Dated, ms: number): number => Math.min(ms, end - start);

/** Makes the entry if it is missing. */
export function entryOf<Key, Value>(map: Map<Key, Value>, key: Key, make: () => Value): Value {
  let value = map.get(key);
  if (value === undefined) {
    value = make();
    map.set(key, value);
  }
  return value;
}

export const figuresOf = (cells: Cells, subject: Subject, address = ''): Figures =>
  entryOf(cells, address === '' ? subject.key : `${subject.key} ${address}`, () => ({
    subject,
    address,
    figures: [],
  })).figures;

export const at = (figures: Figures, place: number): number => figures[place] ?? 0;
export const bytesOf = (figures: Figures): number => at(figures, BYTES.out) + at(figures, BYTES.in);

export function count(figures: Figures, place: number, amount: number): void {
  if (!(amount >= 0.5)) return;
  while (figures.length <= place) figures.push(0);
  const isPeak = place === PEAK.out || place === PEAK.in;
  const [before, whole] = [at(figures, place), Math.round(amount)];
  figures[place] = isPeak ? Math.max(before, whole) : before + whole;
}

export function countMean(figures: Figures, place: number, value: number, seconds: number): void {
  count(figures, place, value * seconds);
  count(figures, place + 1, seconds);
}

export const meanAt = (figures: Figures, place: number): number | undefined =>
  at(figures, place + 1) === 0 ? undefined : at(figures, place) / at(figures, place + 1);

export function addFigures(sum: Figures, figures: Figures): void {
  for (let place = 0; place < figures.length; place += 1) count(sum, place, at(figures, place));
}

function addCells(sum: Cells, cells: Cells): void {
  for (const { subject, address, figures } of cells.values())
    addFigures(figuresOf(sum, subject, address), figures);
}

export function addInterval(sum: Interval, interval: Interval): Interval {
  sum.ms += interval.ms;
  sum.lineMs += interval.lineMs;
  addCells(sum.cells, interval.cells);
  if (interval.clients !== undefined) {
    sum.clients ??= new Map();
    addCells(sum.clients, interval.clients);
  }
  return sum;
}

export const hasPayload = ({ cells }: Interval): boolean =>
  [...cells.values()].some(({ subject, figures }) => subject.serviceId !== '' && bytesOf(figures) > 0);

/** So many clients of each service come before all others, so that one large service does not displace the rest. */
const FAVOURED = 2;

/** Drops all but the largest clients. Their bytes remain in the cell of their service. */
export function keepLargestClients({ clients }: Interval, most: number): void {
  if (clients === undefined || clients.size <= most) return;
  const seen = new Map<string, number>();
  const favoured: string[] = [];
  const others: string[] = [];
  for (const [key, { subject }] of [...clients].sort(
    ([, a], [, b]) => bytesOf(b.figures) - bytesOf(a.figures),
  )) {
    const before = seen.get(subject.serviceId) ?? 0;
    seen.set(subject.serviceId, before + 1);
    (before < FAVOURED ? favoured : others).push(key);
  }
  for (const key of [...favoured, ...others].slice(most)) clients.delete(key);
}
