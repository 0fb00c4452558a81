/** Wires the REST API to the parts that it reports on. */
import { hostname } from 'node:os';
import { Agent as HttpAgent } from 'undici';
import { createApi } from '../api/server.ts';
import { isMember } from '../commands/peers.ts';
import { hostFacts } from '../health/host.ts';
import { createMarkedConnector } from '../kernel/marked-connector.ts';
import type { Core } from './core.ts';
import type { Decisions } from './decisions.ts';
import type { Enforcement } from './enforcement.ts';
import type { Engines } from './engines.ts';
import { createLogLevel } from './logging.ts';
import type { Peering } from './peering.ts';

export function wireApi(
  core: Core,
  { gossip, advertise, sockets }: Peering,
  { engine, tunnel }: Engines,
  { reconcilers, serviceState }: Enforcement,
  { executor }: Decisions,
) {
  const { settings, logger, undo, clock, random, ids, version, registry, kernelFacts } = core;
  const { identity, log, projections, views, recovery, rootsPath, trustRoots } = core;
  const dispatcher = new HttpAgent({
    // A forwarded request holds an operator's token.
    connect: createMarkedConnector({
      ...sockets,
      knows: (fingerprint) =>
        views.peers
          .list()
          .some((peer) => isMember(peer) && gossip.observed(peer.id).certificate === fingerprint),
    }),
    headersTimeout: 30_000,
  });
  // The API has ended by then, so nobody waits for the answers, which a peer that hangs would owe for a minute.
  undo.add('forwarding', () => dispatcher.destroy());
  const logLevel = createLogLevel(logger, settings.logLevel, clock);
  return createApi(
    {
      host: settings.apiBind,
      port: settings.apiPort,
      tls: settings.tls,
      trustRoots: rootsPath,
      version,
      hostName: hostname(),
    },
    {
      clock,
      random,
      ids,
      logger,
      log,
      projections,
      executor,
      identity,
      recovery,
      trustRoots,
      advertise,
      peerSide: gossip,
      reconcilers,
      serviceState,
      kernelFacts,
      // Only `arctic doctor` can ask systemd whether the clock is kept.
      hostFacts: () => ({ ...hostFacts(settings.dataDir), clockSynchronised: undefined }),
      traffic: engine,
      tunnels: tunnel,
      setLogLevel: (level, ms) => logLevel.setFor(level, ms),
      dispatcher,
      registry,
    },
  );
}
