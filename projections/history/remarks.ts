/** The remarks on a change in any list: that it lost to another host's write, and that it took effect late. */

import type { StoredEvent } from '../../events/envelope.ts';
import { isChecked } from '../../events/gate/gate.ts';
import type { LogReader } from '../../events/log/contract.ts';
import type { NameOf } from '../../events/text/describe.ts';
import { inForceFrom, isDelayed, type TimedLog, timesOf } from '../../events/time/two-times.ts';
import type { EventId, Position } from '../../src/vocabulary/brand.ts';
import { SETS_PEER } from '../../src/vocabulary/peer-settings.ts';
import { WRITE_OUTCOMES } from '../../src/vocabulary/reasons/conflict.ts';
import { ADDED_SETTINGS } from '../../src/vocabulary/service-settings.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import { type EventSummary, summaryOf } from './drift-history.ts';
import { type FieldOutcome, isConflict, rivalsOf } from './explain.ts';

export type RemarkedLog = TimedLog & Pick<LogReader, 'get' | 'originsOf' | 'pages'>;

/** `contestedFields` in the state that a question is about. */
export type Contested = (event: StoredEvent) => readonly FieldOutcome[];

export type ToldOutcome = FieldOutcome & { readonly winning_event: EventSummary | null };

export interface Conflicts {
  readonly lost: readonly ToldOutcome[];
  /** Fields an update of another host replaced afterwards. */
  readonly overridden: readonly ToldOutcome[];
  /** The other way round: what an update replaced of other hosts. */
  readonly overrides: readonly { readonly field: string; readonly event: EventSummary }[];
}

/** Only the remarks that apply. */
export type StoryRemarks = Partial<Omit<Conflicts, 'overrides'>> & { readonly effective_at?: string };

/** Earlier events of an entity looked at for the writes that an update met: so much an update, however long the history. */
const LOOK_BACK = 16;

const isUpdate = ({ type }: { readonly type: string }): boolean =>
  type.endsWith('.updated') ||
  SETS_PEER.includes(type) ||
  ADDED_SETTINGS.some(({ added }) => added.event === type);

/** A later write that came after it replaced it, as is usual; one that was there already kept it from changing anything. */
const lostBy =
  ({ position }: StoredEvent) =>
  ({ reason, winning_event }: ToldOutcome): boolean =>
    isConflict(reason) || (winning_event !== null && winning_event.position < position);

/**
 * On the host of the loser the winner of a conflict comes later, as does the update of somebody who had read what it
 * replaces. No event tells them apart, so this is no word of a conflict.
 */
const overriddenLater =
  ({ position }: StoredEvent) =>
  ({ reason, winning_event }: ToldOutcome): boolean =>
    reason === WRITE_OUTCOMES.overwritten &&
    winning_event !== null &&
    winning_event.position > position &&
    isUpdate(winning_event);

/** For one answer: the result keeps the events that it has read. */
export function createRemarks(log: RemarkedLog, nameOf: NameOf) {
  let inForce: ReturnType<typeof inForceFrom> | undefined;
  /** One delete may have won over many. */
  const winners = new Map<EventId, EventSummary | null>();

  function winnerOf(id: EventId): EventSummary | null {
    if (!winners.has(id)) {
      const winner = log.get(id);
      winners.set(id, winner === undefined ? null : summaryOf(log.check(winner), nameOf));
    }
    return winners.get(id) ?? null;
  }

  function delay(event: StoredEvent): Pick<StoryRemarks, 'effective_at'> {
    if (event.stream === 'local') return {};
    const times = timesOf(log, event);
    if (!isDelayed(times)) return {};
    inForce ??= inForceFrom(log);
    return inForce(event) === times.effect ? { effective_at: isoTime(times.effect) } : {};
  }

  function rivals(event: StoredEvent) {
    if (!isUpdate(event)) return [];
    const { entity, position } = event;
    const until = (position - 1) as Position;
    if (log.originsOf(entity, until, LOOK_BACK).every((origin) => origin === event.origin)) return [];
    const earlier = log.pages({ entity, stream: 'config', until, limit: LOOK_BACK }, { reverse: true });
    const entry = log.check(event);
    return isChecked(entry) ? rivalsOf(entry, earlier.next().value ?? []) : [];
  }

  function conflicts(event: StoredEvent, fields: readonly FieldOutcome[]): Conflicts {
    const contested = fields.map((one) => ({ ...one, winning_event: winnerOf(one.winner) }));
    const met = rivals(event);
    const lost = contested.filter(lostBy(event));
    // The state knows only the last write of a field. A loser stays one after its winner is replaced.
    for (const {
      field,
      won,
      event: { id },
    } of met)
      if (won && !lost.some((one) => one.field === field))
        lost.push({
          field,
          stands: false,
          winner: id,
          reason: WRITE_OUTCOMES.overwritten,
          winning_event: winnerOf(id),
        });
    return {
      lost,
      overridden: contested
        .filter(overriddenLater(event))
        .filter(({ field }) => !lost.some((one) => one.field === field)),
      overrides: met.flatMap((one) =>
        one.won ? [] : [{ field: one.field, event: summaryOf(one.event, nameOf) }],
      ),
    };
  }

  /** For `history`, `which` and `status`. That a later update changed a new thing's settings goes without saying there. */
  function inStory(event: StoredEvent, fields: readonly FieldOutcome[]): StoryRemarks {
    const { lost, overridden } = conflicts(event, fields);
    return {
      ...delay(event),
      ...(lost.length > 0 && { lost }),
      ...(overridden.length > 0 && isUpdate(event) && { overridden }),
    };
  }

  return { winnerOf, delay, conflicts, inStory };
}
