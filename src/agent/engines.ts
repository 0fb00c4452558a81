/** Starts the two data planes: the TCP engine, and the tunnel for all other protocols. */

import { nameOfService } from '../../projections/names.ts';
import { registerTunnelMetrics } from '../engines/iptun/metrics.ts';
import { registerTproxyMetrics } from '../engines/tproxy/metrics.ts';
import { budgetsFor, spillingLimits, threadsFor } from '../engines/tproxy/relay-options.ts';
import { usableCpus, usableMemory } from '../host/cgroup-limits.ts';
import { createOwnServices } from '../host/firewall/own-services.ts';
import type { Report } from '../paths/contract.ts';
import { MARK } from '../rules/state.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';
import { startCounts } from './counts.ts';
import type { Handover } from './handover.ts';
import type { Peering } from './peering.ts';

/** Descriptors asked for: two a flow and some for everything else. The hard limit bounds it. */
const FILE_LIMIT = 1_048_576;

export type Engines = Awaited<ReturnType<typeof startEngines>>;

export async function startEngines(core: Core, peering: Peering, handover: Handover) {
  const { gossip, tunnel, addresses } = peering;
  const { settings, logger, undo, clock, addon, relay, kernel, registry, views } = core;
  addon.raiseFileLimit(FILE_LIMIT);
  let tellDoubt = (): void => {};
  const engine = core.platform.createTproxyEngine(
    {
      carrierPort: settings.tproxyPort,
      threads: settings.relayThreads ?? threadsFor(usableCpus()),
      ...budgetsFor(usableMemory()),
      ...(settings.tproxyConnections === undefined && settings.tproxyServiceConnections === undefined
        ? spillingLimits(usableMemory())
        : { mostFlows: settings.tproxyConnections ?? spillingLimits(usableMemory()).mostFlows }),
      ...(settings.tproxyServiceConnections === undefined
        ? {}
        : { mostServiceFlows: settings.tproxyServiceConnections }),
      flowIdleTimeout: settings.tproxyIdleSeconds * 1_000,
      keepalive: settings.tproxyKeepaliveSeconds * 1_000,
      resumeTimeout: settings.tproxyResumeSeconds * 1_000,
      ...(settings.tproxyResumeMegabytes && { resumeBudget: settings.tproxyResumeMegabytes * 1e6 }),
      sockets: { ownMark: MARK.own, aegis: settings.tunnelAegis },
    },
    {
      addon,
      relay,
      atlas: core.atlas,
      keys: gossip.keys,
      doubt(peer) {
        addresses.doubt(peer as PeerId);
        tellDoubt();
      },
      ownServices: createOwnServices({ kernel, clock }),
      clock,
      logger: logger.child({ engine: 'tproxy' }),
    },
  );
  registerTproxyMetrics(registry, engine, (id) => nameOfService(views, id));
  /** Without uplinks in the cluster, the engines are not asked. */
  const pathReports = (): readonly Report[] =>
    views.peers.list().some(({ uplinks }) => uplinks)
      ? [...engine.counters().paths, ...tunnel.stats().peers.flatMap(({ paths = [] }) => paths)]
      : [];
  const counts = await startCounts(core, peering, engine, pathReports);
  await handover.startEngine(engine);

  registerTunnelMetrics(registry, tunnel, (id) => views.peers.get(id as PeerId)?.name ?? '');
  tunnel.onDevice(engine.setTunnelDevice);
  await undo.start('tunnel', tunnel);

  function onRelayDoubt(listener: () => void): void {
    tellDoubt = listener;
  }
  return { engine, tunnel, counts, pathReports, onRelayDoubt };
}
