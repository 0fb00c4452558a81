/** Gives this host's settings that nobody chose their safe values, once, where that cuts no traffic. */

import type { OldDefault } from '../host/contract.ts';
import { findOldDefaults } from '../host/old-defaults.ts';
import { calling } from '../scheduling/slices.ts';
import type { Core } from './core.ts';

/** In the database's `meta`. A later change of the host's routes or rules must not switch a setting that was kept. */
const DONE = 'safe_defaults';
/** An upgrade that fails has ended the agent by then, and the host's firewall and routes are loaded after a boot. */
const SETTLE_MS = 10_000;
const MAX_RETRY_MS = 300_000;

/** `makeSafe` gives false if it must be asked again, as while no full member is reachable. */
export function createSafeDefaults(core: Core, makeSafe: (setting: OldDefault) => Promise<boolean>) {
  const { settings, clock, kernel, log, views, logger } = core;
  let cancel: (() => void) | undefined;
  let running: Promise<void> | undefined;

  async function switchAll(): Promise<boolean> {
    const ports = { api: settings.apiPort, carrier: settings.tproxyPort, tunnel: settings.tunnelPort };
    const input = { log, views, ports, parentInterface: settings.parentInterface };
    const found = await findOldDefaults(input, { kernel, clock });
    for (const setting of found) if (setting.risk === undefined && !(await makeSafe(setting))) return false;
    for (const { field, name, risk } of found)
      if (risk !== undefined) logger.warn({ name, field, risk }, 'kept the unsafe default of 1.11');
    await log.writes.run(calling(() => log.meta.set(DONE, 'done')));
    return true;
  }

  function tryAfter(ms: number): void {
    cancel = clock.after(ms, () => {
      running = switchAll()
        .catch((error: unknown) => logger.warn({ err: error }, 'could not switch to the safe defaults'))
        .then((isDone) => {
          if (!isDone && cancel !== undefined) tryAfter(Math.min(2 * ms, MAX_RETRY_MS));
        });
    });
  }

  return {
    start(): void {
      if (!settings.observeOnly && log.meta.get(DONE) === undefined) tryAfter(SETTLE_MS);
    },
    async stop(): Promise<void> {
      cancel?.();
      cancel = undefined;
      await running;
    },
  };
}
