/** The API's questions about the past, answered from a database without an agent. Nothing listens, and nothing is written. */

import type { TypeBoxTypeProvider } from '@fastify/type-provider-typebox';
import Fastify from 'fastify';
import type { LogReader } from '../../events/log/contract.ts';
import { RECORD_END } from '../../events/log/contract.ts';
import { LogError } from '../../events/log/errors.ts';
import { openLogReader } from '../../events/log/log.ts';
import { createDirectory } from '../../projections/history/directory.ts';
import { contestedFields, explainConflict } from '../../projections/history/explain.ts';
import { foldAt } from '../../projections/history/past.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { LogContext } from './context.ts';
import { driftEndpoints } from './handlers/drift.ts';
import { createEventRows } from './handlers/event-rows.ts';
import { eventEndpoints } from './handlers/events.ts';
import { questionEndpoints } from './handlers/questions.ts';
import { whichEndpoints } from './handlers/which.ts';
import { errorBody } from './http/error-answers.ts';
import { validatorCompiler } from './http/validation.ts';
import { askingHere } from './past/questions.ts';

export interface OfflineApi {
  readonly host: string;
  readonly position: number;
  /** The end of the record, ms since the epoch; undefined for an empty log. */
  readonly endedAt: number | undefined;
  /** Rejects if the log is damaged. */
  get(url: string): Promise<{ readonly status: number; readonly text: string }>;
  close(): Promise<void>;
}

/** Gives the database of another member of a bundle, or rejects with the reason. */
type Members = (peerId: string) => Promise<string>;

/** Folds the whole log first. Throws LogError. */
export const openOfflineApi = async (path: string, clock: Clock, members?: Members): Promise<OfflineApi> =>
  offlineApiOn(openLogReader({ path }), clock, members);

/** The same for an open log, which the API closes. */
export async function offlineApiOn(reader: LogReader, clock: Clock, members?: Members): Promise<OfflineApi> {
  // An agent may be writing to the file, so the head is read once.
  const log = { ...reader, indexed: async () => {} };
  const { fold: views } = await foldAt(log, { position: log.head }).catch((error: unknown) => {
    reader.close();
    throw error;
  });
  const others = new Map<string, Promise<LogReader | string>>();
  const open = (id: string) =>
    members?.(id).then(
      (path) => openLogReader({ path }),
      (error: Error) => error.message,
    ) ?? Promise.resolve('');
  const directory = createDirectory(log, views);
  const context: LogContext = {
    log,
    views,
    clock,
    directory,
    askPast: askingHere(() => ({
      ...{ log, views, directory, history: log, now: clock.now(), networks: [] },
      contested: (event) => contestedFields(views, event),
      logOf: members && ((id) => others.getOrInsertComputed(id, open)),
    })),
    projections: {
      history: log,
      explainConflict: (event) => explainConflict(views, event),
      contestedFields: (event) => contestedFields(views, event),
    },
  };

  const app = Fastify().withTypeProvider<TypeBoxTypeProvider>();
  let fault: unknown;
  app.setValidatorCompiler(validatorCompiler);
  app.setErrorHandler((error, _, reply) => {
    if (error instanceof ArcticError && !(error instanceof LogError))
      return reply.code(error.status).send(errorBody(error));
    fault = error;
    return reply.code(500).send();
  });
  eventEndpoints(app, context, createEventRows(context));
  questionEndpoints(app, context);
  whichEndpoints(app, context);
  driftEndpoints(app, context);
  app.get('/v1/cluster/identity', () => ({ peer_id: log.origin }));
  // Commands read only names from these two lists.
  app.get('/v1/peers', () => ({
    peers: views.peers.list().map(({ id, name, membership }) => ({ id, name, state: membership })),
  }));
  app.get('/v1/services', () => ({ services: views.services.list().map(({ id, name }) => ({ id, name })) }));

  return {
    host: context.directory.nameOf(log.origin) ?? log.origin,
    position: log.head,
    endedAt: Number(log.meta?.get(RECORD_END)) || log.recordedAt(log.head),
    async get(url) {
      const { statusCode, body } = await app.inject(url);
      if (fault !== undefined) throw fault;
      return { status: statusCode, text: body };
    },
    async close() {
      await app.close();
      for (const one of [reader, ...(await Promise.all(others.values()))])
        if (typeof one === 'object') one.close();
    },
  };
}
