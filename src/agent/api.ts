/** Wires the REST API to the parts that it reports on. */

import { existsSync } from 'node:fs';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import { Agent as HttpAgent, Pool } from 'undici';
import { rejectingServices } from '../../projections/verdict/facts.ts';
import { overTls } from '../api/auth/over-tls.ts';
import { createApi } from '../api/server.ts';
import { isMember } from '../commands/peers.ts';
import { isHeldEndpoint } from '../gossip/held/endpoint.ts';
import { guardPath } from '../host/saved-guard.ts';
import { installedPath } from '../installation.ts';
import { createMarkedConnector } from '../kernel/marked-connector.ts';
import { createLineTester } from '../line-test/tester.ts';
import type { Measurements } from '../measurements/contract.ts';
import { acknowledgedBytes, descriptorOf } from '../native/acknowledged-bytes.ts';
import type { Paths } from '../paths/contract.ts';
import type { Core } from './core.ts';
import type { Decisions } from './decisions.ts';
import type { Direct } from './direct-paths.ts';
import type { Enforcement } from './enforcement.ts';
import type { Engines } from './engines.ts';
import { createLogLevel } from './logging.ts';
import type { Pair } from './pair.ts';
import type { Peering } from './peering.ts';
import { wayBackHost } from './way-back-host.ts';

/** Keeps a connection for the requests of one command, and for the polls of `compose apply`. */
const HELD_IDLE_MS = 2_000;

export function wireApi(
  core: Core,
  { gossip, copies, advertise, location, announceCertificate, sockets, uplinks }: Peering,
  { engine, tunnel }: Engines,
  {
    reconcilers,
    failover,
    networks,
    interfaces,
    masquerades,
    internetExit,
    closedFirewall,
    coveringRoutes,
    takenNetworks,
    hub,
    guardFacts,
    blockingNetwork,
    tunneledConnections,
    outcomes,
  }: Enforcement,
  { executor }: Decisions,
  measurements: Measurements,
  paths: Paths,
  pair: Pair,
  direct: Pick<Direct, 'ways'>,
) {
  const { platform, settings, logger, undo, clock, random, ids, version, registry, kernelFacts } = core;
  const { identity, log, projections, views, recovery, rootsPath, trustRoots, tls } = core;
  const { held } = gossip;
  /** A forwarded request holds an operator's token, so a limited member's certificate must not pass for a full one's. */
  function dispatcherTo(role: 'limited' | undefined): HttpAgent {
    const connect = createMarkedConnector({
      ...sockets,
      knows: (fingerprint) =>
        views.peers
          .list()
          .some(
            (peer) =>
              isMember(peer) && peer.role === role && gossip.observed(peer.id).certificate === fingerprint,
          ),
    });
    const dispatcher = new HttpAgent({
      connect: overTls(held?.connector(connect) ?? connect),
      // A request on a connection that has lost its NAT mapping or its uplink hangs. Only a new connection is known to be alive.
      factory: (origin, options) =>
        new Pool(origin, {
          ...options,
          ...((isHeldEndpoint(String(origin)) || uplinks.state().length > 0) && {
            keepAliveMaxTimeout: HELD_IDLE_MS,
          }),
        }),
      headersTimeout: 30_000,
    });
    // The API has ended by then, so nobody waits for the answers, which a peer that hangs would owe for a minute.
    undo.add(`forwarding to ${role ?? 'full'} members`, () => dispatcher.destroy());
    return dispatcher;
  }
  const [dispatcher, limitedDispatcher] = [dispatcherTo(undefined), dispatcherTo('limited')];
  const logLevel = createLogLevel(logger, settings.logLevel, clock);
  const lineTester = createLineTester(
    {
      addon: sockets.addon,
      ownMark: sockets.mark,
      byUplink: sockets.byUplink,
      resolver: sockets.resolver,
      clock,
      random,
      keys: gossip.keys,
      engine,
      tunnel,
      takeHeld: held?.take,
    },
    logger,
  );
  const pastThread = platform.createPastThread(join(settings.dataDir, 'arctic.db'), clock);
  undo.add('questions about the past', () => pastThread?.stop());
  const api = createApi(
    {
      host: settings.apiBind,
      port: settings.apiPort,
      tls,
      trustedProxies: settings.trustedProxies,
      operatorNetworks: settings.operatorNetworks,
      trustRoots: rootsPath,
      version,
      hostName: platform.hostname(),
      consoleDirectory: settings.console ? installedPath('dist/console') : undefined,
    },
    {
      listen: platform.listen,
      acknowledgedBytes,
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
      replacement: location.replacement,
      isAdvertised: settings.advertiseAddress !== undefined,
      peerSide: gossip,
      copies,
      pastThread,
      isHeld: (socket) => held?.isServed(socket) === true,
      serviceClientOf: (socket) => engine.clientOf(descriptorOf(socket)),
      acceptLink: (socket, hello) => engine.acceptLink(descriptorOf(socket), hello),
      reconcilers,
      detours: failover.inForce,
      isClone: core.isClone.current,
      guardedAtStart: existsSync(guardPath(settings.configDir)) ? rejectingServices(core.views) : new Set(),
      exits: failover,
      networks,
      interfaces,
      masquerades,
      internetExit,
      areFlowsHidden: () => core.kernel.flows.areHidden?.() === true,
      closedFirewall,
      coveringRoutes,
      takenNetworks,
      hub,
      guardFacts,
      blockingNetwork,
      tunneledConnections,
      outcomes,
      kernelFacts,
      // Only `arctic doctor` can ask systemd whether the clock is kept.
      hostFacts: () => ({ ...platform.hostFacts(settings.dataDir), clockSynchronised: undefined }),
      lockedSysctls: core.kernel.sysctl.locked,
      traffic: engine,
      tunnels: tunnel,
      measurements,
      paths,
      pair: pair.current,
      siteWays: direct.ways,
      lineTester,
      wayBack: wayBackHost(sockets.addon),
      setLogLevel: (level, ms) => logLevel.setFor(level, ms),
      dispatcher,
      limitedDispatcher,
      registry,
    },
  );
  const { server } = api.app;
  server.on('connect', (request, socket: Socket, head) => {
    const proved = () => api.vouch(socket);
    if (request.url === held?.target) held?.onConnect(request, socket, head, proved);
    else lineTester.onConnect(request, socket, proved);
  });
  engine.onProved((remoteAddress) => api.vouch({ remoteAddress }));
  held?.serveWith((socket) => server.emit('connection', socket));
  undo.add(
    'certificate',
    platform.watchCertificate(tls, core, (renewed) => {
      api.useCertificate(renewed);
      announceCertificate(renewed.cert);
    }),
  );
  return api;
}
