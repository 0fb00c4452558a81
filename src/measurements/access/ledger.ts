/** Keeps the count and the last use of each access rule, and the access log. The file has one row for each rule that exists and was ever used. */
import type { Clock } from '../../vocabulary/clock.ts';
import type { MeasurementFile } from '../file.ts';
import { MINUTE_MS } from '../interval.ts';
import { type LogRow, logWith, type Refusal } from './refusals.ts';

export interface RuleUse {
  readonly key: string;
  readonly connections: number;
  /** Milliseconds since the epoch. */
  readonly last: number;
}

export interface AccessLedgerDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'now'>;
  readonly access?: {
    /** The growth since the last call. */
    readonly take: () => Promise<{
      readonly uses: readonly RuleUse[];
      readonly refusals: readonly Refusal[];
    }>;
    /** The address is in a network of a site. */
    readonly isKnown: (client: string) => boolean;
    readonly keys: () => readonly string[];
  };
}

/** A replaced table loses the counts of at most this long. */
const READ_MS = 10_000;
/** Spares a flash card. */
const SAVE_MS = 15 * MINUTE_MS;
const DAY_MS = 1_440 * MINUTE_MS;

type Reading = <Result>(read: (file: MeasurementFile) => Result) => Result | undefined;

function addUses(into: Map<string, RuleUse>, uses: Iterable<RuleUse>): Map<string, RuleUse> {
  for (const { key, connections, last } of uses) {
    const known = into.get(key);
    into.set(key, {
      key,
      connections: connections + (known?.connections ?? 0),
      last: Math.max(last, known?.last ?? 0),
    });
  }
  return into;
}

const storedIn = (file: MeasurementFile) =>
  file.sql('SELECT key, connections, last FROM access_uses').all() as RuleUse[];

const logIn = (file: MeasurementFile): readonly LogRow[] =>
  JSON.parse((file.sql('SELECT rows FROM access_log').pluck().get() as string | undefined) ?? '[]');

/** @param clientDays the log has addresses, so it is kept for as long as the other records of clients */
export function createAccessLedger({ clock, access }: AccessLedgerDeps, clientDays: number) {
  const { isKnown = () => false } = access ?? {};
  let unsavedLog: readonly LogRow[] = [];
  /** The time of the oldest row in the file. Zero until the file has been read. */
  let oldest = 0;
  const keptSince = (): number => clock.now() - clientDays * DAY_MS;
  const logOver = (stored: readonly LogRow[]) =>
    logWith(
      stored.filter(({ last }) => last > keptSince()),
      unsavedLog,
      isKnown,
    );
  const unsaved = new Map<string, RuleUse>();
  let readAt = Number.NEGATIVE_INFINITY;
  let savedAt = Number.NEGATIVE_INFINITY;
  let turn: Promise<unknown> = Promise.resolve();

  /** A failed reading loses nothing of the guard's counts. */
  function read(): Promise<unknown> {
    readAt = clock.monotonic();
    turn = turn
      .then(async () => {
        const { uses = [], refusals = [] } = (await access?.take()) ?? {};
        addUses(unsaved, uses);
        if (clientDays > 0 && refusals.length > 0) unsavedLog = logWith(unsavedLog, refusals, isKnown);
      })
      .catch(() => undefined);
    return turn;
  }

  function liveUses(stored: readonly RuleUse[]): readonly RuleUse[] {
    const live = new Set(access?.keys());
    return [...addUses(new Map(), [...stored, ...unsaved.values()]).values()].filter(({ key }) =>
      live.has(key),
    );
  }

  function saveLog(file: MeasurementFile): void {
    const stored = logIn(file);
    const rows = logOver(stored);
    if (stored.length + rows.length > 0)
      file.sql('INSERT OR REPLACE INTO access_log VALUES (1, ?)').run(JSON.stringify(rows));
    unsavedLog = [];
    oldest = Math.min(...rows.map(({ last }) => last));
  }

  return {
    read,
    readIfDue: (): Promise<unknown> => (clock.monotonic() - readAt >= READ_MS ? read() : turn),

    save(file: MeasurementFile, all: boolean): void {
      if (!all && clock.monotonic() - savedAt < SAVE_MS) return;
      if (unsavedLog.length > 0 || oldest <= keptSince()) saveLog(file);
      if (unsaved.size === 0) return;
      const uses = liveUses(storedIn(file));
      file.transaction(() => {
        file.sql('DELETE FROM access_uses').run();
        for (const use of uses)
          file.sql('INSERT INTO access_uses VALUES (:key, :connections, :last)').run(use);
      });
      unsaved.clear();
      savedAt = clock.monotonic();
    },

    async log(reading: Reading): Promise<readonly LogRow[]> {
      await read();
      return logOver(reading(logIn) ?? []);
    },

    async uses(reading: Reading): Promise<readonly RuleUse[]> {
      await read();
      return liveUses(reading(storedIn) ?? []);
    },
  };
}
