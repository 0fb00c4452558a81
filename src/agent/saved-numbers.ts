/** Keeps the kernel's numbers of peers and services from one run of the agent to the next. */

import type { Log } from '../../events/log/contract.ts';
import { NO_NUMBERS } from '../../projections/desired/numbers.ts';
import type { NumberStore } from '../../projections/runner.ts';
import { calling } from '../scheduling/slices.ts';
import type { PeerId, Position, ServiceId } from '../vocabulary/brand.ts';
import { supports } from '../vocabulary/features.ts';

const KEY = 'kernel.numbers';

interface Saved {
  /** The end of the log when they were saved. */
  readonly position: Position;
  readonly peers: readonly (readonly [PeerId, number])[];
  readonly services: readonly (readonly [ServiceId, number])[];
}

export function createNumberStore(
  log: Pick<Log, 'meta' | 'head' | 'pages' | 'writes'>,
  onError: (error: unknown) => void,
): NumberStore {
  function hasOlderAgentRun(after: Position): boolean {
    for (const page of log.pages({ types: ['agent.started'], after }))
      if (page.some((one) => one.type === 'agent.started' && !supports(one.data.version, 'savedNumbers')))
        return true;
    return false;
  }

  return {
    load() {
      const saved: Saved | null = JSON.parse(log.meta.get(KEY) ?? 'null');
      // After a downgrade, open connections have the numbers that the older agent has computed.
      if (saved === null || hasOlderAgentRun(saved.position)) return NO_NUMBERS;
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
