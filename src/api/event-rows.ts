import type { EventId, Position } from '../../events/brand.ts';
import { actorName, describeEvent } from '../../events/describe.ts';
import type { AnyEvent } from '../../events/envelope.ts';
import { happenedAt } from '../../events/event-time.ts';
import { isoTime } from '../../events/hlc.ts';
import type { Log } from '../../events/log/contract.ts';
import type { Work } from '../../events/slices.ts';
import type { Directory } from '../../projections/directory.ts';
import { type EventSummary, summaryOf } from '../../projections/drift-history.ts';
import { type FieldOutcome, isConflict, overridden } from '../../projections/explain.ts';
import type { Projections } from '../../projections/runner.ts';

type ToldOutcome = FieldOutcome & { readonly winning_event: EventSummary | null };

type ToldEvent = AnyEvent & {
  /** When it happened. */
  readonly time: string;
  readonly text: string;
  readonly actor_name: string;
  readonly origin_name: string;
};

export type ListedEvent = ToldEvent & {
  readonly lost: readonly ToldOutcome[];
  /** Fields an update of another host replaced afterwards. */
  readonly overridden: readonly ToldOutcome[];
  /** The other way round: what an update replaced of other hosts. */
  readonly overrides: readonly { readonly field: string; readonly event: EventSummary }[];
};

/** Earlier events of an entity looked at for what an update replaced: so much an update, however long the history. */
const LOOK_BACK = 16;

/** Events as the API shows them: with a line for people, and what became of what they wrote. */
export interface EventRows {
  /** For one event: every field, whether it stands or not. */
  full(event: AnyEvent): ToldEvent & { readonly outcome: readonly ToldOutcome[] };
  /** For many: only what lost a conflict, and what one host replaced of another's. */
  listed(events: readonly AnyEvent[]): Work<readonly ListedEvent[]>;
}

/** A later write that came after it replaced it, as is usual; one that was there already kept it from changing anything. */
const lostBy =
  ({ position }: AnyEvent) =>
  ({ reason, winning_event }: ToldOutcome): boolean =>
    isConflict(reason) || (winning_event !== null && winning_event.position < position);

/**
 * On the host of the loser the winner of a conflict comes later, as does the update of somebody who had read what it
 * replaces. No event tells them apart, so this is no word of a conflict.
 */
const overriddenLater =
  ({ position }: AnyEvent) =>
  ({ reason, winning_event }: ToldOutcome): boolean =>
    reason === 'written later' &&
    winning_event !== null &&
    winning_event.position > position &&
    isUpdate(winning_event);

const isUpdate = ({ type }: { readonly type: string }): boolean => type.endsWith('.updated');

export function createEventRows(deps: {
  readonly log: Pick<Log, 'get' | 'originsOf' | 'pages' | 'recordedAt'>;
  readonly projections: Pick<Projections, 'explainConflict' | 'contestedFields'>;
  readonly directory: Pick<Directory, 'nameOf'>;
}): EventRows {
  const { log, projections } = deps;
  const { nameOf } = deps.directory;
  const told = (event: AnyEvent): ToldEvent => ({
    ...event,
    time: isoTime(happenedAt(log, event)),
    text: describeEvent(event, nameOf),
    actor_name: actorName(event.actor, nameOf),
    origin_name: nameOf(event.origin) ?? event.origin,
  });
  const winnerOf = (id: EventId): EventSummary | null => {
    const winner = log.get(id);
    return winner === undefined ? null : summaryOf(winner, nameOf);
  };
  const overriddenBy = (event: AnyEvent): ListedEvent['overrides'] => {
    if (!isUpdate(event)) return [];
    const { entity, position } = event;
    const until = (position - 1) as Position;
    if (log.originsOf(entity, until, LOOK_BACK).every((origin) => origin === event.origin)) return [];
    const earlier = log.pages({ entity, stream: 'config', until, limit: LOOK_BACK }, { reverse: true });
    return overridden(event, earlier.next().value ?? []).map((one) => ({
      field: one.field,
      event: summaryOf(one.event, nameOf),
    }));
  };
  return {
    full: (event) => ({
      ...told(event),
      outcome: projections
        .explainConflict(event)
        .map((one) => ({ ...one, winning_event: one.stands ? null : winnerOf(one.winner) })),
    }),
    *listed(events) {
      // One delete may have won over many.
      const winners = new Map<EventId, EventSummary | null>();
      const resolved = (one: FieldOutcome): ToldOutcome => {
        const winning_event = winners.has(one.winner)
          ? (winners.get(one.winner) ?? null)
          : winnerOf(one.winner);
        winners.set(one.winner, winning_event);
        return { ...one, winning_event };
      };
      // The conflicts are taken from the views at one moment. The log does not change behind its head.
      const outcomes = events.map((event) => ({ event, fields: projections.contestedFields(event) }));
      const listed: ListedEvent[] = [];
      for (const { event, fields } of outcomes) {
        yield;
        const contested = fields.map(resolved);
        listed.push(
          Object.assign(told(event), {
            lost: contested.filter(lostBy(event)),
            overridden: contested.filter(overriddenLater(event)),
            overrides: overriddenBy(event),
          }),
        );
      }
      return listed;
    },
  };
}
