/**
 * The composition root: the one file that knows every part. It makes them in order, starts them in order, and stops them in
 * reverse. Nothing is decided here.
 */
import { X509Certificate } from 'node:crypto';
import { hostname, release } from 'node:os';
import { join } from 'node:path';
import type { Logger } from 'pino';
import { collectDefaultMetrics, Registry } from 'prom-client';
import { Agent as HttpAgent } from 'undici';
import type { PeerId } from '../../events/brand.ts';
import { systemClock, systemRandom } from '../../events/clock.ts';
import type { Actor, AnyNewEvent } from '../../events/envelope.ts';
import { createIds, newCorrelationId } from '../../events/ids.ts';
import { openLog } from '../../events/log/log.ts';
import { createWitness } from '../../events/witness.ts';
import { MARK } from '../../projections/desired/contract.ts';
import { nameOfService } from '../../projections/names.ts';
import { createProjections } from '../../projections/runner.ts';
import { createApi } from '../api/server.ts';
import { createAnnouncement, placeOf } from '../commands/announcement.ts';
import { createExecutor } from '../commands/execute.ts';
import { createHeldExecutor } from '../commands/held-executor.ts';
import { createLicenseWatch } from '../commands/license-watch.ts';
import { isMember } from '../commands/peers.ts';
import { createFailover } from '../desired-state/bypass.ts';
import { createLicensedDesire } from '../desired-state/license-gate.ts';
import { createTunnelEngine } from '../engines/iptun/engine.ts';
import { registerTunnelMetrics } from '../engines/iptun/metrics.ts';
import { createDataPlaneTries } from '../engines/reach/port-probes.ts';
import { createTunnelPort } from '../engines/reach/tunnel-port.ts';
import { createTproxyEngine } from '../engines/tproxy/engine.ts';
import { registerTproxyMetrics } from '../engines/tproxy/metrics.ts';
import { createOutages } from '../engines/tproxy/outages.ts';
import { createGossip } from '../gossip/gossip.ts';
import { createHistoryMark } from '../gossip/history-mark.ts';
import type { Report } from '../gossip/machine/core.ts';
import { createMembershipWatch } from '../gossip/membership-watch.ts';
import { createHttpTransport } from '../gossip/transport.ts';
import { hostFacts } from '../health/host.ts';
import { followOwnAddress } from '../host/address.ts';
import { judgeKernel } from '../host/kernel-check.ts';
import { prepareDirectories, requireNetAdmin } from '../host/requirements.ts';
import { createLicenseTrust, requireSoundLicense } from '../identity/license-trust.ts';
import { createRecoveryToken } from '../identity/recovery-token.ts';
import { loadTrustRoots } from '../identity/trust-roots.ts';
import { createKernel } from '../kernel/kernel.ts';
import { createMarkedConnector } from '../kernel/marked-connector.ts';
import { loadAddon } from '../native/addon.ts';
import { loadRelayAddon } from '../native/relay/addon.ts';
import { createFlowReset } from '../reconcilers/flow-reset.ts';
import type { Settings } from '../settings.ts';
import { readVersion } from '../version.ts';
import { loadIdentity } from './identity.ts';
import { createLogLevel } from './logging.ts';
import { createReconciliation } from './reconciliation.ts';
import { Unwinding } from './unwinding.ts';

const SYSTEM: Actor = { kind: 'system', id: null, address: null };
/** How long flows may go on after a request to stop; systemd's TimeoutStopSec is longer. */
const DRAIN_MS = 2_000;
/** Descriptors asked for: two a flow and some for everything else. The hard limit bounds it. */
const FILE_LIMIT = 1_048_576;

export interface StartOptions {
  /** How much of the event log is verified first; default `tail`. */
  readonly verify?: 'tail' | 'full';
  /** Protocol versions spoken to peers; those of this release unless a test stands for another one. */
  readonly protocols?: readonly number[];
}

export interface RunningAgent {
  stop(reason: string): Promise<void>;
}

/** Starts every part of the agent. Throws an ArcticError that says what is wrong; then nothing is left running. */
export async function startAgent(
  settings: Settings,
  logger: Logger,
  options: StartOptions = {},
): Promise<RunningAgent> {
  requireNetAdmin();
  prepareDirectories(settings);
  const undo = new Unwinding(logger);
  try {
    return await assemble(settings, logger, undo, options);
  } catch (error) {
    await undo.run();
    throw error;
  }
}

