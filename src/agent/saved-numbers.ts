/** Keeps the kernel's numbers of peers and services from one run of the agent to the next. */

import type { Log } from '../../events/log/contract.ts';
import { NO_NUMBERS } from '../../projections/desired/numbers.ts';
import type { NumberStore } from '../../projections/runner.ts';
import { calling } from '../scheduling/slices.ts';
import type { PeerId, Position, ServiceId } from '../vocabulary/brand.ts';

const KEY = 'kernel.numbers';

interface Saved {
  /** The end of the log when they were saved. 1.11 reads it after a failed upgrade. */
  readonly position: Position;
  readonly peers: readonly (readonly [PeerId, number])[];
  readonly services: readonly (readonly [ServiceId, number])[];
}

export function createNumberStore(
  log: Pick<Log, 'meta' | 'head' | 'writes'>,
  onError: (error: unknown) => void,
): NumberStore {
  return {
    load() {
      const saved: Saved | null = JSON.parse(log.meta.get(KEY) ?? 'null');
      if (saved === null) return NO_NUMBERS;
      return { peers: new Map(saved.peers), services: new Map(saved.services) };
    },
    save({ peers, services }) {
      const write = (): void => {
        const saved: Saved = { position: log.head, peers: [...peers], services: [...services] };
        log.meta.set(KEY, JSON.stringify(saved));
      };
      log.writes.run(calling(write)).catch(onError);
    },
  };
}
