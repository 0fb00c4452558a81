import type { PeerId } from '../../../events/brand.ts';
import type { MachineDeps } from './core.ts';
import type { Tip } from './tips.ts';

export const ABANDONED_KEY = 'gossip.abandoned';
const MAX_ABANDONED = 64;

/** The first event of a history that lost a fork. */
export interface Abandoned extends Tip {
  readonly origin: PeerId;
}

/** The histories that were given up in a rewind. Hosts that still hold one would otherwise bring the fork back. */
export function createAbandoned({ log }: Pick<MachineDeps, 'log'>) {
  let all: readonly Abandoned[] = JSON.parse(log.meta.get(ABANDONED_KEY) ?? '[]');
  /** The list with one more entry, as it is stored. */
  const textWith = (entry: Abandoned): string => JSON.stringify([...all, entry].slice(-MAX_ABANDONED));
  return {
    of: (origin: PeerId): readonly Abandoned[] => all.filter((one) => one.origin === origin),
    textWith,
    add(entry: Abandoned): void {
      const text = textWith(entry);
      log.meta.set(ABANDONED_KEY, text);
      all = JSON.parse(text);
    },
  };
}

export type AbandonedHistories = ReturnType<typeof createAbandoned>;
