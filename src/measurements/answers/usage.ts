/** The amounts of a period by service, peer, uplink, client or day. */
import { forEachOf, sorting, type Work } from '../../scheduling/slices.ts';
import type { UsageAnswer, UsageQuery } from '../contract.ts';
import {
  addFigures,
  at,
  BYTES,
  bytesOf,
  type Cell,
  coveredMs,
  DAY_MS,
  type Dated,
  entryOf,
  type Figures,
  HOUR_MS,
  SERVICE,
  type Subject,
  waysOf,
} from '../interval.ts';
import { MOST_HOURS } from '../retention.ts';
import { coverageOf, periodOf, type Sources, watchClients } from './sources.ts';

interface Sum {
  readonly payload: Figures;
  readonly line: Figures;
  /** The payload as clients see it: their download, then their upload. */
  readonly ofClients: Figures;
  ms: number;
  lineMs: number;
}

const emptySum = (): Sum => ({ payload: [], line: [], ofClients: [], ms: 0, lineMs: 0 });

function addCell(sum: Sum, { subject, figures }: Cell): void {
  if (subject.serviceId === '') addFigures(sum.line, figures.slice(0, BYTES.in + 1));
  else {
    const { download, upload } = waysOf(subject.side);
    addFigures(sum.payload, figures.slice(0, SERVICE.failures + 1));
    addFigures(sum.ofClients, [at(figures, BYTES[download]), at(figures, BYTES[upload])]);
  }
}

const amountsOf = ({ payload, line }: Sum, hasLine: boolean, hasConnections = true) => ({
  sent_bytes: at(payload, BYTES.out),
  received_bytes: at(payload, BYTES.in),
  line_sent_bytes: hasLine ? at(line, BYTES.out) : null,
  line_received_bytes: hasLine ? at(line, BYTES.in) : null,
  connections: hasConnections ? at(payload, SERVICE.connections) : null,
  failures: hasConnections ? at(payload, SERVICE.failures) : null,
});

/** The payload of a flow may take several uplinks, and is not counted by them. */
const NO_PAYLOAD = { sent_bytes: 0, received_bytes: 0, connections: null, failures: null };

/** The total without these parts. */
function restOf(total: Sum, parts: readonly Sum[]): Sum {
  const left = (field: 'payload' | 'line' | 'ofClients') =>
    total[field].map((all, place) =>
      Math.max(
        0,
        parts.reduce((sum, part) => sum - at(part[field], place), all),
      ),
    );
  return { ...total, payload: left('payload'), line: left('line'), ofClients: left('ofClients') };
}

const sizeOf = ({ payload, line }: Sum): number =>
  bytesOf(payload) + bytesOf(line) + at(payload, SERVICE.connections) + at(payload, SERVICE.failures);

/** Gives the date of a time in that zone, as in `2026-03-01`. */
function calendarOf(timeZone: string): (time: number) => string {
  const format = new Intl.DateTimeFormat('en-US', {
    timeZone,
    year: 'numeric',
    month: '2-digit',
    day: '2-digit',
  });
  return (time) => format.format(time).replace(/(\d+)\/(\d+)\/(\d+)/, '$3-$1-$2');
}

/** Bounds the memory of an answer by client. The smaller half then joins the rest. */
const MOST_SUMS = 40_000;

