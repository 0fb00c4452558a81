/** The tunnel engine of a simulated host. Its devices are those of the fake kernel, and traffic.ts moves the packets. */
import type {
  TunnelConfig,
  TunnelDevice,
  TunnelEngine,
  TunnelPeerStats,
} from '../../../src/engines/iptun/contract.ts';
import { isIntact, setUpDevice } from '../../../src/engines/iptun/device.ts';
import type { TunnelDeps, TunnelOptions } from '../../../src/engines/iptun/engine.ts';
import { followStates } from '../changed-peers.ts';
import type { Host } from './contract.ts';
import { followPeers, Judge, PeerPaths } from './paths.ts';
import { notSimulated } from './relay.ts';
import { type Account, createUsage } from './usage.ts';

const MTU = 1420;
const PACKET_BYTES = 150;
/** An exit is down after so long without a path. */
const EXIT = { up: 500, suspect: 750, down: 7_000 };

export function createTunnel(
  host: Host,
  options: TunnelOptions,
  { rt, doubt }: Pick<TunnelDeps, 'rt' | 'doubt'>,
) {
  const { world } = host;
  const peers = new Map<string, PeerPaths>();
  const devices = new Map<string, TunnelDevice>();
  const judges = new Map<string, Judge>();
  const totals = new Map<string, number>();
  const usage = createUsage();
  let config: TunnelConfig = { peers: [] };
  let exits: ReadonlySet<string> = new Set();
  let switched = () => {};
  let onLinks = '';
  let isEnded = false;

  function release(peerId: string): void {
    void host.kernel.other.rt.deleteLink(devices.get(peerId).index);
    devices.delete(peerId);
    judges.delete(peerId);
  }

  function statsOf({ peerId, device, endpoint, paths }: TunnelConfig['peers'][number]): TunnelPeerStats {
    const { phase, heardAgo } = judges.get(peerId)?.evidence(world.time.now) ?? {
      phase: 'probing',
      heardAgo: null,
    };
    const bytes = totals.get(peerId) ?? 0;
    const packets = Math.ceil(bytes / PACKET_BYTES);
    const counts = { packets, bytes, datagrams: packets, wireBytes: bytes };
    return {
      peerId,
      device,
      handshakeAgeMs: heardAgo === null ? null : 0,
      epoch: heardAgo === null ? null : 0,
      aead: 'AES-256-GCM',
      endpoint: endpoint ? `${endpoint.host}:${endpoint.port}` : null,
      heardAgoMs: heardAgo,
      phase: phase === 'down' && !exits.has(peerId) ? 'suspect' : phase,
      ...(paths && { paths: peers.get(peerId).reports() }),
      mtu: MTU,
      sent: counts,
      received: counts,
      lost: 0,
      dropped: { unready: 0, socket: 0, limit: 0, line: 0 },
      refused: { replayed: 0, forged: 0, malformed: 0, source: 0, congested: 0, undelivered: 0 },
    };
  }

  /** The devices go with their descriptors. */
  function end(): void {
    world.traffic.count();
    isEnded = true;
    for (const peerId of devices.keys()) release(peerId);
    peers.clear();
    config = { peers: [] };
    world.changed();
  }

  const engine: TunnelEngine = {
    async start() {},
    stop: async () => end(),
    async configure(wanted) {
      if (isEnded) throw new Error('the tunnel engine is not running');
      for (const peerId of devices.keys())
        if (!wanted.peers.some((one) => one.peerId === peerId)) release(peerId);
      config = wanted;
      const listed = wanted.peers.map(({ peerId, endpoint, paths }) => ({
        peerId,
        ip: endpoint?.host,
        paths,
      }));
      followPeers(peers, listed, options.ownMark, (id) => new PeerPaths(host, 'tunnel', id));
      for (const { peerId, device: name } of wanted.peers) {
        const link = host.kernel.state().links.find(({ index }) => index === devices.get(peerId)?.index);
        const { index } = isIntact(link, name) ? link : host.kernel.addDevice({ name, kind: 'tun' });
        devices.set(peerId, { name, index, mtu: MTU });
        await setUpDevice(rt, index, { peerId, mtu: MTU });
      }
      world.changed();
      return new Map();
    },
    configured: () => config,
    devices: () => new Map(devices),
    review(given) {
      exits = given;
    },
    noteTraffic() {},
    onDoubt() {},
    echo() {},
    knock() {},
    onDevice() {},
    onLinks(links) {
      switched = links.switched;
    },
    isOverLink: (peerId) => peers.get(peerId)?.isOnFallback === true && peers.get(peerId).phase === 'up',
    port: options.port,
    statsOf(peerId) {
      const peer = config.peers.find((one) => one.peerId === peerId);
      return peer && statsOf(peer);
    },
    followChanges: followStates(
      () => engine.stats().peers.map(({ peerId }) => peerId),
      (peerId) => {
        const { phase, heardAgoMs, sent } = engine.statsOf(peerId);
        return [phase, heardAgoMs === null || world.time.now - heardAgoMs, sent];
      },
    ),
    stats() {
      world.traffic.count();
      return {
        port: options.port,
        refused: { foreign: 0, unknown: 0, forged: 0 },
        peers: config.peers.map(statsOf),
      };
    },
    takeUsage() {
      world.traffic.count();
      return usage.take();
    },
    sendFiller: () => false,
    noteOpener: () => {},
    attachLink: notSimulated('descriptor of a link'),
  };

  return {
    engine,
    peers,
    end,
    review(): void {
      for (const [peerId, paths] of peers) {
        paths.review();
        if (paths.phase === 'suspect') doubt?.(peerId);
        if (!judges.has(peerId)) judges.set(peerId, new Judge(EXIT, world.time.now));
        judges.get(peerId).observe(world.time.now, paths.delivers);
      }
      const before = onLinks;
      onLinks = [...peers.keys()].map(engine.isOverLink).join();
      if (onLinks !== before) switched();
    },
    carried(account: Account, bytes: number): void {
      usage.add(account, bytes);
      totals.set(account.peerId, (totals.get(account.peerId) ?? 0) + bytes);
    },
  };
}
