/** The lost writes and the periods of traffic, for a report. */

import type { StoredEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { labelOf } from '../../events/text/narration.ts';
import type { Annotator } from '../../src/audit/contract.ts';
import type { Position } from '../../src/vocabulary/brand.ts';
import { isVoid, WRITE_OUTCOMES } from '../../src/vocabulary/reasons/conflict.ts';
import { momentOf, utcText } from '../../src/vocabulary/time/moment.ts';
import { Fold } from '../fold.ts';
import { contestedFields } from './explain.ts';
import { type PeriodLog, periodsOf } from './periods.ts';
import { type Contested, createRemarks, type RemarkedLog, type ToldOutcome } from './remarks.ts';
import { endsEver } from './service-ends.ts';

/** @param contested in the state at the end of the log */
export function createAnnotator(log: RemarkedLog & PeriodLog, contested: Contested): Annotator {
  let remarks: ReturnType<typeof createRemarks> | undefined;
  return {
    conflictsOf(body, position: Position, nameOf) {
      if (body.stream === 'local') return [];
      const event = { ...body, position } as StoredEvent;
      remarks ??= createRemarks(log, nameOf);
      const { lost = [], overridden = [] } = remarks.inStory(event, contested(event));
      const refusal = lost.find(isVoid);
      if (refusal !== undefined) return [refusal.reason];
      const winnerText = ({ reason, winning_event: winner }: ToldOutcome): string => {
        if (winner === null || reason === WRITE_OUTCOMES.forked) return 'a fork of its host';
        const origin = log.get(winner.id)?.origin ?? '';
        const by = `${winner.actor_name} on ${nameOf(origin) ?? origin}`;
        return `the ${reason === WRITE_OUTCOMES.overwritten ? 'change' : 'deletion'} of ${utcText(winner.time)} by ${by}`;
      };
      const told = (outcomes: readonly ToldOutcome[], verb: string): string[] =>
        [...Map.groupBy(outcomes, winnerText)].map(
          ([winner, fields]) => `${fields.map(({ field }) => labelOf(field)).join(', ')} ${verb} ${winner}`,
        );
      return [...told(lost, 'lost a conflict to'), ...told(overridden, 'overridden by')];
    },
    *periodsIn(range) {
      const [since, until] = [range.since, range.until].map((text) =>
        text === null ? undefined : momentOf(text, 0),
      );
      return (yield* periodsOf(log, { since, until, exposed: 'all' })).periods;
    },
    *otherEnds() {
      const { entries, exits } = yield* endsEver(log);
      return [...new Set([...entries, ...exits])].filter((id) => id !== log.origin);
    },
  };
}

/** The same for a log without an agent. */
export function annotatorOf(log: RemarkedLog & PeriodLog & Pick<LogReader, 'stored'>): Annotator {
  const fold = new Fold(log.claims());
  for (const page of log.stored({ stream: 'config' })) for (const event of page) fold.apply(event);
  return createAnnotator(log, (event) => contestedFields(fold, event));
}
