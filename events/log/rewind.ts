/** Makes the log that continues after a fork was given up. The present log stays as it is. */

import { atOnce } from '../../src/scheduling/slices.ts';
import type { PeerId, Position } from '../../src/vocabulary/brand.ts';
import { ArcticError } from '../../src/vocabulary/errors.ts';
import { createIds, newCorrelationId } from '../../src/vocabulary/ids.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { withReason } from '../explanation.ts';
import type { Cut, Log, LogReader } from './contract.ts';
import { COPIES_TABLE } from './copies.ts';
import { logError } from './errors.ts';
import { type LogDeps, openLog, openLogReader } from './log.ts';
import { openDatabase } from './schema.ts';

const BATCH = 5_000;

/** Everything but `meta`, the copies of other records and the ends of the chains is derived again from the events. */
const COPY = [
  'INSERT INTO events SELECT * FROM present.events WHERE position <= :last',
  `INSERT INTO chain_heads
     SELECT origin, stream, ends.seq, ends.hash, ends.hlc, public_key FROM present.chain_heads JOIN (
       SELECT body ->> 'origin' AS origin, body ->> 'stream' AS stream, max(body ->> 'seq') AS seq, hash, body ->> 'hlc' AS hlc
       FROM main.events WHERE position <= :last GROUP BY 1, 2
     ) AS ends USING (origin, stream)`,
];

function copyBeginning(from: string, to: string, last: number, { meta }: Cut): void {
  const db = openDatabase(to, () => ({ origin: '', publicKey: '', createdAtMs: 0 }));
  try {
    db.prepare('ATTACH ? AS present').run(from);
    db.transaction(() => {
      for (const sql of COPY) db.prepare(sql).run({ last });
      db.exec('INSERT OR REPLACE INTO meta SELECT * FROM present.meta');
      if (db.prepare("SELECT 1 FROM present.sqlite_schema WHERE name = 'copied_pages'").get())
        db.exec(`${COPIES_TABLE}; INSERT INTO main.copied_pages SELECT * FROM present.copied_pages`);
      for (const entry of Object.entries(meta))
        db.prepare('INSERT OR REPLACE INTO meta VALUES (?, ?)').run(entry);
    })();
  } catch (error) {
    throw logError(to, 'write', error);
  } finally {
    db.close();
  }
}

function copyChain(present: LogReader, log: Log, origin: PeerId, publicKey: string): void {
  for (;;) {
    const events = present.range(origin, (log.versionVector()[origin] ?? 0) + 1, BATCH);
    if (events.length === 0) return;
    const outcome = atOnce(log.receiving(origin, Buffer.from(publicKey, 'base64'), events));
    if (outcome.kind !== 'appended' || outcome.events.length === 0)
      throw new ArcticError(
        'UNAVAILABLE',
        `the events of ${origin} cannot be copied; check the clock, and run 'arctic log verify --full'`,
      );
  }
}

/**
 * Writes a log to the new file `to`: the present one up to the first event of the cut, the later `config` events of its other
 * origins, and `log.rewound`. Later local events stay behind, as at a restore. No agent may have the log open.
 * Returns the version vector of the new log.
 */
export function writeRewound(
  from: string,
  to: string,
  cut: Cut,
  deps: LogDeps,
): ReturnType<Log['versionVector']> {
  const present = openLogReader({ path: from });
  try {
    const [first] = present.chain(cut.origin, 'config', cut.seq, 1);
    if (first === undefined)
      throw new ArcticError('NOT_FOUND', `the event log ${from} has no event ${cut.seq} of ${cut.origin}`);
    const position = (first.position - 1) as Position;
    copyBeginning(from, to, position, cut);
    const log = openLog({ path: to, origin: present.origin }, deps);
    try {
      const since = isoTime(present.recordedAt(first.position) ?? deps.clock.now());
      const data = { origin: cut.origin, from_seq: cut.seq, position, since };
      log.append(withReason([{ type: 'log.rewound', entity: log.origin, data }], cut.reason, 'local'), {
        actor: cut.actor,
        correlationId: newCorrelationId(createIds(deps)),
      });
      // An origin that appears only later may owe its admission and its limit to the dropped events.
      for (const { origin, stream, publicKey } of log.chains())
        if (stream === 'config' && origin !== cut.origin) copyChain(present, log, origin, publicKey);
      return log.versionVector();
    } finally {
      log.close();
    }
  } finally {
    present.close();
  }
}
