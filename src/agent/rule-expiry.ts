/** A full member records the end of each access rule that has expired, so that the history and the audit report show it. */

import { isLimited } from '../../projections/roles.ts';
import { expiryEvents } from '../commands/access/rules.ts';
import type { Executor } from '../commands/execute.ts';
import { calling } from '../scheduling/slices.ts';
import { newCorrelationId } from '../vocabulary/ids.ts';
import type { Core } from './core.ts';

/** The other full members leave the hub this long to write the event. A refused attempt is repeated after the same time. */
const RETRY_MS = 30_000;

export function createRuleExpiry(
  { clock, ids, views, identity, projections, logger }: Core,
  executor: Executor,
) {
  let cancel: (() => void) | undefined;
  let running: Promise<unknown> | undefined;
  let isStarted = false;

  function record(): void {
    const actor = { kind: 'system', id: null, address: null } as const;
    running = executor
      .executeInSlices({ actor, correlationId: newCorrelationId(ids) }, (now, at) =>
        calling(() => ({ events: expiryEvents(now, at.now), result: null })),
      )
      .catch((error: unknown) =>
        logger.warn({ err: error }, 'could not record the end of an access rule; it has ended all the same'),
      )
      .then(() => {
        cancel = undefined;
        schedule(RETRY_MS);
      });
  }

  function schedule(ms: number): void {
    if (
      isStarted &&
      cancel === undefined &&
      expiryEvents(views, clock.now()).length > 0 &&
      !isLimited(views, identity.peerId)
    )
      cancel = clock.after(ms, record);
  }

  function review(view: string): void {
    if (view !== 'peers' || views.accessNumbers().expiring().length === 0) return;
    const { layout, get } = views.sites();
    schedule((get(layout?.hub_id)?.gateways[0] ?? identity.peerId) === identity.peerId ? 0 : RETRY_MS);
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
