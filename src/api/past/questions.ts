/** The questions about the past that an agent answers in a thread of its own (thread.ts). Each takes and gives plain JSON. */
import { problemsIn } from '../../../projections/history/problems.ts';
import { type RecordQuestion, recordOf } from '../../../projections/history/record.ts';
import { inSlices } from '../../scheduling/slices.ts';
import { clusterHistory } from './cluster.ts';
import type { PastContext } from './context.ts';
import { flowHistory } from './flow.ts';
import { resourceHistory } from './resource.ts';

export const QUESTIONS = {
  cluster: clusterHistory,
  resource: resourceHistory,
  flow: flowHistory,
  record: (past, question: RecordQuestion) =>
    recordOf({ ...past, nameOf: past.directory.nameOf }, { ...question, networks: past.networks }),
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
