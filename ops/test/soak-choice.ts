/** Decides what the soak runs next. */
import { type Result, STOPPED } from './results.ts';
import { resultName, withVariable } from './variants.ts';

/** Subjects that take turns. The soak divides its time among the queues by their shares. */
export interface Queue {
  readonly share: number;
  /** Names of results. The subject of a search is `newSeeds(file)`. */
  readonly subjects: readonly string[];
}

export interface History {
  /** The last run that ended by itself. */
  readonly last?: Result;
  /** The expected duration. */
  readonly ms: number;
}

/** Above the usual seeds, and small enough for the arithmetic of every search. */
const SEEDS = { min: 1_000, max: 1_000_000 };
/** The guess for a subject that has never run. It counts against its queue's share until the run ends. */
const UNKNOWN_MS = 120_000;
/** The run had more than this to do when it was stopped, so the next try needs more time. */
const AFTER_A_STOP = 1.5;
const NEW_SEEDS = ' with new seeds';

export const newSeeds = (file: string): string => `${file}${NEW_SEEDS}`;

export const subjectOf = (name: string): string => name.replace(/ with SEEDS=\d+\+$/, NEW_SEEDS);

export function historiesOf(record: readonly Result[]): Map<string, History> {
  const histories = new Map<string, History>();
  for (const result of record) {
    const subject = subjectOf(result.name);
    const before = histories.get(subject);
    histories.set(
      subject,
      result.inputs === STOPPED
        ? { ...before, ms: Math.max(before?.ms ?? 0, before?.last ? result.ms : result.ms * AFTER_A_STOP) }
        : { last: result, ms: result.ms },
    );
  }
  return histories;
}

interface Dependencies {
  /** In [0, 1). */
  random(): number;
  msLeft(): number;
  /** The results so far, with those of this soak. */
  record(): readonly Result[];
}

/**
 * Yields names until nothing fits into the time that is left. The queue that is furthest behind its share goes next, with its subject
 * that has waited longest. A search runs again and again with new seeds, until it fails. Any other subject runs once.
 */
export function* chooseRuns(
  queues: readonly Queue[],
  { random, msLeft, record }: Dependencies,
): Generator<string> {
  const started: { readonly queue: Queue; readonly subject: string; readonly name: string }[] = [];
  const earlier = new Set(record().map(({ name, at }) => `${name} ${at}`));
  for (;;) {
    const results = record();
    const histories = historiesOf(results);
    const ended = new Map(
      results.filter(({ name, at }) => !earlier.has(`${name} ${at}`)).map((one) => [one.name, one]),
    );
    const costOf = (subject: string): number => histories.get(subject)?.ms ?? UNKNOWN_MS;
    const isOver = (subject: string): boolean =>
      started.some(
        (one) => one.subject === subject && (one.name === subject || ended.get(one.name)?.passed === false),
      );
    const usedBy = (queue: Queue): number =>
      started.reduce(
        (sum, one) => sum + (one.queue === queue ? (ended.get(one.name)?.ms ?? costOf(one.subject)) : 0),
        0,
      );

    const [next] = queues
      .toSorted((a, b) => usedBy(a) / a.share - usedBy(b) / b.share)
      .flatMap((queue) =>
        queue.subjects
          .filter((subject) => !isOver(subject) && (histories.get(subject)?.ms ?? 0) < msLeft())
          .map((subject) => ({
            queue,
            subject,
            turn: started.findLastIndex((one) => one.subject === subject),
            at: Date.parse(histories.get(subject)?.last?.at ?? '') || 0,
            // Hosts without a record would otherwise all begin with the same subjects.
            lot: random(),
          }))
          .sort((a, b) => a.turn - b.turn || a.at - b.at || a.lot - b.lot),
      );
    if (next === undefined) return;
    const { queue, subject } = next;
    const seed = SEEDS.min + Math.floor(random() * (SEEDS.max - SEEDS.min));
    const name = subject.endsWith(NEW_SEEDS)
      ? resultName(subject.slice(0, -NEW_SEEDS.length), withVariable('SEEDS', `${seed}+`))
      : subject;
    started.push({ queue, subject, name });
    yield name;
  }
}
