/** The program of the thread that answers questions about the past (src/agent/past-thread.ts). It cannot write to the log. */

import { parentPort, workerData } from 'node:worker_threads';
import { createCopyStore } from '../../../events/log/copies.ts';
import { readerOn } from '../../../events/log/log.ts';
import { createRowQueries } from '../../../events/log/row-queries.ts';
import { openDatabaseReadOnly } from '../../../events/log/schema.ts';
import { createWaypointStore } from '../../../events/log/waypoints.ts';
import { RUNNING } from '../../../events/time/gaps.ts';
import { createDirectory } from '../../../projections/history/directory.ts';
import { contestedFields } from '../../../projections/history/explain.ts';
import { beginning, changesIn, foldAt } from '../../../projections/history/past.ts';
import { loadSnapshot } from '../../../projections/snapshots/snapshot.ts';
import { createWaypoints } from '../../../projections/snapshots/waypoints.ts';
import { systemClock } from '../../vocabulary/clock.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { copiedLogs, type PastContext } from './context.ts';
import { type FromThread, MAX_ANSWER_BYTES, type ToThread } from './contract.ts';
import { QUESTIONS } from './questions.ts';

const { path } = workerData as { readonly path: string };
const db = openDatabaseReadOnly(path);
db.pragma('cache_size = -4000');
const queries = createRowQueries(db, path);
const readOnly = (): never => {
  throw new TypeError('the thread for questions cannot write');
};
const log = Object.assign(readerOn(db, path), RUNNING);

async function contextOf({ present }: ToThread): Promise<PastContext> {
  const { stored, chain, chains } = log;
  const waypoints = createWaypoints({
    log: {
      ...{ stored, chain, chains, head: log.head, ...RUNNING },
      waypoints: createWaypointStore('waypoints', db, queries, readOnly),
      timeWaypoints: createWaypointStore('time_waypoints', db, queries, readOnly),
    },
    clock: systemClock,
    isRunning: () => false,
    onProblem() {},
  });
  const snapshot = loadSnapshot({ latest: log.latestSnapshot }, log.head, () => {});
  const from = snapshot && { ...beginning(), ...snapshot };
  const { fold: views } = await foldAt(changesIn(log), undefined, { from });
  const own = { log, views, directory: createDirectory(log, views) };
  return {
    ...{ ...own, ...present, history: { ...waypoints, claimsUpTo: log.claims } },
    contested: (event) => contestedFields(views, event),
    ...copiedLogs(own, createCopyStore(db, queries, readOnly), present),
  };
}

async function answer(message: ToThread): Promise<FromThread> {
  // The question sees one state of the log.
  db.exec('BEGIN');
  try {
    const found = await QUESTIONS[message.name](await contextOf(message), message.question as never);
    // The heap limits the size of these.
    if (found instanceof Uint8Array) return { bytes: found };
    const text = JSON.stringify(found);
    return text.length > MAX_ANSWER_BYTES ? { exceeds: 'answer' } : { text };
  } catch (error) {
    if (!(error instanceof ArcticError)) throw error;
    return { refusal: { code: error.code, message: error.message, details: error.details } };
  } finally {
    db.exec('ROLLBACK');
  }
}

parentPort?.on('message', async (message: ToThread) => {
  const reply = await answer(message);
  parentPort?.postMessage(reply, 'bytes' in reply ? [reply.bytes.buffer as ArrayBuffer] : []);
});
