/**
 * Wires the handover of carried connections from one agent to the next.
 *
 *   stop    gap table; the main table goes; the engine drains; its parcel and the gap table go into the descriptor store
 *   start   the engine unpacks the parcel, is configured, and continues the connections; the main table arrives; the gap table goes
 *
 * The agent cannot tell a stop from a restart. After a stop systemd closes both descriptors: the kernel then resets the connections
 * and removes the table.
 */

import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import type { Reconcilers } from '../reconcilers/contract.ts';
import { UNDER_WAY_MS } from '../reconcilers/nftables/swap.ts';
import type { Core } from './core.ts';
import type { DescriptorStore } from './descriptor-store.ts';
import { createGapKeeper } from './gap-keeper.ts';

/** How long flows may go on after a request to stop; systemd's TimeoutStopSec is longer. */
const DRAIN_MS = 2_000;
/** The engine's first configuration takes milliseconds. Stored connections are reset if it has not come by then. */
const CONFIGURE_LIMIT_MS = 10_000;
/** Names in the store. The next version must know them. */
const STORED = { gap: 'gap-table', parcel: 'connections' } as const;

export type Handover = ReturnType<typeof wireHandover>;

export function wireHandover(core: Core, store: DescriptorStore | undefined) {
  const { settings, logger, undo, clock, addon, kernel, views } = core;
  const pause = (ms: number): Promise<void> => new Promise((resolve) => clock.after(ms, resolve));
  const gap = createGapKeeper(
    { inherited: store?.claim(STORED.gap), firewallOwner: settings.firewallOwner },
    { addon, kernel, pause, hold: core.platform.holdGapTable },
  );
  /** False if the reconcilers will not run. Such an agent closes the parcel unopened, which resets both ends. */
  const applies = !settings.observeOnly && views.cluster().cluster_id !== undefined;
  let state: 'running' | 'stopping' | 'handed over' = 'running';
  let isAllowed = false;
  let hasParcel = false;
  let closing = Promise.resolve();

  undo.add('gap table', async () => {
    const isMine = gap.owner() !== undefined || (state !== 'handed over' && !settings.observeOnly);
    if (isMine) await gap.close();
  });

  async function canHandOver(): Promise<boolean> {
    if (store === undefined) return false;
    try {
      if (await store.isAvailable()) return true;
      logger.warn(
        'the unit has no descriptor store (FileDescriptorStoreMax=), so open connections are reset',
      );
    } catch (error) {
      logger.warn({ err: error }, 'cannot reach the descriptor store, so open connections are reset');
    }
    return false;
  }

  async function stopEngine(engine: TproxyEngine): Promise<void> {
    const hasFlows = engine.stats().threads.some(({ flows }) => flows > 0);
    if (!isAllowed || !hasFlows || !(await canHandOver())) return engine.stop(isAllowed ? DRAIN_MS : 0);
    const parcel = await engine.handOver(DRAIN_MS);
    if (parcel === undefined) return;
    try {
      // The table comes first: a store with room for one descriptor must not keep connections without it.
      const owner = gap.owner();
      if (owner !== undefined) await store?.put(STORED.gap, owner);
      await store?.put(STORED.parcel, parcel);
      state = 'handed over';
    } finally {
      addon.close(parcel);
    }
  }

  async function closeGap(): Promise<void> {
    if (state !== 'running') return;
    closing = gap.close().catch((error: unknown) => {
      logger.warn({ err: error }, 'could not remove table inet arctic_gap; it does no harm');
    });
    await closing;
  }

  return {
    async startEngine(engine: TproxyEngine): Promise<void> {
      const parcel = applies ? store?.claim(STORED.parcel) : undefined;
      store?.closeUnclaimed();
      hasParcel = parcel !== undefined;
      await engine.start(parcel);
      undo.add('TCP engine', () => stopEngine(engine));
    },

    /** Call it once the reconcilers run. The gap table stays for as long as the firewall fails. */
    async takeOver(engine: TproxyEngine, reconcilers: Pick<Reconcilers, 'applied'>): Promise<void> {
      if (hasParcel)
        await new Promise<void>((resolve) => {
          const cancel = clock.after(CONFIGURE_LIMIT_MS, resolve);
          void reconcilers.applied('tproxy').then(cancel).then(resolve);
        });
      engine.adopt();
      if (!(await gap.exists())) return;
      if (applies) void reconcilers.applied('firewall').then(() => pause(UNDER_WAY_MS).then(closeGap));
      else if (gap.owner() !== undefined || !settings.observeOnly) await closeGap();
    },

    /** The agent has been asked to stop. A start that fails neither drains nor hands over, so that no loop keeps connections waiting. */
    allow(): void {
      isAllowed = true;
    },

    /** Call it before the main table goes. Never throws. */
    async openGap(engine: TproxyEngine): Promise<void> {
      state = 'stopping';
      if (settings.observeOnly) return;
      try {
        await closing;
        await gap.open();
      } catch (error) {
        logger.warn({ err: error }, 'could not create table inet arctic_gap, so open connections are reset');
        await engine.stop();
      }
    },
  };
}
