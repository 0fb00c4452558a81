/** Keeps the relay's counters from its readings, which have only the entries that have changed (native/relay/config/changes.h). */
import type { Clock } from '../../vocabulary/clock.ts';
import type { RelayStats } from './path-stats.ts';

const SECTIONS = ['services', 'carriers', 'kcp', 'lines', 'activity'] as const;
const AGES = ['heardAgo', 'failingFor', 'triedAgo', 'ageMs'];
type Section = (typeof SECTIONS)[number];

/** `flows` includes the conversations of KCP. Stopping loses nothing when it is 0. */
export type NativeStats = RelayStats & { readonly flows?: number };

/** An entry that is gone is null. */
export type RelayReading = Omit<NativeStats, Section> & {
  readonly [Name in Section]: Readonly<Record<string, object | null>>;
};

/** The relay does not repeat an entry whose ages have only grown, so they grow here. */
function keepAging(fields: object, elapsedMs: () => number): void {
  for (const name of AGES) {
    const ms = (fields as Readonly<Record<string, unknown>>)[name];
    if (typeof ms === 'number') Object.defineProperty(fields, name, { get: () => ms + elapsedMs() });
  }
}

/** The result takes each reading, and gives all counters. It updates the sections in place, and never changes an entry. */
export function createNativeStats(clock: Pick<Clock, 'monotonic'>): (reading: RelayReading) => NativeStats {
  const sections: Record<Section, Record<string, object>> = {
    services: {},
    carriers: {},
    kcp: {},
    lines: {},
    activity: {},
  };
  return (reading) => {
    const readAt = clock.monotonic();
    const elapsedMs = (): number => Math.round(clock.monotonic() - readAt);
    for (const name of SECTIONS)
      for (const [key, entry] of Object.entries(reading[name])) {
        if (entry === null) {
          delete sections[name][key];
          continue;
        }
        sections[name][key] = entry;
        if (name === 'carriers') keepAging(entry, elapsedMs);
        if (name === 'lines' || name === 'activity')
          for (const part of Object.values(entry)) keepAging(part, elapsedMs);
      }
    return { ...reading, ...sections } as NativeStats;
  };
}
