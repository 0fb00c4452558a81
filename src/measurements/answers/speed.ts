/** The speed of a service in a past period, its limit, and the line beside its usual values. */
import { type CallLosses, callLossOf } from '../../../events/call-loss.ts';
import { rounded } from '../../../events/line-test.ts';
import { sorting, type Work } from '../../scheduling/slices.ts';
import type { Period, SpeedAnswer, SpeedQuery } from '../contract.ts';
import {
  addFigures,
  addInterval,
  at,
  BYTES,
  bytesOf,
  type Cells,
  coveredMs,
  DAY_MS,
  emptyInterval,
  type Figures,
  keepLargestClients,
  meanAt,
  PATH,
  PEAK,
  SERVICE,
  STORED_LIMITS,
  type Subject,
  type Way,
  waysOf,
} from '../interval.ts';
import { clientRatesOf, largestOf, mbpsOf, ratesOf } from './rates.ts';
import { coverageOf, periodOf, type Sources, watchClients } from './sources.ts';

const MOST_NAMED = 10;
const MOST_CANDIDATES = 1_000;
const WEEK_MS = 7 * DAY_MS;

type LineValues = NonNullable<SpeedAnswer['line']>;

function paceOf(figures: Figures, way: Way, ms: number): SpeedAnswer['download'] {
  if (ms === 0) return null;
  const bytes = at(figures, BYTES[way]);
  const seconds = STORED_LIMITS.map((_, index) => at(figures, SERVICE.limits[way] + index));
  const longest = Math.max(...seconds);
  return {
    mbps: mbpsOf(bytes, ms),
    peak_mbps: Math.max(mbpsOf(bytes, ms), mbpsOf(at(figures, PEAK[way]), 1_000)),
    limited_by: (longest > 0 && STORED_LIMITS[seconds.indexOf(longest)]) || (bytes > 0 ? 'unknown' : 'idle'),
  };
}

function sumOf(cells: Cells, takes: (subject: Subject) => boolean): Figures {
  const sum: Figures = [];
  for (const { subject, figures } of cells.values()) if (takes(subject)) addFigures(sum, figures);
  return sum;
}

const isPathTo = (peerId: string) => (subject: Subject) =>
  subject.serviceId === '' && subject.peerId === peerId;

function lineOf(cells: Cells, { peerId, side }: Subject): LineValues {
  const figures = sumOf(cells, isPathTo(peerId));
  const mean = (place: number, unit: number): number | null => {
    const value = meanAt(figures, place);
    return value === undefined ? null : rounded(value / unit);
  };
  const { download, upload } = waysOf(side);
  return {
    download_mbps: mean(PATH.meanKbits[download], 1_000),
    upload_mbps: mean(PATH.meanKbits[upload], 1_000),
    round_trip_ms: mean(PATH.meanRoundTripUs, 1_000),
    loss_percent: mean(PATH.meanLossPpm, 10_000),
  };
}

function callLossesOf(cells: Cells, { peerId, side }: Subject): CallLosses {
  const figures = sumOf(cells, isPathTo(peerId));
  const lossOf = (way: Way) => {
    const { sent, lost, repaired } = PATH.loads[way];
    return callLossOf({ sent: at(figures, sent), lost: at(figures, lost), repaired: at(figures, repaired) });
  };
  const { download, upload } = waysOf(side);
  return { download: lossOf(download), upload: lossOf(upload) };
}

const ifKnown = (line: LineValues): LineValues | null =>
  Object.values(line).some((value) => value !== null) ? line : null;

/** The medians of the week around the period, without the period itself. */
function* usualLine({ store, present }: Sources, period: Period, subject: Subject): Work<LineValues | null> {
  const until = Math.min(present, (period.since + period.until + WEEK_MS) / 2);
  const week = store.widen({ since: until - WEEK_MS, until });
  // A few hours give no median, so a young file is read by the minute.
  const isYoung = store.oldest() > present - DAY_MS;
  const lines: LineValues[] = [];
  const scan = { wanted: isPathTo(subject.peerId), clients: false, splits: () => isYoung };
  for (const part of [
    { since: week.since, until: period.since },
    { since: period.until, until: week.until },
  ])
    yield* store.scan(part, scan, ({ cells }) => lines.push(lineOf(cells, subject)));
  const usual = lineOf(new Map(), subject);
  for (const field of Object.keys(usual) as (keyof LineValues)[]) {
    const values = yield* sorting(
      lines.flatMap((line) => line[field] ?? []),
      (a, b) => a - b,
    );
    usual[field] = values[values.length >> 1] ?? null;
  }
  return ifKnown(usual);
}

export function* speedOf(sources: Sources, query: SpeedQuery): Work<SpeedAnswer> {
  const { serviceId, nameOf } = query;
  const period = periodOf(sources, query);
  const clients = watchClients(sources, period, query.namesClients);
  const isOwn = (subject: Subject): boolean => subject.serviceId === serviceId;
  const only = (cells: Cells): Cells => new Map([...cells].filter(([, { subject }]) => isOwn(subject)));
  const sum = emptyInterval();
  let measuredMs = 0;
  yield* sources.store.scan(period, { clients: clients.areWanted }, (interval) => {
    measuredMs += coveredMs(interval, interval.ms);
    clients.see(interval);
    addInterval(sum, { ...interval, clients: interval.clients && only(interval.clients) });
    if ((sum.clients?.size ?? 0) > 2 * MOST_CANDIDATES) keepLargestClients(sum, MOST_CANDIDATES);
  });

  const cells = only(sum.cells);
  const figures = sumOf(cells, isOwn);
  const main = [...cells.values()].sort((a, b) => bytesOf(b.figures) - bytesOf(a.figures))[0]?.subject;
  const { download, upload } = waysOf(main?.side ?? 'entry');
  const neighbours = [...sum.cells.values()].flatMap((cell) =>
    cell.subject.peerId === main?.peerId && !isOwn(cell.subject)
      ? // A service in the opposite direction downloads where this one uploads.
        { ...cell, subject: { ...cell.subject, side: main.side } }
      : [],
  );
  return {
    service_id: serviceId,
    ...coverageOf(sources, period, measuredMs),
    peer_id: main?.peerId ?? null,
    download: paceOf(figures, download, sum.ms),
    upload: paceOf(figures, upload, sum.ms),
    connections: sum.ms === 0 ? null : at(figures, SERVICE.connections),
    failures: sum.ms === 0 ? null : at(figures, SERVICE.failures),
    line: main ? ifKnown(lineOf(sum.cells, main)) : null,
    usual_line: main ? yield* usualLine(sources, period, main) : null,
    ...(main && { call_loss: callLossesOf(sum.cells, main) }),
    other_services: largestOf(neighbours)
      .slice(0, MOST_NAMED)
      .map((cell) => ({
        ...ratesOf(cell, sum.ms),
        name: nameOf(cell.subject.serviceId) ?? cell.subject.serviceId,
      })),
    clients_kept: clients.state(),
    clients: sum.clients ? clientRatesOf({ ...sum, cells }, MOST_NAMED) : [],
  };
}
