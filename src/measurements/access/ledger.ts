/** Keeps the count and the last use of each access rule. The file has one row for each rule that exists and was ever used. */
import type { Clock } from '../../vocabulary/clock.ts';
import type { MeasurementFile } from '../file.ts';
import { MINUTE_MS } from '../interval.ts';

export interface RuleUse {
  readonly key: string;
  readonly connections: number;
  /** Milliseconds since the epoch. */
  readonly last: number;
}

export interface AccessLedgerDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly access?: {
    /** The growth since the last call. */
    readonly take: () => Promise<readonly RuleUse[]>;
    readonly keys: () => readonly string[];
  };
}

/** A replaced table loses the counts of at most this long. */
const READ_MS = 10_000;
/** Spares a flash card. */
const SAVE_MS = 15 * MINUTE_MS;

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

export function createAccessLedger({ clock, access }: AccessLedgerDeps) {
  const unsaved = new Map<string, RuleUse>();
  let readAt = Number.NEGATIVE_INFINITY;
  let savedAt = Number.NEGATIVE_INFINITY;
  let turn: Promise<unknown> = Promise.resolve();

  /** A failed reading loses nothing of the guard's counts. */
  function read(): Promise<unknown> {
    readAt = clock.monotonic();
    turn = turn.then(async () => addUses(unsaved, (await access?.take()) ?? [])).catch(() => undefined);
    return turn;
  }

  function liveUses(stored: readonly RuleUse[]): readonly RuleUse[] {
    const live = new Set(access?.keys());
    return [...addUses(new Map(), [...stored, ...unsaved.values()]).values()].filter(({ key }) =>
      live.has(key),
    );
  }

  return {
    read,
    readIfDue: (): Promise<unknown> => (clock.monotonic() - readAt >= READ_MS ? read() : turn),

    save(file: MeasurementFile, all: boolean): void {
      if (unsaved.size === 0 || (!all && clock.monotonic() - savedAt < SAVE_MS)) return;
      const uses = liveUses(storedIn(file));
      file.transaction(() => {
        file.sql('DELETE FROM access_uses').run();
        for (const use of uses)
          file.sql('INSERT INTO access_uses VALUES (:key, :connections, :last)').run(use);
      });
      unsaved.clear();
      savedAt = clock.monotonic();
    },

    async uses(reading: Reading): Promise<readonly RuleUse[]> {
      await read();
      return liveUses(reading(storedIn) ?? []);
    },
  };
}
