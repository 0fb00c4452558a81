/** The jobs of `arctic agent` that change the kernel while no agent runs: `--cleanup`, `--load-guard` and `--lift-guard`. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { LogError } from '../../events/log/errors.ts';
import { openLog } from '../../events/log/log.ts';
import { readPeerKey } from '../identity/peer-key.ts';
import { takeBack } from '../identity/take-back.ts';
import type { Kernel } from '../kernel/contract.ts';
import { createKernel } from '../kernel/kernel.ts';
import type { SysctlMemory } from '../reconcilers/contract.ts';
import { createFirewallReconciler } from '../reconcilers/firewall.ts';
import { removeTunnels } from '../reconcilers/iptun.ts';
import { createMappedRoutingReconciler } from '../reconcilers/mapped-routing.ts';
import { createNetworkReconciler } from '../reconcilers/network.ts';
import { createUplinksReconciler } from '../reconcilers/uplinks.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import { LINES_TABLE } from '../rules/lines.ts';
import type { Settings } from '../settings.ts';
import { systemClock, systemRandom } from '../vocabulary/clock.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { createIds, newCorrelationId } from '../vocabulary/ids.ts';
import { requireNetAdmin } from './requirements.ts';
import { guardPath, hasGuard, loadSavedGuard, saveGuard } from './saved-guard.ts';

const NOTHING = () => {
  throw new Error('nothing is desired while cleaning up');
};

export interface Cleaned {
  readonly what: string;
  readonly done: 'removed' | 'kept';
}

/** Kept in the log by the agent; a host without one has nothing to put back. */
interface HeldMemory {
  readonly memory: SysctlMemory;
  /** Why there is none. */
  readonly lacking: string | undefined;
  /** Records the removal of the guard. A full disk must not prevent that removal, so it never throws. */
  noteLifted(): void;
  release(): void;
}

/**
 * The log is opened for its memory of the kernel parameters found before ours, and for its lock: a running agent would
 * put everything back at once. A log that cannot be opened for another reason is no reason to leave rules behind.
 * Throws when an agent is running on it.
 */
function openMemory({ dataDir, configDir }: Directories): HeldMemory {
  takeBack({ dataDir, configDir });
  const path = join(dataDir, 'arctic.db');
  const none = (lacking: string): HeldMemory => ({
    memory: { get: () => undefined, set: () => undefined },
    lacking,
    noteLifted: () => undefined,
    release: () => undefined,
  });
  if (!existsSync(path)) return none(`there is no ${path}`);
  try {
    const identity = readPeerKey(join(dataDir, 'peer.key'));
    if (identity === undefined) return none('there is no peer key');
    const log = openLog(
      { path, origin: identity.peerId, verify: 'none' },
      { signer: identity, clock: systemClock, random: systemRandom, onError: () => undefined },
    );
    const noteLifted = (): void => {
      try {
        log.append([{ type: 'guard.lifted', entity: identity.peerId, data: {} }], {
          actor: { kind: 'system', id: null, address: null },
          correlationId: newCorrelationId(createIds({ clock: systemClock, random: systemRandom })),
        });
      } catch (error) {
        if (!(error instanceof ArcticError)) throw error;
      }
    };
    return { memory: log.meta, lacking: undefined, noteLifted, release: () => log.close() };
  } catch (error) {
    if (error instanceof LogError && error.trouble === 'in-use') throw error;
    if (!(error instanceof ArcticError)) throw error;
    return none(error.message);
  }
}

async function withKernel<Result>(work: (kernel: Kernel) => Promise<Result>): Promise<Result> {
  requireNetAdmin();
  const kernel = createKernel();
  try {
    await kernel.start();
    return await work(kernel);
  } finally {
    await kernel.stop();
  }
}

type Directories = Pick<Settings, 'dataDir' | 'configDir'>;

/** For work that removes the guard. Throws while an agent runs. */
const withoutAgent = <Result>(
  directories: Directories,
  work: (kernel: Kernel, held: HeldMemory) => Promise<Result>,
) =>
  withKernel((kernel) => {
    const held = openMemory(directories);
    const run = async () => {
      if (await hasGuard(kernel.nft)) held.noteLifted();
      return work(kernel, held);
    };
    return run().finally(held.release);
  });

async function removeSavedGuard(configDir: string): Promise<readonly Cleaned[]> {
  if (!existsSync(guardPath(configDir))) return [];
  await saveGuard(configDir, undefined);
  return [{ what: guardPath(configDir), done: 'removed' }];
}

export const loadGuard = ({ configDir }: Pick<Settings, 'configDir'>) =>
  withKernel(({ nft }) => loadSavedGuard(nft, configDir));

export const liftGuard = ({ dataDir, configDir }: Directories): Promise<readonly Cleaned[]> =>
  withoutAgent({ dataDir, configDir }, async ({ nft }) => {
    const { family, name } = GUARD_TABLE;
    const table: Cleaned[] = (await hasGuard(nft))
      ? [{ what: `table ${family} ${name}`, done: 'removed' }]
      : [];
    await nft.deleteTable(family, name);
    return [...table, ...(await removeSavedGuard(configDir))];
  });

const uplinksOf = (kernel: Kernel) =>
  createUplinksReconciler(
    { apiPort: 0 },
    { kernel, desired: NOTHING, peerAddresses: NOTHING, routed: () => undefined },
  );

/** Removes the tables, policy routing and interfaces of ours, and puts kernel parameters back. Gives what it did. */
export function cleanUpKernel({ dataDir, configDir }: Directories): Promise<readonly Cleaned[]> {
  return withoutAgent({ dataDir, configDir }, async (kernel, { memory, lacking }) => {
    const reconcilers = [
      createFirewallReconciler(
        { listenPort: () => 0 },
        { kernel, desired: NOTHING, serviceName: (id) => id, memory },
      ),
      createNetworkReconciler({ parentInterface: undefined }, { kernel, desired: NOTHING }),
      uplinksOf(kernel),
      createMappedRoutingReconciler({ kernel, desired: () => [] }),
    ];
    await kernel.nft.deleteTable(LINES_TABLE.family, LINES_TABLE.name);
    await removeTunnels({ kernel, memory });
    for (const reconciler of reconcilers) await reconciler.cleanup('all');
    return [
      { what: 'the tables, policy routing and service interfaces of Arctic in the kernel', done: 'removed' },
      ...(await removeSavedGuard(configDir)),
      ...(lacking === undefined
        ? []
        : [{ what: `kernel parameters as they are: ${lacking}`, done: 'kept' as const }]),
    ];
  });
}
