/** Evaluates the table of conditions while the agent runs, for the record and for the host's report. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Finding } from '../health/contract.ts';
import { evaluate } from '../health/evaluate.ts';
import type { DeviationFacts, Facts } from '../health/facts.ts';
import { recurring } from '../scheduling/recurring.ts';
import { createTimeShare } from '../scheduling/time-share.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { deviationText } from '../vocabulary/text/deviation-text.ts';
import { createConditionRecord } from './condition-record.ts';

/** Deviations are looked at so often. Their facts cost nothing while there are none. */
const LOOK_MS = 1_000;
/** The pause between two evaluations of the whole table keeps them to this share of the time, within these limits. */
const PAUSE = { share: 1 / 200, leastMs: 1_500, mostMs: 15_000 };
/** The pause once neither the log nor the findings have changed for `afterMs`. */
const REST = { pauseMs: 5_000, afterMs: 30_000 };

export interface ConditionWatchDeps {
  readonly clock: Clock;
  readonly host: string;
  readonly facts: { all(): Facts; traffic(): Facts };
  readonly onEvaluated?: (facts: Facts, findings: readonly Finding[]) => unknown;
  /** An idle host whose findings are steady takes the longest pause. */
  readonly isIdle: () => boolean;
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
  /** Appends in the same tick, before the agent's stop. */
  readonly recordAtOnce: (events: readonly AnyNewEvent[]) => void;
  readonly logger: { warn(fields: object, text: string): void };
}

/** A bypass is no condition, because its service's state tells of it. Only the audit report reads its count. */
const countOfBypass = (deviation: DeviationFacts): Finding => ({
  ...({ code: 'traffic-bypassed', severity: 'info', area: 'services' } as const),
  ...{
    subject: deviation.name,
    text: deviationText(deviation.name, deviation),
    deviation,
    steps: [],
    remedy: '',
    symptoms: [],
  },
});

export function createConditionWatch({
  clock,
  host,
  facts,
  onEvaluated,
  isIdle,
  record,
  recordAtOnce,
  logger,
}: ConditionWatchDeps) {
  const history = createConditionRecord(host, clock);
  let standing: readonly Finding[] = [];
  let [due, dueIfIdle, dueIfWoken] = [0, 0, 0];
  const share = createTimeShare(PAUSE.share, PAUSE.mostMs);
  let seen = { state: '', since: 0 };

  function attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      logger.warn({ err: error }, 'could not record the health conditions');
    }
  }

  function evaluateAll(): void {
    const begun = clock.monotonic();
    due = begun + PAUSE.mostMs;
    const all = facts.all();
    const findings = all.agent?.bootstrapped ? evaluate(all).findings : [];
    standing = findings.filter(({ deviation }) => !deviation);
    attempt(() => onEvaluated?.(all, findings));
    const state = [all.agent?.position, ...standing.map(({ code }) => code)].join();
    if (state !== seen.state) seen = { state, since: begun };
    const isSteady = begun - seen.since >= REST.afterMs;
    const least = isSteady ? REST.pauseMs : PAUSE.leastMs;
    dueIfIdle = isSteady ? begun + PAUSE.mostMs : 0;
    share.spend(begun, clock.monotonic() - begun);
    due = Math.max(begun + least, share.restUntil());
    dueIfWoken = Math.max(begun + PAUSE.leastMs, share.restUntil());
  }

  function review(write: typeof record, more = (): readonly AnyNewEvent[] => []): void {
    const traffic = facts.traffic();
    const deviating = traffic.deviations?.length ? evaluate(traffic).findings : [];
    const bypasses =
      traffic.deviations?.filter(({ outcome }) => outcome === 'bypassed').map(countOfBypass) ?? [];
    const events = [...history.review([...deviating, ...bypasses, ...standing]), ...more()];
    if (events.length > 0) write(events);
  }

  function look(): void {
    // The last evaluation may be many seconds old, and one glimpse of a condition must not confirm itself.
    if (clock.monotonic() >= Math.max(due, isIdle() ? dueIfIdle : 0) || history.isAboutToRecord())
      attempt(evaluateAll);
    attempt(() => review(record));
  }
  const looks = recurring(clock, LOOK_MS, look);
  let isRunning = false;

  return {
    start(): void {
      isRunning = true;
      looks.start();
    },
    /** Ends a rest. The evaluation dates an outage's start and end, and the full members wait for it. */
    wake(): void {
      [due, dueIfIdle] = [dueIfWoken, 0];
    },
    /** Evaluates at once, whatever that costs, because the evaluation dates the condition. */
    hurry(): void {
      [due, dueIfIdle, dueIfWoken] = [0, 0, 0];
      clock.after(0, () => isRunning && look());
    },
    /** Never throws. */
    stop(): void {
      isRunning = false;
      looks.stop();
      attempt(() => review(recordAtOnce, history.finish));
    },
  };
}
