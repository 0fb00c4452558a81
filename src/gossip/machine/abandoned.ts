import { MAX_ABANDONED } from '../../../events/catalogue/rewind.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { MachineDeps } from './core.ts';
import type { OpenRewinds } from './open-rewinds.ts';
import type { Tip } from './tips.ts';

export const ABANDONED_KEY = 'gossip.abandoned';

/** The first event of a history that lost a fork. */
export interface Abandoned extends Tip {
  readonly origin: PeerId;
}

/**
 * The histories that were given up in a rewind. Hosts that still hold one would otherwise bring the fork back. Those of this host
 * are also in its `history.rewound` events, which return after a restore.
 */
export function createAbandoned(
  { identity, log }: Pick<MachineDeps, 'identity' | 'log'>,
  rewinds: Pick<OpenRewinds, 'list' | 'recorded'>,
) {
  const stored: readonly Abandoned[] = JSON.parse(log.meta.get(ABANDONED_KEY) ?? '[]');
  let recorded: readonly Tip[] | undefined;
  return {
    of(origin: PeerId): readonly Tip[] {
      const dropped = stored.filter((one) => one.origin === origin);
      if (origin !== identity.peerId) return dropped;
      recorded ??= rewinds.recorded();
      const all = [...dropped, ...recorded, ...rewinds.list().flatMap(({ record }) => record.abandons)];
      return [...new Map(all.map((one) => [one.hash, one])).values()].slice(-MAX_ABANDONED);
    },
    /** The stored list with one more entry. */
    textWith: (entry: Abandoned): string => JSON.stringify([...stored, entry].slice(-MAX_ABANDONED)),
    appended(events: readonly AnyEvent[]): void {
      if (events.some(({ type }) => type === 'history.rewound')) recorded = undefined;
    },
  };
}

export type AbandonedHistories = ReturnType<typeof createAbandoned>;
