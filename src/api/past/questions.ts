/** The questions about the past that an agent answers in a thread of its own (thread.ts). Each takes plain JSON, and gives that or bytes. */

import { driftAt } from '../../../projections/history/drift-history.ts';
import { pointOf } from '../../../projections/history/episodes.ts';
import { instant } from '../../../projections/history/periods.ts';
import { problemsIn, trafficDrift } from '../../../projections/history/problems.ts';
import type { RecordQuestion } from '../../../projections/history/record.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { clusterHistory } from './cluster.ts';
import type { PastContext } from './context.ts';
import { flowHistory } from './flow.ts';
import { recordOfMember } from './members.ts';
import { replayed } from './replay.ts';
import { reportOf } from './report.ts';
import { resourceHistory } from './resource.ts';
import { flowAt } from './which.ts';

export const QUESTIONS = {
  cluster: clusterHistory,
  resource: resourceHistory,
  flow: flowHistory,
  flowAt,
  async driftAt({ log, directory, history }, then: Parameters<typeof driftAt>[2]) {
    const found = await driftAt(log, log.origin, then, history);
    const moment = instant('ms' in then ? { first: then.ms, last: then.ms } : then);
    const traffic = await inSlices(trafficDrift(log, directory.nameOf, moment), history.signal);
    return { ...found, drift: found.drift || traffic.length > 0, traffic };
  },
  replay: replayed,
  report: reportOf,
  async record(
    past,
    { peer_id = past.log.origin, ...question }: RecordQuestion & { readonly peer_id?: string | undefined },
  ) {
    const [from, until] = [
      pointOf(past.log, question.since, 'first').ms,
      pointOf(past.log, question.until, 'last').ms,
    ];
    const found = await recordOfMember(past, peer_id, { from, until }, question);
    if (typeof found === 'object') return found;
    throw new ArcticError(
      'NOT_FOUND',
      `the record of ${past.directory.nameOf(peer_id) ?? peer_id} is not available: ${found}.`,
    );
  },
  async problems({ log, views, directory, history }, range: Pick<RecordQuestion, 'since' | 'until'>) {
    const ids = new Map(views.services.list().map(({ id, name }) => [name, id]));
    const problems = problemsIn(log, directory.nameOf, range, (name) => ids.get(name));
    return {
      host: directory.nameOf(log.origin) ?? log.origin,
      ...(await inSlices(problems, history.signal)),
    };
  },
} satisfies Record<string, (past: PastContext, question: never) => Promise<object>>;

export type QuestionName = keyof typeof QUESTIONS;

/** @param signal ends the work when nobody waits for its answer */
export type AskPast = <Name extends QuestionName>(
  name: Name,
  question: Parameters<(typeof QUESTIONS)[Name]>[1],
  signal: AbortSignal,
) => ReturnType<(typeof QUESTIONS)[Name]>;

/** Answers in the thread of the caller. */
export const askingHere =
  (contextOf: () => PastContext): AskPast =>
  (name, question, signal) => {
    const past = contextOf();
    return QUESTIONS[name]({ ...past, history: { ...past.history, signal } }, question as never) as never;
  };
