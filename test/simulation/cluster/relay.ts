/** The TCP engine of a simulated host. traffic.ts moves the bytes. */
import { carriageOf } from '../../../src/engines/kcp/carriage.ts';
import {
  type Failures,
  NO_FLOWS,
  NO_STATS,
  OPEN_BOUNDS,
  type TproxyConfig,
  type TproxyEngine,
  type TproxyStats,
} from '../../../src/engines/tproxy/contract.ts';
import type { TproxyEngineDependencies, TproxyEngineOptions } from '../../../src/engines/tproxy/engine.ts';
import { exitsOf, indexOf } from '../../../src/engines/tproxy/service-index.ts';
import { followStates } from '../changed-peers.ts';
import type { Host } from './contract.ts';
import { ONE_WAY_MS } from './network.ts';
import { followPeers, Judge, PeerPaths } from './paths.ts';
import { type Account, createUsage } from './usage.ts';

const KCP = { up: 500, suspect: 2_000, down: 5_000 };
const KCP_STATES = { probing: 'trying', suspect: 'trying', up: 'up', down: 'unreachable' } as const;
const zeros = (names: string) => Object.fromEntries(names.split(' ').map((name) => [name, 0]));
const NO_DETAIL = zeros('reused timedOut limiterWaits limiterWaitMs openMs unanswered resumed notResumed');
const NO_LINKS = zeros('idle leased dialed accepted reused failed turnedAway');
const NO_KCP = zeros(
  'lossSamples flows bandwidthBits parity sentDatagrams sentBytes receivedDatagrams receivedBytes missing recovered repeated repeatedBytes',
);
const NONE_OPENED = OPEN_BOUNDS.map(() => 0);
/** Traffic opens a connection for so many bytes. */
const CONNECTION_BYTES = 24_000;

export const notSimulated = (what: string) => () => {
  throw new Error(`the simulation has no ${what}`);
};

