/**
 * Books the flows of each reading on their routes. The file has one row for each route that exists and was ever used, and memory
 * holds only the growth since the last save. A service's own row dates its last flows that the engines could not tell apart.
 */

import { forEachOf, inSlices, type Work } from '../../scheduling/slices.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import type { Traffic } from '../../vocabulary/net/route-choice.ts';
import { rest } from '../archive.ts';
import type { Measurements, Period, ServiceFlows } from '../contract.ts';
import type { MeasurementFile } from '../file.ts';
import { DAY_MS, MINUTE_MS } from '../interval.ts';
import { EARLIEST } from '../retention.ts';
import { addSpan, addUses, type Use, usageOf } from './use.ts';

/** Spares a flash card. A route's first use after a restart or on a new day is saved within a minute. */
const SAVE_MS = 15 * MINUTE_MS;
const ROWS_AT_ONCE = 200;

/** The addresses are in hex. */
type FindRoute = (
  client: string,
  server: string,
  traffic: Traffic,
) => { readonly key: string; readonly service_id: string; readonly dest_cidr?: string | null } | undefined;

export interface LedgerDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  /** For the routes that the kernel holds now. */
  readonly routeFinder: () => Promise<FindRoute>;
  /** The other branch that has this network, if this host is a branch's gateway. */
  readonly farSiteOf?: (cidr: string) => string | undefined;
  /** Is told of each flow to such a branch. */
  readonly onFarTraffic?: (site: string) => void;
  /** Whether a route or service still exists. */
  readonly isLive: (key: string) => boolean;
  /** When the agent's previous run began. */
  readonly lastStart: number | undefined;
}

type Reading = <Result>(read: (file: MeasurementFile) => Result) => Result | undefined;

function readUse(file: MeasurementFile, key: string): Use | undefined {
  const row = file.sql('SELECT last, days FROM route_uses WHERE key = ?').get(key) as
    | { last: number; days: string }
    | undefined;
  return row && { last: row.last, days: row.days.split(',').map((bytes) => Number(bytes) || 0) };
}

