/**
 * The other histories of this host: events under its own signature that contradict its log. A rewind shows or restores them, and
 * `doctor` names the hosts that hold them. A stranger counts as a holder only if that history admits it.
 */

import { MAX_ABANDONED } from '../../../events/catalogue/rewind.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { verifyRun } from '../../../events/proof/chain.ts';
import { publicKeyObject } from '../../../events/proof/ed25519.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ZERO_HLC } from '../../vocabulary/time/hlc.ts';
import type { MachineDeps } from './core.ts';
import { isPartner } from './links.ts';

export const OTHER_HISTORIES_KEY = 'gossip.other_histories';

export interface OtherHistory {
  /** From the first event that differs from the log. */
  readonly events: AnyEvent[];
  /** The last number that each host has sent. */
  readonly senders: Record<string, number>;
}

export interface Holder {
  readonly id: PeerId;
  readonly name: string;
  readonly isMember: boolean;
}

export function createOtherHistories({ identity, log, report, views }: MachineDeps) {
  let all: OtherHistory[] = JSON.parse(log.meta.get(OTHER_HISTORIES_KEY) || '[]');
  let isSaved = true;

  function holderOf({ events }: OtherHistory, id: PeerId): Holder | undefined {
    const known = views.peers.get(id);
    if (known !== undefined) return isPartner(known) ? { id, name: known.name, isMember: true } : undefined;
    const last = events.findLast(
      ({ type, entity }) => entity === id && /^peer\.(admitted|removed)$/.test(type),
    );
    if (last?.type !== 'peer.admitted') return undefined;
    return { id, name: last.data.name ?? last.data.address, isMember: false };
  }

  const holdersOf = (history: OtherHistory): readonly Holder[] =>
    Object.keys(history.senders).flatMap((id) => holderOf(history, id as PeerId) ?? []);

  /** Adds the events that a signature covers, and returns the last number that the sender has shown. */
  function* extending(
    history: OtherHistory,
    from: PeerId,
    events: readonly AnyEvent[],
  ): Work<number | undefined> {
    const [first] = events;
    if (first === undefined) return undefined;
    const before = {
      origin: identity.peerId,
      stream: 'config',
      seq: first.seq - 1,
      hash: first.prev_hash,
      hlc: ZERO_HLC,
    } as const;
    const run = yield* verifyRun(before, publicKeyObject(identity.publicKey), events);
    const signed = 'signed' in run ? events.slice(0, run.signed) : [];
    const last = signed.at(-1)?.seq;
    if (last === undefined) return undefined;
    const end = history.events.at(-1);
    const at = end === undefined ? 0 : signed.findIndex(({ prev_hash }) => prev_hash === end.hash);
    if (at >= 0) for (const event of signed.slice(at)) history.events.push(event);
    isSaved &&= at < 0 && from in history.senders;
    history.senders[from] = last;
    if (!all.includes(history)) all = [...all, history].slice(-MAX_ABANDONED);
    return last;
  }

  const has = ({ events }: OtherHistory, seq: number, hash: string): boolean =>
    events[seq - (events[0]?.seq ?? 0)]?.hash === hash;

  return {
    /** Those that a member or a proven stranger holds, the earliest first. */
    held: (): readonly OtherHistory[] =>
      all
        .filter((one) => holdersOf(one).length > 0)
        .sort((a, b) => (a.events[0]?.seq ?? 0) - (b.events[0]?.seq ?? 0)),
    holders: (): readonly Holder[] => [
      ...new Map(all.flatMap(holdersOf).map((one) => [one.id, one])).values(),
    ],
    heldBy: (peer: PeerId): OtherHistory | undefined =>
      all.find((one) => peer in one.senders && holderOf(one, peer)),
    /** The last number that a host has sent of another history; undefined if it has sent none. */
    sentBy: (peer: PeerId): number | undefined => all.find(({ senders }) => peer in senders)?.senders[peer],
    /** `events` begin with the first that differs from the log. */
    beginning: (from: PeerId, events: readonly AnyEvent[]) =>
      extending(
        all.find((one) => one.events[0]?.hash === events[0]?.hash) ?? { events: [], senders: {} },
        from,
        events,
      ),
    /** Undefined unless the events continue what this sender has begun. */
    *continuing(from: PeerId, events: readonly AnyEvent[]): Work<number | undefined> {
      const [first] = events;
      const history =
        first && all.find((one) => from in one.senders && has(one, first.seq - 1, first.prev_hash));
      return history && (yield* extending(history, from, events));
    },
    /** The stranger has gone. It is forgotten unless it has proved its admission. */
    dismiss(peer: PeerId): void {
      for (const one of all) if (holderOf(one, peer) === undefined) delete one.senders[peer];
      all = all.filter(({ senders }) => Object.keys(senders).length > 0);
    },
    clear(): void {
      log.meta.set(OTHER_HISTORIES_KEY, '');
      all = [];
    },
    /** To be called on every tick. A rewind must be possible after a restart, and while the holder is offline. */
    save(): void {
      if (isSaved) return;
      isSaved = true;
      const held = all.filter((one) => holdersOf(one).length > 0);
      try {
        if (held.length > 0) log.meta.set(OTHER_HISTORIES_KEY, JSON.stringify(held));
      } catch (error) {
        report('warn', 'could not store the other history of this host', { reason: String(error) });
      }
    },
  };
}

export type OtherHistories = ReturnType<typeof createOtherHistories>;
