/** Wires the desired state to the reconcilers, which make kernel and engines match it. */
import type { PeerId } from '../../events/brand.ts';
import { createFailover } from '../desired-state/bypass.ts';
import { createLicensedDesire } from '../desired-state/license-gate.ts';
import { createOutages } from '../engines/tproxy/outages.ts';
import { createFlowReset } from '../reconcilers/flow-reset.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';
import { createReconciliation } from './reconciliation.ts';

export type Enforcement = ReturnType<typeof wireEnforcement>;

export function wireEnforcement(core: Core, { gossip }: Peering, { engine, tunnel }: Engines) {
  const { settings, logger, undo, clock, random, identity, log, projections, record, kernel } = core;
  const desire = createLicensedDesire({ clock, log, localPeer: identity.peerId, projections });
  const failover = createFailover({
    clock,
    log,
    outages: createOutages({
      clock,
      engine,
      sessionFault: (peer) =>
        gossip.keys.current(peer) === undefined
          ? (gossip.observed(peer as PeerId).reason ?? 'the agent there has not shaken hands with this host')
          : undefined,
    }),
    tunnels: tunnel,
    desire,
    record,
    logger,
  });
  const reconcilers = createReconciliation(settings, {
    clock,
    random,
    logger,
    log,
    projections,
    desire,
    failover,
    kernel,
    engine,
    tunnel,
    record,
  });

  const flowReset = createFlowReset({
    kernel,
    clock,
    // The engine is not told of the change before this tick ends.
    markOf: (service) => engine.configured().entries.find((one) => one.serviceId === service)?.mark,
    appliedPosition: () =>
      reconcilers.status().find((one) => one.name === 'firewall')?.applied_position ?? null,
    passNow: () => void reconcilers.sync(),
    logger,
  });
  const unfollow = log.subscribe((events) => flowReset.follow(events));
  undo.add('flow reset', () => {
    unfollow();
    flowReset.stop();
  });

  return {
    reconcilers,
    failover,
    async start(): Promise<void> {
      await reconcilers.start();
      undo.add('reconcilers', async () => {
        await reconcilers.stop();
        await reconcilers.cleanup('shutdown');
      });
    },
  };
}
