import type { Evidence, StoredEvent } from '../../../events/envelope.ts';
import { isChecked } from '../../../events/gate/gate.ts';
import type { LogReader } from '../../../events/log/contract.ts';
import { standingOf, wasLimited } from '../../../events/roles/standing.ts';
import { actorName } from '../../../events/text/describe.ts';
import { tellEvent } from '../../../events/text/narration.ts';
import { happenedAt } from '../../../events/time/event-time.ts';
import type { Directory } from '../../../projections/history/directory.ts';
import {
  type Conflicts,
  createRemarks,
  type RemarkedLog,
  type ToldOutcome,
} from '../../../projections/history/remarks.ts';
import type { Projections } from '../../../projections/runner.ts';
import type { Work } from '../../scheduling/slices.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';

type ToldEvent = StoredEvent & {
  readonly evidence?: Evidence['reason'];
  /** When it happened. */
  readonly time: string;
  readonly effective_at?: string;
  readonly text: string;
  readonly actor_name: string;
  readonly origin_name: string;
};

export type ListedEvent = ToldEvent & Conflicts;

/** Events as the API shows them: with a line for people, and what became of what they wrote. */
export interface EventRows {
  /** For one event: every field, whether it stands or not. */
  full(event: StoredEvent): ToldEvent & { readonly outcome: readonly ToldOutcome[] };
  /** For many: only what lost a conflict, and what one host replaced of another's. */
  listed(events: readonly StoredEvent[]): Work<readonly ListedEvent[]>;
}

export function createEventRows(deps: {
  readonly log: RemarkedLog & Pick<LogReader, 'claims'>;
  readonly projections: Pick<Projections, 'explainConflict' | 'contestedFields'>;
  readonly directory: Pick<Directory, 'nameOf'>;
}): EventRows {
  const { log, projections } = deps;
  const { nameOf } = deps.directory;
  function told(stored: StoredEvent): ToldEvent {
    const event = log.check(stored);
    const evidence = isChecked(event) ? undefined : event.reason;
    // A program that follows a newer full member may know more types than this agent.
    const isWithheld =
      evidence !== undefined && evidence !== 'joining' && wasLimited(standingOf(log.claims()), stored);
    return {
      ...stored,
      actor: event.actor,
      ...(isWithheld && { data: {} }),
      ...(evidence && { evidence }),
      time: isoTime(happenedAt(log, event)),
      text: tellEvent(event, nameOf),
      actor_name: actorName(event.actor, nameOf),
      origin_name: nameOf(event.origin) ?? event.origin,
    };
  }
  return {
    full(event) {
      const { delay, winnerOf } = createRemarks(log, nameOf);
      const outcome = projections
        .explainConflict(event)
        .map((one) => ({ ...one, winning_event: one.stands ? null : winnerOf(one.winner) }));
      return { ...told(event), ...delay(event), outcome };
    },
    *listed(events) {
      const { delay, conflicts } = createRemarks(log, nameOf);
      // The conflicts are taken from the views at one moment. The log does not change behind its head.
      const outcomes = events.map((event) => ({ event, fields: projections.contestedFields(event) }));
      const listed: ListedEvent[] = [];
      for (const { event, fields } of outcomes) {
        yield;
        listed.push(Object.assign(told(event), delay(event), conflicts(event, fields)));
      }
      return listed;
    },
  };
}