export function createRelay(
  host: Host,
  options: TproxyEngineOptions,
  { keys, doubt }: Pick<TproxyEngineDependencies, 'keys' | 'doubt'>,
) {
  const { world } = host;
  const peers = new Map<string, PeerPaths>();
  const kcp = new Map<string, Judge>();
  const usage = createUsage();
  const totals = new Map<string, { bytes: number; broken: number }>();
  const failures: (Omit<Failures, 'firstAgoMs' | 'lastAgoMs'> & { at: number })[] = [];
  let config: TproxyConfig = { entries: [], exits: [], peers: [] };
  let configurations = 0;
  let isRunning = false;
  let switched = () => {};
  let onApiPort = '';
  let last: { at: number; stats: TproxyStats } | undefined;

  function totalOf(serviceId: string, side: string) {
    const key = `${serviceId} ${side}`;
    if (!totals.has(key)) totals.set(key, { bytes: 0, broken: 0 });
    return totals.get(key);
  }

  function countersOf(serviceId: string, side: Account['side']) {
    const { bytes, broken } = totalOf(serviceId, side);
    const connections = Math.ceil(bytes / CONNECTION_BYTES);
    const flows = world.traffic.flowsAt(host, serviceId, side);
    const suspended = flows.filter(({ isWaiting }) => isWaiting).length;
    const detail = { ...NO_DETAIL, opened: [connections, ...NONE_OPENED], suspended, broken };
    return { ...NO_FLOWS, connections, active: flows.length, bytesIn: bytes, bytesOut: bytes, detail };
  }

  const kcpOf = (peerId: string) =>
    kcp.has(peerId)
      ? {
          ...NO_KCP,
          state: KCP_STATES[kcp.get(peerId).phase(world.time.now)],
          roundTripMs: 2 * ONE_WAY_MS,
          loss: 0,
        }
      : undefined;

  function read(): TproxyStats {
    world.traffic.count();
    const services = {};
    for (const [side, all] of [
      ['entry', config.entries],
      ['exit', config.exits],
    ] as const)
      for (const { serviceId } of all)
        services[serviceId] = {
          entry: NO_FLOWS,
          exit: NO_FLOWS,
          ...services[serviceId],
          [side]: countersOf(serviceId, side),
        };
    const carrierOf = (peer: PeerPaths) => ({
      ...NO_LINKS,
      phase: peer.phase,
      heardAgo: peer.heardAgo,
      calledBack: peer.isCalledBack,
      ...(peer.isOnFallback && peer.phase === 'up' && { apiLinks: 1 }),
    });
    return {
      ...NO_STATS,
      congestionControl: 'bbr',
      threads: [{ busyMs: 0, flows: world.traffic.flowsAt(host).length }],
      services,
      carriers: Object.fromEntries([...peers].map(([peerId, one]) => [peerId, carrierOf(one)])),
      kcp: Object.fromEntries([...kcp.keys()].map((peerId) => [peerId, kcpOf(peerId)])),
      paths: config.peers
        .filter(({ paths }) => paths)
        .flatMap(({ peerId }) => peers.get(peerId)?.reports() ?? [])
        .map((report) => ({ ...report, line: {} })),
    };
  }

  function stateOf(peerId: string) {
    const [{ carriers, kcp, services }, { entriesTo, exitsFrom }] = [engine.stats(), indexOf(config)];
    const { heardAgo, ...links } = carriers[peerId] ?? {};
    const own = [entriesTo, exitsFrom].flatMap((all) => all.get(peerId) ?? []);
    const counted = own.map(({ serviceId }) => services[serviceId]);
    return [configurations, links, heardAgo == null || world.time.now - heardAgo, kcp[peerId], counted];
  }

  function end(): void {
    world.traffic.count();
    isRunning = false;
    peers.clear();
    kcp.clear();
    world.changed();
  }

  const engine: TproxyEngine = {
    async start(parcel) {
      isRunning = true;
      if (parcel !== undefined) host.descriptors.unpack(parcel);
      keys.onCurrent(world.changed);
      keys.onRetired(world.changed);
      engine.configure(config);
    },
    adopt() {},
    async stop() {
      if (isRunning) host.loseFlows();
      end();
    },
    async handOver() {
      end();
      return host.descriptors.open(host.loseFlows);
    },
    configure(wanted) {
      config = wanted;
      configurations += 1;
      const listed = wanted.peers.map(({ peerId, host: ip, paths }) => ({ peerId, ip, paths }));
      // An exit takes the links of an entry whose address it does not know.
      const unlisted = wanted.exits.filter((exit) => !listed.some(({ peerId }) => peerId === exit.peerId));
      const all = [...listed, ...unlisted.map(({ peerId }) => ({ peerId, ip: undefined }))];
      if (isRunning) followPeers(peers, all, options.sockets.ownMark, (id) => new PeerPaths(host, 'tcp', id));
      last = undefined;
      world.changed();
    },
    configured: () => config,
    stats() {
      if (!isRunning) return NO_STATS;
      if (last?.at !== world.time.now) last = { at: world.time.now, stats: read() };
      return last.stats;
    },
    counters: () => engine.stats(),
    followChanges: followStates(() => indexOf(config).peers, stateOf),
    takeUsage() {
      world.traffic.count();
      return usage.take();
    },
    forgetFailedDials() {},
    takeDenials: () => [],
    takeFailures: () =>
      failures.splice(0).map(({ at, ...one }) => ({
        ...one,
        firstAgoMs: world.time.now - at,
        lastAgoMs: world.time.now - at,
      })),
    flows: async () => [],
    carriage(serviceId, exit) {
      const service = config.entries.find((one) => one.serviceId === serviceId);
      return service && carriageOf(service.transport, kcpOf(exit ?? service.peerId), undefined);
    },
    callsBack: (peerId) => engine.stats().carriers[peerId]?.calledBack === true,
    usesApiPort: (peerId) => engine.stats().carriers[peerId]?.apiLinks > 0,
    silentOverKcp: () =>
      config.peers.filter(
        ({ peerId }) => kcpOf(peerId)?.state === 'unreachable' && peers.get(peerId)?.phase === 'up',
      ),
    throttle: () => undefined,
    clientOf: () => undefined,
    onLinks(listeners) {
      switched = listeners.switched;
    },
    onTestFlow() {},
    onProved() {},
    dialTunnelLink() {},
    setTunnelDevice() {},
    trialQueue: 61_000,
    resetFlows: notSimulated('--reset-flows'),
    openTestFlow: notSimulated('line test'),
    acceptLink: notSimulated('link at the port of the API'),
    listenPort: options.carrierPort + 1,
    holdsSyns: true,
  };

  return {
    engine,
    peers,
    /** Undefined while the engine does not run. */
    config: () => (isRunning ? config : undefined),
    /** The process is gone. */
    end,
    review(): void {
      const { now } = world.time;
      const overKcp = config.entries.filter(({ transport }) => transport !== 'tcp').flatMap(exitsOf);
      for (const peerId of kcp.keys()) if (!overKcp.includes(peerId)) kcp.delete(peerId);
      for (const [peerId, paths] of peers) {
        paths.review();
        if (['suspect', 'down'].includes(paths.phase)) doubt?.(peerId);
        if (!overKcp.includes(peerId)) continue;
        const isOpen = (['udp', 'carrier'] as const).every(
          (port) => world.network.closedFor(port, host.site, paths.far?.site) === undefined,
        );
        if (!kcp.has(peerId)) kcp.set(peerId, new Judge(KCP, now));
        kcp.get(peerId).observe(now, paths.delivers && isOpen);
      }
      last = undefined;
      const before = onApiPort;
      onApiPort = [...peers.values()].map((one) => one.isOnFallback && one.phase === 'up').join();
      if (onApiPort !== before) switched();
    },
    carried(account: Account, bytes: number): void {
      usage.add(account, bytes);
      totalOf(account.serviceId, account.side).bytes += bytes;
    },
    broken({ serviceId, side, packet: flow }: Account, reason: string): void {
      totalOf(serviceId, side).broken += 1;
      const { source, destination, port } = flow;
      failures.push({
        serviceId,
        side,
        count: 1,
        flow: { source, destination, port },
        reason,
        isUnanswered: false,
        at: world.time.now,
      });
    },
  };
}
