/** A gateway of the hub retires the stored services between the sites, once every member runs 2.0. */

import type { Executor } from '../commands/execute.ts';
import { retirementEvents } from '../commands/sites/retirement.ts';
import { calling } from '../scheduling/slices.ts';
import { newCorrelationId } from '../vocabulary/ids.ts';
import type { Core } from './core.ts';

/** The last upgrade has succeeded or rolled back by then. A refused attempt is repeated after the same time. */
const SETTLE_MS = 10_000;

export function createRetirement(core: Core, executor: Executor) {
  const { clock, ids, views, identity, projections, logger } = core;
  let cancel: (() => void) | undefined;
  let running: Promise<unknown> | undefined;
  let isStarted = false;
  let lastRefusal: string | undefined;

  function isDue(): boolean {
    const { layout, get } = views.sites();
    return (
      get(layout?.hub_id)?.gateways.includes(identity.peerId) === true && retirementEvents(views).length > 0
    );
  }

  function retire(): void {
    const request = {
      actor: { kind: 'system', id: null, address: null } as const,
      correlationId: newCorrelationId(ids),
    };
    running = executor
      .executeInSlices(request, (now) => calling(() => ({ events: retirementEvents(now), result: null })))
      .catch((error: unknown) => {
        if (String(error) !== lastRefusal)
          logger.warn({ err: error }, 'could not retire the services between the sites; they keep carrying');
        lastRefusal = String(error);
      })
      .then(() => {
        cancel = undefined;
        review('peers');
      });
  }

  function review(view: string): void {
    if (isStarted && view === 'peers' && cancel === undefined && isDue())
      cancel = clock.after(SETTLE_MS, retire);
  }

  return {
    start(): void {
      isStarted = true;
      projections.bus.on('changed', review);
      review('peers');
    },
    async stop(): Promise<void> {
      isStarted = false;
      projections.bus.off('changed', review);
      cancel?.();
      await running;
    },
  };
}
