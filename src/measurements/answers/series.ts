/** The traffic of a service or peer over time. */
import { mapping, type Work } from '../../scheduling/slices.ts';
import type { Period, SeriesAnswer } from '../contract.ts';
import {
  addFigures,
  at,
  BYTES,
  bytesOf,
  ceilTo,
  type Dated,
  entryOf,
  type Figures,
  floorTo,
  HOUR_MS,
  MINUTE_MS,
  meanAt,
  PATH,
  SERVICE,
  type Subject,
} from '../interval.ts';
import { READING_MS } from '../recorder.ts';
import type { Sources } from './sources.ts';

const MOST_POINTS = 2_200;
const STEPS = [
  ...[1, 2, 5, 10, 15, 30].map((n) => n * MINUTE_MS),
  ...[1, 2, 3, 6, 12].map((n) => n * HOUR_MS),
];

interface Point {
  ms: number;
  readonly payload: Figures;
  readonly path: Figures;
  farBytes: number;
}

const perSecond = (place: number, factor: number) => (point: Point) =>
  (at(point.payload, place) * factor * 1_000) / point.ms;

const SERIES = {
  sent: perSecond(BYTES.out, 8),
  received: perSecond(BYTES.in, 8),
  connections: perSecond(SERVICE.openMs, 1 / 1_000),
  new_connections: perSecond(SERVICE.connections, 1),
  waiting_connections: perSecond(SERVICE.suspendedMs, 1 / 1_000),
  limit_wait: perSecond(SERVICE.limitWaitMs, 1),
  round_trip: ({ path }: Point) => (meanAt(path, PATH.meanRoundTripUs) ?? Number.NaN) / 1_000,
  loss: ({ path }: Point) => Math.min(100, (100 * at(path, PATH.resentBytes)) / at(path, PATH.linkBytes)),
};

const between_branches = ({ farBytes, ms }: Point): number => (farBytes * 8_000) / ms;

/** The answer begins with the first measurement, and ends with the last. Without `id` it has all services. */
export function* seriesOf(
  sources: Sources,
  id: string | undefined,
  asked: Period,
  farSite?: string,
): Work<SeriesAnswer> {
  const { store, recent, present } = sources;
  const first = recent.since() ?? present;
  const since = Math.max(asked.since, Math.min(first, store.oldest()));
  const until = Math.min(asked.until, present);
  const isRecent = since >= first && until - since <= MOST_POINTS * READING_MS;
  const least = Math.max(store.unitAt(since), (until - since) / MOST_POINTS);
  const step = isRecent ? READING_MS : (STEPS.find((one) => one >= least) ?? ceilTo(24 * HOUR_MS, least));
  const period = { since: floorTo(step, since), until: ceilTo(step, until) };
  const length = since < until ? (period.until - period.since) / step : 0;

  const points = new Map<number, Point>();
  const wanted = ({ serviceId, peerId }: Subject) =>
    id === undefined || serviceId === id || serviceId === '' || peerId === id;
  function visit({ start, end, ms, cells }: Dated): void {
    const peers = new Set([id]);
    const sum: Point = { ms, payload: [], path: [], farBytes: 0 };
    for (const { subject, figures } of cells.values()) {
      if (farSite && subject.farSite === farSite) sum.farBytes += bytesOf(figures);
      if (subject.serviceId === '') continue;
      addFigures(sum.payload, figures);
      peers.add(subject.peerId);
    }
    for (const { subject, figures } of cells.values())
      if (subject.serviceId === '' && peers.has(subject.peerId)) addFigures(sum.path, figures);
    // An interval gives its mean to every step whose middle it covers, or else to the step of its own middle.
    const indexAt = (time: number) => (time - period.since) / step;
    const [from, to] = [Math.round(indexAt(start)), Math.round(indexAt(end))];
    const isLong = end - start > step && from < to;
    const middle = Math.floor(indexAt((start + end) / 2));
    for (let index = isLong ? from : middle; index < (isLong ? to : middle + 1); index += 1) {
      const point = entryOf(points, index, () => ({ ms: 0, payload: [], path: [], farBytes: 0 }));
      point.farBytes += sum.farBytes;
      point.ms += ms;
      addFigures(point.payload, sum.payload);
      addFigures(point.path, sum.path);
    }
  }
  if (isRecent) yield* recent.scan(period, wanted, visit);
  else
    yield* store.scan(store.widen(period), { wanted, clients: false, splits: () => step < HOUR_MS }, visit);

  // A timer is a little late, which must not begin another step.
  const indexes = Array.from({ length }, (_, index) => index).filter(
    (index) => index < length - 1 || until - (period.until - step) >= READING_MS / 2,
  );
  const answer = {
    times: indexes.map((index) => Math.min(present, period.since + (index + 1) * step)),
    step_ms: step,
  };
  const series = [];
  for (const [name, read] of Object.entries({ ...SERIES, ...(farSite && { between_branches }) })) {
    const values = yield* mapping(indexes, (index) => {
      const point = points.get(index);
      const value = point?.ms ? read(point) : Number.NaN;
      return Number.isFinite(value) ? Number(value.toPrecision(6)) : null;
    });
    series.push([name, values]);
  }
  return { ...answer, ...Object.fromEntries(series) };
}

/** Bits a second in both directions by service or peer, in the last reading or the stored interval at that time. */
export function* ratesAt(
  { store, recent, present }: Sources,
  time: number,
): Work<(id: string) => number | null> {
  const found: Dated[] = [];
  const moment = Math.min(time, present - 1);
  if (moment >= (recent.since() ?? present))
    yield* recent.scan(
      { since: moment - 3 * READING_MS, until: moment },
      () => true,
      (one) => found.push(one),
    );
  else
    yield* store.scan(store.widen({ since: moment, until: moment + 1 }), { clients: false }, (one) =>
      found.push(one),
    );
  const { ms = 0, cells } = found.at(-1) ?? {};
  const bytes = new Map<string, number>();
  for (const { subject, figures } of cells?.values() ?? [])
    for (const id of subject.serviceId === '' ? [] : [subject.serviceId, subject.peerId])
      bytes.set(id, (bytes.get(id) ?? 0) + bytesOf(figures));
  return (id) => (ms === 0 ? null : Number((((bytes.get(id) ?? 0) * 8_000) / ms).toPrecision(6)));
}
