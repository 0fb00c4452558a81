/**
 * Records the times in which this host did not hear a peer with which it has a service. The events say when the peer was last heard and
 * heard again, and not when a detector fired. It sends nothing, and writes only after probes have gone unanswered.
 */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { type Recurring, recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';

/** What the engines know of a peer now. */
export interface Contact {
  readonly peerId: string;
  /** Since its last authenticated packet on any transport, ms. Null: it was never heard. */
  readonly heardAgoMs: number | null;
  readonly tunnel: 'works' | 'fails' | 'unknown';
  readonly tcpFails: boolean;
}

/** Times are monotonic. */
export interface Hearing {
  readonly heardAt: number;
  /** Since when its probes have failed, without a packet of the peer. */
  readonly noticedAt?: number;
  readonly isRecorded?: true;
  /** The peer was heard although the tunnel fails, so the tunnel alone proves no silence. */
  readonly isUdpClosed?: boolean;
}

const LOOK_MS = 1_000;
/** Two further looks. A switch between uplinks takes less. */
const CONFIRMED_MS = 1_900;
/** The engines date one packet a little differently at each look. */
const JITTER_MS = 100;

/** Pure. */
export function nextHearing(
  before: Hearing | undefined,
  { peerId: entity, heardAgoMs, tunnel, tcpFails }: Contact,
  now: number,
): { readonly hearing: Hearing | undefined; readonly event?: AnyNewEvent } {
  if (before === undefined && heardAgoMs === null) return { hearing: undefined };
  const heardAt = now - (heardAgoMs ?? Number.POSITIVE_INFINITY);
  const ages = (hearing: Hearing) => ({
    heard_ago_ms: Math.round(now - hearing.heardAt),
    noticed_ago_ms: Math.round(now - (hearing.noticedAt ?? now)),
  });
  const isHeard = before === undefined || heardAt > before.heardAt + JITTER_MS;
  if (isHeard && before?.noticedAt !== undefined) {
    const hearing = { heardAt, isUdpClosed: tunnel === 'fails' };
    if (!before.isRecorded) return { hearing };
    // The first packet came after the last look.
    const data = { ...ages(before), ended_ago_ms: Math.round(Math.max(now - heardAt, LOOK_MS / 2)) };
    return { hearing, event: { type: 'peer.silence_ended', entity, data } };
  }
  const known = { ...before, heardAt: isHeard ? heardAt : before.heardAt };
  if (known.isRecorded) return { hearing: known };
  const isUdpClosed = known.isUdpClosed === true && tunnel !== 'works';
  if (!tcpFails && (tunnel !== 'fails' || isUdpClosed))
    return { hearing: { heardAt: known.heardAt, isUdpClosed } };
  const hearing = { noticedAt: now, ...known };
  if (tunnel !== 'fails' || now - hearing.noticedAt < CONFIRMED_MS) return { hearing };
  return {
    hearing: { ...hearing, isRecorded: true },
    event: { type: 'peer.silence_began', entity, data: ages(hearing) },
  };
}

export interface SilenceWatchDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** The peers whose contact may have changed since the last call. */
  readonly changedPeers: () => ReadonlySet<string>;
  /** Undefined for a peer with which this host has no service. */
  readonly contactOf: (peerId: string) => Contact | undefined;
  /** Gossip watches the peer, and finds it unreachable. */
  readonly isLost: (peerId: string) => boolean;
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

export function createSilenceWatch({
  clock,
  changedPeers,
  contactOf,
  isLost,
  record,
}: SilenceWatchDeps): Recurring {
  const hearings = new Map<string, Hearing>();
  /** The peers whose silence may begin or end without news from the engines. */
  const suspects = new Set<string>();
  return recurring(clock, LOOK_MS, () => {
    const [due, now] = [changedPeers().union(suspects), clock.monotonic()];
    suspects.clear();
    const events = [...due].flatMap((peerId) => {
      const [before, contact] = [hearings.get(peerId), contactOf(peerId)];
      if (contact === undefined && before?.isRecorded && isLost(peerId)) {
        suspects.add(peerId);
        return [];
      }
      hearings.delete(peerId);
      // Without a service, nothing else could end the silence.
      const gone = { peerId, heardAgoMs: 0, tunnel: 'unknown', tcpFails: false } as const;
      if (contact === undefined) return (before?.isRecorded && nextHearing(before, gone, now).event) || [];
      const { hearing, event } = nextHearing(before, contact, now);
      if (hearing !== undefined) hearings.set(peerId, hearing);
      const fails = contact.tcpFails || contact.tunnel === 'fails';
      if (hearing !== undefined && fails && !hearing.isRecorded) suspects.add(peerId);
      return event ?? [];
    });
    if (events.length > 0) record(events);
  });
}
