/**
 * The readings of the last hour with their largest clients, for plots that move, and all the clients of the last minute. The readings are kept encoded, which takes a
 * tenth of the memory.
 */
import type { Work } from '../scheduling/slices.ts';
import type { Period, ServiceClient } from './contract.ts';
import { createCodec } from './encoding.ts';
import { bytesOf, type Dated, HOUR_MS, type Interval, MINUTE_MS, type Subject } from './interval.ts';

/** A request for the last hour arrives a little after its start. */
const KEPT_MS = HOUR_MS + MINUTE_MS;
/** An hour of about 40 busy services. */
const MOST_BYTES = 4e6;
/** Of each reading. The others join the rest of their service. */
const MAX_CLIENTS = 10;

export type Recent = ReturnType<typeof createRecent>;

export function createRecent() {
  const codec = createCodec();
  const rows: {
    readonly start: number;
    readonly end: number;
    readonly data: Buffer;
    readonly named: Buffer | undefined;
  }[] = [];
  let bytes = 0;
  const clients = new Map<string, ServiceClient & { readonly end: number }>();

  return {
    add(end: number, reading: Interval): void {
      const start = end - reading.ms;
      const data = codec.encode('', reading, [...reading.cells.values()]);
      const largest =
        reading.clients &&
        [...reading.clients.values()].sort((a, b) => bytesOf(b.figures) - bytesOf(a.figures));
      const named = largest && codec.encode('', reading, largest.slice(0, MAX_CLIENTS));
      // Times stay in order when the clock is set back.
      const isStale = (first: number) =>
        bytes > MOST_BYTES || first < end - KEPT_MS || (rows.at(-1)?.end ?? 0) > start;
      while (rows[0] !== undefined && isStale(rows[0].start)) {
        bytes -= rows[0].data.length + (rows[0].named?.length ?? 0);
        rows.shift();
      }
      rows.push({ start, end, data, named });
      bytes += data.length + (named?.length ?? 0);
      for (const [key, one] of clients) if (Math.abs(end - one.end) > MINUTE_MS) clients.delete(key);
      for (const [key, { subject, address }] of reading.clients ?? [])
        if (subject.side === 'entry') clients.set(key, { service: subject.serviceId, address, end });
    },
    clients: (): readonly ServiceClient[] => [...clients.values()],
    /** From this time on it has every reading. */
    since: (): number | undefined => rows[0]?.start,
    /** Visits the readings whose middle lies in the period. */
    *scan(
      { since, until }: Period,
      wanted: (subject: Subject) => boolean,
      visit: (reading: Dated) => void,
      withClients = false,
    ): Work {
      for (const { start, end, data, named } of rows.filter(
        (row) => row.start + row.end >= 2 * since && row.start + row.end < 2 * until,
      )) {
        const reading = codec.decode('', data, wanted);
        const ofClients = withClients ? codec.decode('', named, wanted)?.cells : undefined;
        if (reading !== undefined) visit({ ...reading, clients: ofClients, start, end });
        yield;
      }
    },
  };
}
