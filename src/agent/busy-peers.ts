/** Keeps gossip and the tunnel's probes at their full pace with the peers that have traffic. Tells gossip when the tunnel last heard each peer. */

import type { TunnelEngine, TunnelStats } from '../engines/iptun/contract.ts';
import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { exitsOf } from '../engines/tproxy/outages.ts';
import type { GossipService } from '../gossip/gossip.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface BusyPeersDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** Gossip may write, so it waits for the write under way. */
  readonly whenFree?: (run: () => void) => void;
  readonly engine: Pick<TproxyEngine, 'configured' | 'stats'>;
  readonly tunnel: Pick<TunnelEngine, 'stats' | 'noteTraffic'>;
  readonly gossip: Pick<GossipService, 'wake' | 'heardInTunnel'>;
}

/** Between two looks at the counters, ms. Below a heartbeat, so the first ping after a rest is no later than a regular one. */
const PAUSE = 2_000;

/** For each peer a sum of counters, which traffic changes and probes do not. */
function trafficByPeer({ engine }: BusyPeersDeps, { peers }: TunnelStats): ReadonlyMap<string, number> {
  const sums = new Map(peers.map(({ peerId, sent, received }) => [peerId, sent.packets + received.packets]));
  const { entries, exits } = engine.configured();
  const { services } = engine.stats();
  for (const [side, configured] of [
    ['entry', entries],
    ['exit', exits],
  ] as const) {
    for (const service of configured) {
      const { connections = 0, bytesIn = 0, bytesOut = 0 } = services[service.serviceId]?.[side] ?? {};
      for (const peer of exitsOf(service))
        sums.set(peer, (sums.get(peer) ?? 0) + connections + bytesIn + bytesOut);
    }
  }
  return sums;
}

export function watchBusyPeers(deps: BusyPeersDeps) {
  let before: ReadonlyMap<string, number> = new Map();
  function look(): void {
    const tunnels = deps.tunnel.stats();
    for (const { peerId, heardAgoMs, rttMs } of tunnels.peers)
      if (heardAgoMs !== null) deps.gossip.heardInTunnel(peerId as PeerId, heardAgoMs, rttMs);
    const sums = trafficByPeer(deps, tunnels);
    for (const [peer, sum] of sums) {
      if (sum === before.get(peer)) continue;
      deps.gossip.wake(peer as PeerId);
      deps.tunnel.noteTraffic(peer);
    }
    before = sums;
  }
  return recurring(deps.clock, PAUSE, look, deps.whenFree);
}
