import type { AnyEvent, StoredEvent } from '../../events/envelope.ts';
import { faultOf } from '../../events/gate/readable.ts';
import { isPastEnd } from '../../events/roles/standing.ts';
import type { EventId } from '../../src/vocabulary/brand.ts';
import { CHOICE_FIELDS } from '../../src/vocabulary/net/route-choice.ts';
import { isVoid, WRITE_OUTCOMES, type WriteOutcome } from '../../src/vocabulary/reasons/conflict.ts';
import { SERVICE_FIELDS } from '../../src/vocabulary/service-settings.ts';
import type { Fold } from '../fold.ts';
import { PEER_FIELDS } from '../folds/peers.ts';
import { ROUTE_FIELDS } from '../folds/routes.ts';
import { SITE_FIELDS } from '../folds/sites.ts';
import { compareStamps, type Stamp } from '../folds/stamp.ts';

/** Whether what an event wrote to a field still stands, and if not, which event stands in its place and why. */
export interface FieldOutcome {
  readonly field: string;
  readonly stands: boolean;
  /** The event whose value (or deletion) is in force. */
  readonly winner: EventId;
  readonly reason: WriteOutcome;
}

/** The one outcome of a refused event. It names itself as the winner, because it lost to none. */
const refusalOf = (fold: Fold, event: StoredEvent): readonly FieldOutcome[] | undefined => {
  if (event.stream !== 'config' || !fold.roles().ignores(event)) return undefined;
  const outcome = { field: 'event', stands: false, winner: event.id };
  if (isPastEnd(fold.roles(), event)) return [{ ...outcome, reason: WRITE_OUTCOMES.departed }];
  return fold.roles().refuses(event) ? [{ ...outcome, reason: WRITE_OUTCOMES.refused }] : [];
};

/** Explains what became of a write to a peer, service or route, field by field. Other events have no outcome. */
export function explainConflict(fold: Fold, event: StoredEvent): readonly FieldOutcome[] {
  const found = historyOf(fold, event);
  const refusal = refusalOf(fold, event);
  if (refusal || !found) return refusal ?? [];
  const { history, fields } = found;
  const own: Stamp = { hlc: event.hlc, origin: event.origin, id: event.id };
  const { deleted } = history;
  return fields
    .filter((field) => written(event, field) !== undefined)
    .map((field): FieldOutcome => {
      if (event.seq >= (fold.forks.get(event.origin) ?? Number.POSITIVE_INFINITY))
        return {
          field,
          stands: false,
          winner: (deleted ?? history.stamps[field])?.id ?? event.id,
          reason: WRITE_OUTCOMES.forked,
        };
      if (deleted)
        return {
          field,
          stands: false,
          winner: deleted.id,
          reason:
            compareStamps(deleted, own) > 0 ? WRITE_OUTCOMES.deleted : WRITE_OUTCOMES.deletedConcurrently,
        };
      const winner = history.stamps[field] ?? own;
      const stands = winner.id === event.id;
      return {
        field,
        stands,
        winner: winner.id,
        reason: stands ? WRITE_OUTCOMES.inForce : WRITE_OUTCOMES.overwritten,
      };
    });
}

/**
 * The fields of a write that may have lost a conflict: to an event of another host, to a concurrent delete, or to a fork. What
 * its own host wrote or deleted afterwards is the ordinary course of things, and nothing is lost where both wrote the same, as the
 * two sides of a join do. Whether a winner from another host was there
 * before the write came, the positions of both tell.
 */
export function contestedFields(fold: Fold, event: StoredEvent): readonly FieldOutcome[] {
  const found = historyOf(fold, event);
  const refusal = refusalOf(fold, event);
  if (refusal || !found) return refusal ?? [];
  const { stamps, deleted, values } = found.history;
  return explainConflict(fold, event).filter(({ field, stands, reason }) => {
    if (stands) return false;
    if (isConflict(reason)) return true;
    if (deleted === undefined && isSame(written(event, field), values[field])) return false;
    return (deleted ?? stamps[field])?.origin !== event.origin;
  });
}

/** Whether a write lost for this reason lost a conflict, whoever came first. */
export const isConflict = (reason: FieldOutcome['reason']): boolean =>
  isVoid({ reason }) || reason === WRITE_OUTCOMES.deletedConcurrently || reason === WRITE_OUTCOMES.forked;

/** A field in which a write met another value, written by another host. */
export interface Rival {
  readonly field: string;
  readonly event: AnyEvent;
  /** The rival is the later write, so it kept the field. */
  readonly won: boolean;
}

/**
 * The writes of other hosts that an update met, field by field, given the earlier events of its entity as this host holds them.
 * Whether its author had seen a write that it replaced, no event says: an event carries its own time, not what its author held.
 */
export function rivalsOf(event: AnyEvent, earlier: readonly AnyEvent[]): readonly Rival[] {
  const found: Rival[] = [];
  for (const field of fieldsOf(event.entity)) {
    if (written(event, field) === undefined) continue;
    let held: AnyEvent | undefined;
    for (const one of earlier) {
      if (written(one, field) === undefined) continue;
      if (held === undefined || compareStamps(one, held) > 0) held = one;
    }
    if (held === undefined || held.origin === event.origin) continue;
    if (!isSame(written(event, field), written(held, field)))
      found.push({ field, event: held, won: compareStamps(event, held) < 0 });
  }
  return found;
}

/** What the fold has read of a newer peer's event is nothing, whatever its fields are called. */
const written = (event: StoredEvent, field: string): unknown =>
  faultOf(event) === undefined ? (event.data as Readonly<Record<string, unknown>>)[field] : undefined;

const isSame = (a: unknown, b: unknown): boolean => a === b || JSON.stringify(a) === JSON.stringify(b);

interface Found {
  readonly history: {
    readonly values: Readonly<Record<string, unknown>>;
    readonly stamps: Readonly<Record<string, Stamp | undefined>>;
    readonly deleted: Stamp | undefined;
  };
  readonly fields: readonly string[];
}

function historyOf(fold: Fold, event: StoredEvent): Found | undefined {
  const { entity, stream } = event;
  // What a host notes of a peer writes nothing to it.
  if (stream === 'local') return undefined;
  const pick = (
    held: { registers: { stamps: object; values: object }; deleted: Stamp | undefined } | undefined,
  ): Found | undefined =>
    held && {
      history: {
        values: held.registers.values as Readonly<Record<string, unknown>>,
        stamps: held.registers.stamps as Readonly<Record<string, Stamp | undefined>>,
        deleted: held.deleted,
      },
      fields: fieldsOf(entity),
    };
  if (entity.startsWith('svc_')) return pick(fold.stored.services.history(entity));
  if (entity.startsWith('rte_')) return pick(fold.stored.routes.history(entity));
  if (entity.startsWith('site_')) return pick(fold.siteRecords.history(entity));
  if (entity.startsWith('peer_')) return pick(fold.peers.history(entity));
  return undefined;
}

function fieldsOf(entity: string): readonly string[] {
  if (entity.startsWith('svc_')) return SERVICE_FIELDS;
  if (entity.startsWith('rte_')) return [...ROUTE_FIELDS, ...CHOICE_FIELDS];
  if (entity.startsWith('site_')) return SITE_FIELDS;
  return entity.startsWith('peer_') ? PEER_FIELDS : [];
}
