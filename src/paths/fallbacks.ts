/** Records when the traffic to a peer begins and ends to avoid a closed port. The engines switch by themselves, and sooner. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import type { Fallback } from '../../events/text/fallback-text.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface FallbackUse {
  readonly peerId: string;
  readonly fallback: Fallback;
  /** Undefined during an outage, in which neither the fallback nor the usual port carries. */
  readonly isUsed: boolean | undefined;
}

const LOOK_MS = 1_000;
/** A fallback may win a race at the end of an outage, and is then left within this time. */
const SETTLED_MS = 3_000;

export interface FallbackWatchDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** Of the peers that share a service with this host. */
  readonly uses: () => readonly FallbackUse[];
  /** Must not throw. */
  readonly record: (events: readonly AnyNewEvent[]) => void;
}

/** Call `start` after each switch of an engine. The looks end by themselves once the log has caught up. */
export function createFallbackWatch({ clock, uses, record }: FallbackWatchDeps) {
  let recorded = new Set<string>();
  /** Since when a use differs from the recorded one. */
  let changedAt = new Map<string, number>();

  const looks = recurring(clock, LOOK_MS, () => {
    const now = clock.monotonic();
    const [wasRecorded, wasChangedAt] = [recorded, changedAt];
    [recorded, changedAt] = [new Set(), new Map()];
    const events: AnyNewEvent[] = [];
    for (const { peerId, fallback, isUsed } of uses()) {
      const key = `${peerId} ${fallback}`;
      const was = wasRecorded.has(key);
      const since = isUsed === undefined ? now : (wasChangedAt.get(key) ?? now);
      const differs = (isUsed ?? false) !== was;
      const switches = differs && now - since >= SETTLED_MS;
      if (was !== switches) recorded.add(key);
      if (differs && !switches) changedAt.set(key, since);
      if (switches)
        events.push({
          type: was ? 'peer.fallback_ended' : 'peer.fallback_began',
          entity: peerId,
          data: { fallback },
        });
    }
    if (changedAt.size === 0) looks.stop();
    if (events.length > 0) record(events);
  });
  return looks;
}
