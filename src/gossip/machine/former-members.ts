/**
 * Ends the history of each former member at a number and a hash (events/roles/ends.ts).
 *
 * A full member pins every removal and leave, also those of older agents. If it had stored later events of the peer before the
 * time of the pin, the peer signed them as a member, and it extends the pin. Events that arrived after that time never count.
 */

import { MAX_DEPARTURES } from '../../../events/catalogue/peer.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import { SECRET_TYPES } from '../../../events/gate/gate.ts';
import { GENESIS_HASH } from '../../../events/proof/chain.ts';
import type { End } from '../../../events/roles/ends.ts';
import { isLimited } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import type { EventId, PeerId } from '../../vocabulary/brand.ts';
import { PUSH_ALL_LIMIT } from '../parameters.ts';
import type { MachineDeps } from './core.ts';
import type { History } from './history.ts';

export interface FormerMembersDeps {
  readonly machine: MachineDeps;
  readonly history: Pick<History, 'tipAt'>;
  readonly record: (events: readonly AnyNewEvent[]) => void;
  readonly holdReason: () => string | undefined;
  /** Rewinds the log to before this event of a former member. */
  readonly drop: (event: AnyEvent) => void;
  /** The longest random delay, ms, so that one of several members writes the pin. */
  readonly maxDelay: number;
}

export function createFormerMembers(deps: FormerMembersDeps) {
  const { machine, history } = deps;
  const { clock, identity, log, random, views } = machine;
  /** Monotonic time at which this host writes the pin, unless another member has done so. */
  const due = new Map<PeerId, number>();
  let needsPins = true;
  let needsCheck = true;

  const hashAt = (origin: PeerId, seq: number) =>
    seq === 0 ? GENESIS_HASH : history.tipAt(origin, seq)?.hash;
  const wasStoredBy = ({ position }: AnyEvent, ms: number): boolean => (log.recordedAt(position) ?? ms) < ms;

  const hasLeft = (peer: PeerId, departures: readonly EventId[]): boolean =>
    log
      .read({ entity: peer, types: ['peer.left'] })
      .some(({ id, origin }) => origin === peer && departures.includes(id));

  /** The whole transactions after the end, up to `last`, that were here before it was pinned. */
  function storedInTime(origin: PeerId, end: End, last: number): readonly AnyEvent[] {
    if (last <= end.seq || hashAt(origin, end.seq) !== end.hash) return [];
    const later = log.range(origin, end.seq + 1, last - end.seq);
    const late = later.findIndex((event) => event.seq > last || !wasStoredBy(event, end.asOf));
    const inTime = late < 0 ? later : later.slice(0, late);
    return inTime.slice(0, inTime.findLastIndex(({ signature }) => signature !== null) + 1);
  }

  /** The events that this host has to write about a former member; none when its pin is complete. */
  function pinOf(
    { id, last_seq, forked_at = Infinity, departures }: PeerView,
    held: number,
  ): readonly AnyNewEvent[] {
    const named = departures.slice(0, MAX_DEPARTURES);
    const pin = (seq: number, hash: string, as_of_ms: number): AnyNewEvent => ({
      type: 'peer.history_pinned',
      entity: id,
      data: { last_seq: seq, hash, as_of_ms, departures: named, left: hasLeft(id, named) },
    });
    const end = views.roles().ends.get(id);
    if (end === undefined) {
      const seq = Math.min(last_seq ?? held, forked_at - 1);
      const hash = hashAt(id, seq);
      return hash === undefined ? [] : [pin(seq, hash, Math.trunc(clock.now()))];
    }
    const added = storedInTime(id, end, Math.min(held, forked_at - 1));
    const last = added.at(-1);
    if (last === undefined)
      return named.every((one: EventId) => end.departures.includes(one))
        ? []
        : [pin(end.seq, end.hash, end.asOf)];
    const events = [pin(last.seq, last.hash, end.asOf)];
    if (last_seq === undefined) return events;
    // The removal has revoked only the secrets that its author knew.
    const secrets = isLimited(views, id) ? [] : added.filter(({ type }) => SECRET_TYPES.includes(type));
    for (const entity of new Set(secrets.map((event) => event.entity)))
      events.push({ type: 'credential.revoked', entity, data: {} });
    return events;
  }

  function writePins(): void {
    if (views.peers.get(identity.peerId)?.membership !== 'member' || isLimited(views, identity.peerId))
      return;
    if (deps.holdReason() !== undefined) return;
    const formers = views.peers.list().filter(({ departures }) => departures.length > 0);
    const held = formers.length > 0 ? log.versionVector() : {};
    const now = clock.monotonic();
    const scheduled = new Map(due);
    due.clear();
    for (const peer of formers) {
      const events = pinOf(peer, held[peer.id] ?? 0);
      if (events.length === 0) continue;
      // Changes are missing until a pin is extended, so a small cluster does not wait with that.
      const isUrgent = views.roles().ends.has(peer.id) && views.peers.size <= PUSH_ALL_LIMIT;
      const at = scheduled.get(peer.id) ?? (isUrgent ? now : now + random.fraction() * deps.maxDelay);
      if (at <= now) deps.record(events);
      else due.set(peer.id, at);
    }
    needsPins = due.size > 0;
  }

  /**
   * A host that missed a removal may hold the events of a peer that only the former member admitted, after its end. The fold cannot
   * tell those from a member's, so they have to leave the log. Returns the first event of that admission's transaction.
   */
  function lateAdmission(): AnyEvent | undefined {
    const roles = views.roles();
    const held = roles.ends.size > 0 ? log.versionVector() : {};
    if ([...roles.ends].every(([id, { seq }]) => (held[id] ?? 0) <= seq)) return undefined;
    const admissions = log.read({ types: ['peer.admitted'] });
    const firstPosition = (origin: string) => log.range(origin as PeerId, 1, 1, true)[0]?.position ?? 0;
    const late = admissions.find((event) => {
      const end = roles.ends.get(event.origin);
      if (end === undefined || event.seq <= end.seq || wasStoredBy(event, end.asOf)) return false;
      if (event.entity === identity.peerId || firstPosition(event.entity) < event.position) return false;
      return !admissions.some(
        (other) =>
          other.entity === event.entity &&
          !roles.ignores(other) &&
          firstPosition(other.origin) < event.position,
      );
    });
    if (late === undefined) return undefined;
    const end = roles.ends.get(late.origin)?.seq ?? 0;
    const since = log.range(late.origin, end + 1, late.seq - end).filter(({ seq }) => seq <= late.seq);
    return since[since.findLastIndex(({ seq, signature }) => seq < late.seq && signature !== null) + 1];
  }

  return {
    /** To be called with the outline of every transaction. */
    appended(events: readonly AnyEvent[]): void {
      for (const { stream, type, entity, origin } of events) {
        if (stream !== 'config') continue;
        if (entity.startsWith('peer_') || views.peers.get(origin)?.departures.length)
          needsPins = needsCheck = true;
        // The pin travels with the removal.
        if (type === 'peer.removed' && origin === identity.peerId) due.set(entity as PeerId, 0);
      }
    },
    review(): void {
      if (needsPins) writePins();
      if (!needsCheck) return;
      needsCheck = false;
      const first = lateAdmission();
      if (first !== undefined) deps.drop(first);
    },
  };
}