export function createLedger({ clock, routeFinder, farSiteOf, onFarTraffic, isLive, lastStart }: LedgerDeps) {
  const unsaved = new Map<string, Use>();
  let spans: readonly Period[] = [];
  /** The routes whose use on `day` is in the file. */
  const savedToday = new Set<string>();
  let bySite = new Map<string, number>();
  let day = 0;
  let savedAt: number | undefined;
  let sweptOn: number | undefined;

  /** A run that left no span was of an older release, or could not write. Its traffic is unknown, so no earlier span counts. */
  function storedSpans(file: MeasurementFile): readonly Period[] {
    const stored = file.sql('SELECT since, until FROM route_spans ORDER BY since').all() as Period[];
    const isBlind = savedAt === undefined && (lastStart ?? 0) > (stored.at(-1)?.until ?? 0);
    return isBlind ? [] : stored;
  }

  function* booking(find: FindRoute, last: number, { serviceId, text }: ServiceFlows): Work {
    const book = (key: string, bytes: number) =>
      unsaved.set(key, addUses(unsaved.get(key), { last, days: [bytes] }));
    yield* forEachOf(text.matchAll(/[^,]+/g), ([flow]) => {
      const [client = '', server, protocol, port, bytes] = flow.split(' ');
      if (server === undefined) return book(serviceId, 0);
      // A connection may outlive its route, and a service's interface needs none.
      const route = find(client, server, { protocol: Number(protocol), port: Number(port) });
      if (route?.service_id !== serviceId) return undefined;
      const site = route.dest_cidr && farSiteOf?.(route.dest_cidr);
      if (site) bySite.set(site, (bySite.get(site) ?? 0) + Number(bytes));
      if (site) onFarTraffic?.(site);
      return book(route.key, Number(bytes));
    });
  }

  async function saveUses(file: MeasurementFile, keys: readonly string[]): Promise<void> {
    const put = file.sql('INSERT OR REPLACE INTO route_uses VALUES (?, ?, ?)');
    for (let at = 0; at < keys.length; at += ROWS_AT_ONCE) {
      const some = keys.slice(at, at + ROWS_AT_ONCE);
      file.transaction(() => {
        for (const key of some.filter(isLive)) {
          const { last, days } = addUses(readUse(file, key), unsaved.get(key) as Use);
          put.run(key, last, days.join());
        }
      });
      for (const key of some) unsaved.delete(key);
      for (const key of some) savedToday.add(key);
      await rest(file);
    }
  }

  /** The spans claim that all uses in them are saved, so they are written last. */
  function saveSpans(file: MeasurementFile, own: readonly Period[]): void {
    const all = own.reduce(addSpan, storedSpans(file));
    file.transaction(() => {
      file
        .sql('DELETE FROM route_spans WHERE since NOT IN (SELECT value FROM json_each(?))')
        .run(JSON.stringify(all.map(({ since }) => since)));
      for (const { since, until } of all.slice(-own.length))
        file.sql('INSERT OR REPLACE INTO route_spans VALUES (?, ?)').run(since, until);
    });
  }

  /** Deletes the rows of deleted routes and services. */
  async function sweep(file: MeasurementFile): Promise<void> {
    const page = file.sql('SELECT key FROM route_uses WHERE key > ? ORDER BY key LIMIT ?').pluck();
    for (let after: string | undefined = ''; after !== undefined; await rest(file)) {
      const keys: string[] = page.all(after, ROWS_AT_ONCE).map(String);
      for (const key of keys) if (!isLive(key)) file.sql('DELETE FROM route_uses WHERE key = ?').run(key);
      after = keys.at(-1);
    }
  }

  return {
    /** Takes the flows of a reading that ended at `until`. */
    async add(until: number, ms: number, flows: readonly ServiceFlows[]): Promise<void> {
      if (flows.length > 0) {
        const find = await routeFinder();
        for (const one of flows) await inSlices(booking(find, until, one));
      }
      if (until - ms >= EARLIEST && ms > 0) spans = addSpan(spans, { since: until - ms, until });
      if (day !== Math.floor(until / DAY_MS)) savedToday.clear();
      day = Math.floor(until / DAY_MS);
    },

    /** The bytes of each far site since the last call. */
    takeBySite(): ReadonlyMap<string, number> {
      const taken = bySite;
      bySite = new Map();
      return taken;
    },

    async save(file: MeasurementFile, all: boolean, isIdle: boolean): Promise<void> {
      if (isIdle && unsaved.size === 0 && savedAt !== undefined) return;
      const [own, end] = [spans, spans.at(-1)?.until];
      const isDue = all || savedAt === undefined || clock.monotonic() - savedAt >= SAVE_MS;
      await saveUses(file, [...unsaved.keys()].filter((key) => isDue || !savedToday.has(key)).sort());
      if (!isDue || end === undefined) return;
      saveSpans(file, own);
      savedAt = clock.monotonic();
      spans = spans.flatMap(({ since, until }) =>
        until > end ? { since: Math.max(since, end), until } : [],
      );
      if (sweptOn !== day && !all) await sweep(file);
      sweptOn = day;
    },

    usageOf(serviceId: string, reading: Reading, now: number): ReturnType<Measurements['routeUsage']> {
      const all = spans.reduce(addSpan, reading(storedSpans) ?? []);
      return (key, since) => {
        const stored = reading((file) => [readUse(file, key), readUse(file, serviceId)]);
        const [use, doubt] = [key, serviceId].map((one, at) => {
          const fresh = unsaved.get(one);
          return fresh === undefined ? stored?.[at] : addUses(stored?.[at], fresh);
        });
        // A row that cannot be read may hold a use.
        const known = stored === undefined ? spans : all;
        return usageOf(use, known, { since, doubted: doubt?.last ?? 0, now });
      };
    },
  };
}
