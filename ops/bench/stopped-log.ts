import { join } from 'node:path';
import type { Log } from '../../events/log/contract.ts';
import { openLog } from '../../events/log/log.ts';
import { readPeerKey } from '../../src/identity/peer-key.ts';
import { systemClock, systemRandom } from '../../src/vocabulary/clock.ts';
import type { LabAgent } from '../lab/lab.ts';

/** Opens the log of a stopped agent for appending, with the agent's own key. */
export function openStoppedLog(agent: LabAgent): Log {
  const signer = readPeerKey(join(agent.dataDir, 'peer.key'));
  if (signer === undefined) throw new Error('the agent has no key');
  return openLog(
    { path: join(agent.dataDir, 'arctic.db') },
    {
      signer,
      clock: systemClock,
      random: systemRandom,
      onError: (error) => {
        throw error;
      },
    },
  );
}