async function assemble(
  settings: Settings,
  logger: Logger,
  undo: Unwinding,
  options: StartOptions,
): Promise<RunningAgent> {
  const clock = systemClock;
  const random = systemRandom;
  const version = readVersion();
  const addon = loadAddon();
  const ids = createIds({ clock, random });
  const registry = new Registry();
  // Every look wakes the process: at the 10 ms of the default that was half of what an agent costs at rest.
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: 50 });

  // Who we are and what we know.
  const logPath = join(settings.dataDir, 'arctic.db');
  const identity = loadIdentity(settings, logPath, logger, { clock, random });
  const log = openLog(
    { path: logPath, origin: identity.peerId, verify: options.verify ?? 'tail' },
    {
      signer: identity,
      clock,
      random,
      onError: (error) => logger.error({ err: error }, 'a subscriber of the log failed'),
    },
  );
  undo.add('log', () => log.close());
  const rootsPath = join(settings.configDir, 'trust-roots');
  const trustRoots = () => loadTrustRoots(rootsPath);
  const licenseTrust = createLicenseTrust({ trustRoots, log, clock });
  const projections = createProjections(
    { localPeer: identity.peerId },
    {
      log,
      clock,
      trusts: licenseTrust.trusts,
      onSnapshotProblem: (reason) => logger.warn({ reason }, 'snapshot of the projections'),
    },
  );
  projections.start();
  undo.add('projections', () => projections.stop());
  const { views } = projections;

  requireSoundLicense(views, trustRoots);

  const recovery = createRecoveryToken(join(settings.configDir, 'recovery.token'), random);
  const record = (events: readonly AnyNewEvent[]): void => {
    log.append(events, { actor: SYSTEM, correlationId: newCorrelationId(ids) });
  };

  // The kernel.
  const kernel = createKernel({ addon });
  await kernel.start();
  undo.add('kernel', () => kernel.stop());
  const kernelFacts = await judgeKernel(settings, kernel, logger);

  // Other peers.
  const ownAddress = await followOwnAddress(settings, { rt: kernel.rt, clock, logger });
  undo.add('address', () => ownAddress.stop());
  const scheme = settings.tls === undefined ? 'http' : 'https';
  const advertise = () => {
    const address = ownAddress.current();
    return { address, endpoints: [`${scheme}://${address}`] };
  };

  const report: Report = (level, message, fields) => logger[level](fields ?? {}, message);
  const certificate = settings.tls && new X509Certificate(settings.tls.cert).fingerprint256;
  const sockets = { addon, mark: MARK.own, timeoutMs: 5_000 };
  const tunnelPort = createTunnelPort(
    { port: settings.tunnelPort, mark: MARK.own },
    {
      addon,
      engine: createTunnelEngine(
        { port: settings.tunnelPort, ownMark: MARK.own, aegis: settings.tunnelAegis },
        {
          addon,
          rt: kernel.rt,
          keys: {
            current: (peer) => gossip.keys.current(peer),
            tunnelKeys: (peer, epoch) => gossip.tunnelKeys(peer as PeerId, epoch),
            onRetired: (listener) => gossip.keys.onRetired(listener),
          },
          clock,
          logger: logger.child({ engine: 'iptun' }),
        },
      ),
    },
  );
  const tunnel = tunnelPort.engine;
  const gossip = createGossip(
    {
      heartbeatSeconds: settings.heartbeatSeconds,
      dataPorts: [
        { protocol: 'tcp', port: settings.tproxyPort },
        { protocol: 'udp', port: settings.tproxyPort },
        { protocol: 'udp', port: settings.tunnelPort },
      ],
    },
    {
      clock,
      random,
      identity,
      log,
      views,
      profile: () => {
        const { address, endpoints } = placeOf(identity.peerId, advertise(), { log, views });
        const name = views.peers.get(identity.peerId)?.name ?? hostname();
        return { name, address, endpoints, version, certificate };
      },
      verifyLicense: licenseTrust.trusts,
      projectionDigest: () => (projections.caughtUp ? projections.digest() : null),
      report,
      witness: createWitness({ log, signer: identity, clock }),
      mark: createHistoryMark(join(settings.dataDir, 'history.mark'), {
        peerId: identity.peerId,
        report,
      }),
      transport: createHttpTransport({ connect: createMarkedConnector(sockets) }),
      ...(options.protocols === undefined ? {} : { protocols: options.protocols }),
      dataPlane: createDataPlaneTries(
        { carrierPort: settings.tproxyPort, tunnelPort: settings.tunnelPort },
        {
          addon,
          clock,
          random,
          mark: MARK.own,
          keys: { current: (peer) => gossip.keys.current(peer) },
          port: tunnelPort,
        },
      ),
    },
  );

  const membership = createMembershipWatch({
    views,
    localPeer: identity.peerId,
    report,
  });
  membership.review();
  projections.bus.on('changed', (name) => {
    if (name === 'peers') membership.review();
  });

  // The TCP engine.
  addon.raiseFileLimit(FILE_LIMIT);
  const engine = createTproxyEngine(
    {
      carrierPort: settings.tproxyPort,
      mostFlows: settings.tproxyConnections,
      ...(settings.tproxyServiceConnections === undefined
        ? {}
        : { mostServiceFlows: settings.tproxyServiceConnections }),
      flowIdleTimeout: settings.tproxyIdleSeconds * 1_000,
      sockets: { ownMark: MARK.own, aegis: settings.tunnelAegis },
    },
    {
      addon,
      relay: loadRelayAddon(),
      keys: gossip.keys,
      clock,
      random,
      logger: logger.child({ engine: 'tproxy' }),
    },
  );
  registerTproxyMetrics(registry, engine, (id) => nameOfService(views, id));
  await engine.start();
  undo.add('TCP engine', () => engine.stop(DRAIN_MS));

  // The tunnel for everything else.
  registerTunnelMetrics(registry, tunnel, (id) => views.peers.get(id as PeerId)?.name ?? '');
  await tunnel.start();
  undo.add('tunnel', () => tunnel.stop());

  // What makes the kernel and the engines follow.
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

  // The operator's side.
  const executor = createExecutor({ log, views, clock, ids, random, localPeer: identity.peerId });
  const dispatcher = new HttpAgent({
    // What is sent on holds an operator's token.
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
  const licenseWatch = createLicenseWatch({
    clock,
    ids,
    log,
    views,
    executor,
    onError: (error) => logger.error({ err: error }, 'could not record the state of the license'),
  });
  const appending = createHeldExecutor(executor, () => gossip.requireAppendable());
  const announcement = createAnnouncement(
    {
      peerId: identity.peerId,
      version,
      scheme,
      advertised: settings.advertiseAddress === undefined ? undefined : advertise(),
    },
    {
      clock,
      ids,
      log,
      views,
      executor: appending,
      isActive: (peer) => gossip.observed(peer).state === 'active',
      onError: (error) => logger.error({ err: error }, 'could not tell the other members what is new here'),
    },
  );
  const logLevel = createLogLevel(logger, settings.logLevel, clock);
  const api = createApi(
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
      executor: appending,
      identity,
      recovery,
      trustRoots,
      advertise,
      peerSide: gossip,
      reconcilers,
      unreachable: failover.unreachable,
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

  record([
    {
      type: 'agent.started',
      entity: identity.peerId,
      data: { version, node: process.version, kernel: release() },
    },
  ]);
  const listening = await api.start();
  undo.add('API', () => api.stop());
  licenseWatch.start();
  undo.add('license watch', () => licenseWatch.stop());
  undo.add(
    'trust roots',
    licenseTrust.watch(() => {
      projections.reconsiderLicenses();
      licenseWatch.refresh();
    }),
  );
  await reconcilers.start();
  undo.add('reconcilers', async () => {
    await reconcilers.stop();
    await reconcilers.cleanup('shutdown');
  });
  await gossip.start();
  undo.add('gossip', async () => {
    await gossip.leave();
    await gossip.stop();
  });
  announcement.start();
  undo.add('announcement', () => announcement.stop());
  failover.start();
  undo.add('failover', () => failover.stop());
  logger.info({ version, peer_id: identity.peerId, port: listening.port }, 'the agent is running');

  return {
    async stop(reason) {
      logger.info({ reason }, 'stopping');
      try {
        record([{ type: 'agent.stopped', entity: identity.peerId, data: { reason } }]);
      } catch (error) {
        logger.warn({ err: error }, 'could not record the stop');
      }
      await undo.run();
      logger.info('stopped');
    },
  };
}