export function* usageOf(sources: Sources, query: UsageQuery): Work<UsageAnswer> {
  const { store, recent, present } = sources;
  const { by, serviceId, peerId, nameOf } = query;
  const isRecent = query.exact === true && query.since >= (recent.since() ?? present);
  const period = isRecent
    ? { since: query.since, until: Math.min(query.until, present) }
    : periodOf(sources, query);
  const dateOf = by === 'day' ? calendarOf(query.zone) : undefined;
  const clients = watchClients(sources, period, by === 'client');
  const total = emptySum();
  let sums = new Map<string, Sum>();
  const uplinks = by === 'uplink' ? sums : new Map<string, Sum>();
  const sumOf = (key: string): Sum => entryOf(sums, key, emptySum);
  const largest = () => sorting([...sums], ([, a], [, b]) => sizeOf(b) - sizeOf(a));
  const wanted = (subject: Subject): boolean =>
    (serviceId ?? subject.serviceId) === subject.serviceId && (peerId ?? subject.peerId) === subject.peerId;
  const splits = (hour: number): boolean => dateOf?.(hour) !== dateOf?.(hour + HOUR_MS - 1);

  if (dateOf !== undefined) {
    const last = Math.min(period.until - 1, present);
    const earliest = Math.min(last - MOST_HOURS * HOUR_MS, store.oldest());
    for (let time = Math.max(period.since, earliest); time <= last; time += DAY_MS / 2) {
      sumOf(dateOf(time));
      yield;
    }
    if (period.since <= last) sumOf(dateOf(last));
  }
  function visit(interval: Dated): void {
    const day = dateOf && sumOf(dateOf(interval.start));
    for (const sum of day ? [total, day] : [total]) {
      sum.ms += coveredMs(interval, interval.ms);
      sum.lineMs += coveredMs(interval, interval.lineMs);
    }
    clients.see(interval);
    for (const cell of interval.clients?.values() ?? []) addCell(sumOf(cell.address), cell);
    for (const cell of interval.cells.values()) {
      if (cell.subject.farSite !== undefined) continue;
      if (cell.subject.uplink !== undefined) {
        addCell(entryOf(uplinks, cell.subject.uplink, emptySum), cell);
        continue;
      }
      addCell(total, cell);
      const key = by === 'peer' ? cell.subject.peerId : by === 'service' ? cell.subject.serviceId : '';
      if (day ?? key) addCell(day ?? sumOf(key), cell);
    }
  }
  const scan = isRecent
    ? recent.scan(period, wanted, visit, clients.areWanted)
    : store.scan(period, { wanted, clients: clients.areWanted, splits }, visit);
  for (const _ of scan) {
    if (by === 'client' && sums.size > MOST_SUMS) {
      const kept = (yield* largest()).slice(0, MOST_SUMS / 2);
      sums = new Map();
      yield* forEachOf(kept, ([key, sum]) => sums.set(key, sum));
    }
    yield;
  }

  const hasLine = ({ lineMs }: Sum): boolean => serviceId === undefined && lineMs > 0;
  const rowOf = (key: string | null, sum: Sum): UsageAnswer['rows'][number] => ({
    key,
    name: (key !== null && (by === 'service' || by === 'peer') && nameOf(key)) || null,
    ...amountsOf(
      sum,
      by === 'day' ? hasLine(sum) : (by === 'peer' || by === 'uplink') && hasLine(total),
      by !== 'client',
    ),
    ...(by === 'client' && { download_bytes: at(sum.ofClients, 0), upload_bytes: at(sum.ofClients, 1) }),
    ...(by === 'uplink' && NO_PAYLOAD),
    ...(by === 'day' && { measured_ms: sum.ms }),
  });
  const shown =
    by === 'day'
      ? [...sums].sort(([a], [b]) => a.localeCompare(b))
      : (yield* largest()).filter(([, sum]) => sizeOf(sum) > 0).slice(0, query.limit);
  const rest = rowOf(
    null,
    restOf(
      total,
      shown.map(([, sum]) => sum),
    ),
  );
  const coverage = coverageOf(sources, period, total.ms);
  return {
    by,
    ...coverage,
    line_measured_ms: Math.min(total.lineMs, coverage.measured_ms),
    ...(by === 'client' && { clients: clients.state() }),
    rows: [
      ...shown.map(([key, sum]) => rowOf(key, sum)),
      ...(Object.values(rest).some((amount) => amount !== null && amount !== 0) && by !== 'day'
        ? [rest]
        : []),
    ],
    total: amountsOf(total, hasLine(total)),
    ...(uplinks.size > 0 && {
      uplinks: [...uplinks]
        .sort(([a], [b]) => a.localeCompare(b))
        .map(([name, { line }]) => ({
          name,
          line_sent_bytes: at(line, BYTES.out),
          line_received_bytes: at(line, BYTES.in),
        })),
    }),
  };
}
