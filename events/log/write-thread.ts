/**
 * Runs large transactions on a thread with its own connection. A commit and a checkpoint cannot be cut into slices, and
 * each takes 50 ms or more for 20,000 events.
 */
import { statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type Database from 'better-sqlite3';
import { atOnce, type Work } from '../../src/scheduling/slices.ts';
import type { Clock } from '../../src/vocabulary/clock.ts';
import type { Statement } from './rows.ts';
import { WRITER_PRAGMAS } from './schema.ts';

/** An idle thread ends after this long and frees its memory, ms. */
const IDLE_MS = 5_000;
/** Waits of 1 ms for a new thread; then the caller writes by itself. */
const START_WAITS = 5_000;
/** A thread that could not start is tried again after this long, ms. */
const RETRY_MS = 60_000;
/** Copied to the thread in 0.2 ms. */
const ROWS_A_MESSAGE = 128;
/** Bounds the copies that wait for the thread to about 2 MB. */
const ROWS_UNDER_WAY = 16 * ROWS_A_MESSAGE;

type Order = Statement | 'report' | 'close';
interface Report {
  readonly failure: { readonly message: string; readonly code: string } | undefined;
}
interface Line {
  readonly port: MessagePort;
  /** Only wakes the waiting main thread. */
  readonly bell: Int32Array;
}

/** The thread's whole program. It is passed as text, so it can use no import and no named inner function. */
function serve(Sqlite: typeof Database, { path, port, bell }: Line & { readonly path: string }): void {
  let db: Database.Database | undefined;
  let failure: Report['failure'];
  port.on('message', (order: Order) => {
    try {
      if (order === 'close') db?.close();
      else if (order !== 'report' && failure === undefined) {
        db ??= new Sqlite(path, { fileMustExist: true });
        const statement = db.prepare(order[0]);
        for (const row of order[1]) statement.reader ? statement.all(row) : statement.run(row);
      }
    } catch (error) {
      const { message, code } = error as NonNullable<Report['failure']>;
      failure = { message, code };
      // Closing rolls back.
      db?.close();
    }
    if (typeof order !== 'string') return;
    port.postMessage({ failure });
    Atomics.notify(bell, 0);
  });
}

export interface WriteThread {
  /** Starts the thread unless it runs. False when it cannot start. */
  starting(): Work<boolean>;
  /** Runs the statements in one durable transaction, or throws SQLite's error. */
  committing(statements: readonly Statement[]): Work;
  /** Moves the WAL into the database. A failure leaves that to the next checkpoint. */
  checkpointing(): Work;
  stop(): void;
}

const plain = (sql: string): Statement => [sql, [[]]];

export function createWriteThread(
  path: string,
  clock: Pick<Clock, 'after'>,
  onError: (error: unknown) => void,
): WriteThread {
  const inode = statSync(path).ino;
  let line: Line | undefined;
  let isUsable = true;
  let cancelStop = (): void => {};

  /** Polls, so that the wait also ends while the event loop stands still. */
  function* asking(order: 'report' | 'close', waits = Number.POSITIVE_INFINITY): Work<Report | undefined> {
    line?.port.postMessage(order);
    for (let left = waits; line !== undefined && left > 0; left -= 1) {
      const answer = receiveMessageOnPort(line.port);
      if (answer !== undefined) return answer.message;
      Atomics.wait(line.bell, 0, 0, 1);
      yield;
    }
    return undefined;
  }

  function hangUp(): void {
    line?.port.close();
    line = undefined;
  }

  function* running(statements: readonly Statement[], waits?: number): Work {
    for (const [sql, rows] of statements) {
      for (let from = 0; from < rows.length; from += ROWS_A_MESSAGE) {
        line?.port.postMessage([sql, rows.slice(from, from + ROWS_A_MESSAGE)]);
        // A failure is repeated in the last report.
        if (from > 0 && from % ROWS_UNDER_WAY === 0) yield* asking('report');
        else yield;
      }
    }
    const report = yield* asking('report', waits);
    if (report !== undefined && report.failure === undefined) return;
    hangUp();
    throw Object.assign(new Error('the thread that writes the event log did not respond'), report?.failure);
  }

  function* spawning(): Work {
    const { port1, port2 } = new MessageChannel();
    const bell = new Int32Array(new SharedArrayBuffer(4));
    const sqlite = JSON.stringify(fileURLToPath(import.meta.resolve('better-sqlite3')));
    const worker = new Worker(`(${serve})(require(${sqlite}), require('node:worker_threads').workerData)`, {
      eval: true,
      execArgv: [],
      env: {},
      workerData: { path, port: port2, bell },
      transferList: [port2],
      resourceLimits: { maxYoungGenerationSizeMb: 2 },
    });
    worker.on('error', hangUp).unref();
    line = { port: port1, bell };
    const pragmas = [...WRITER_PRAGMAS, 'wal_autocheckpoint = 0'];
    yield* running(
      pragmas.map((pragma) => plain(`PRAGMA ${pragma}`)),
      START_WAITS,
    );
    // From here on a crash of the thread ends the process: only a new start can tell whether it had committed.
    worker.off('error', hangUp);
  }

  function stop(): void {
    cancelStop();
    atOnce(asking('close'));
    hangUp();
  }

  return {
    *starting() {
      cancelStop();
      try {
        // After a `mv` of the log the path names another file.
        if (line === undefined && isUsable && statSync(path).ino === inode) yield* spawning();
      } catch (cause) {
        onError(
          new Error('could not start the write thread, so large changes delay other requests', { cause }),
        );
        isUsable = false;
        clock.after(RETRY_MS, () => {
          isUsable = true;
        });
      }
      return line !== undefined;
    },
    committing: (statements) => running([plain('BEGIN IMMEDIATE'), ...statements, plain('COMMIT')]),
    *checkpointing() {
      try {
        yield* running([plain('PRAGMA wal_checkpoint(PASSIVE)')]);
      } catch {
        return;
      }
      cancelStop = clock.after(IDLE_MS, stop);
    },
    stop,
  };
}
