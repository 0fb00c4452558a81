/** Keeps gossip and the tunnel's probes at their full pace with the peers that have traffic. Tells gossip when the tunnel last heard each peer. */

import type { TunnelEngine, TunnelPeerStats } from '../engines/iptun/contract.ts';
import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { indexOf } from '../engines/tproxy/service-index.ts';
import type { GossipService } from '../gossip/gossip.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';

export interface BusyPeersDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** Gossip may write, so it waits for the write under way. */
  readonly whenFree?: (run: () => void) => void;
  readonly engine: Pick<TproxyEngine, 'configured' | 'counters' | 'followChanges'>;
  readonly tunnel: Pick<TunnelEngine, 'statsOf' | 'followChanges' | 'noteTraffic'>;
  readonly gossip: Pick<GossipService, 'wake' | 'heardInTunnel'>;
}

/** Between two looks at the counters, ms. Below a heartbeat, so the first ping after a rest is no later than a regular one. */
const PAUSE = 2_000;

/** A sum of counters, which traffic changes and probes do not. */
function trafficOf(peerId: string, { engine }: BusyPeersDeps, tunnel: TunnelPeerStats | undefined): number {
  const { entriesTo, exitsFrom } = indexOf(engine.configured());
  const { services } = engine.counters();
  let sum = tunnel ? tunnel.sent.packets + tunnel.received.packets : 0;
  for (const [side, byPeer] of [
    ['entry', entriesTo],
    ['exit', exitsFrom],
  ] as const)
    for (const { serviceId } of byPeer.get(peerId) ?? []) {
      const { connections = 0, bytesIn = 0, bytesOut = 0 } = services[serviceId]?.[side] ?? {};
      sum += connections + bytesIn + bytesOut;
    }
  return sum;
}

export function watchBusyPeers(deps: BusyPeersDeps) {
  const [inRelay, inTunnel] = [deps.engine.followChanges(), deps.tunnel.followChanges()];
  const sums = new Map<string, number>();
  function look(): void {
    for (const peer of inRelay().union(inTunnel())) {
      const tunnel = deps.tunnel.statsOf(peer);
      if (tunnel?.heardAgoMs != null)
        deps.gossip.heardInTunnel(peer as PeerId, tunnel.heardAgoMs, tunnel.rttMs);
      if (tunnel === undefined && !indexOf(deps.engine.configured()).peers.has(peer)) {
        sums.delete(peer);
        continue;
      }
      const sum = trafficOf(peer, deps, tunnel);
      if (sum === sums.get(peer)) continue;
      sums.set(peer, sum);
      deps.gossip.wake(peer as PeerId);
      deps.tunnel.noteTraffic(peer);
    }
  }
  return recurring(deps.clock, PAUSE, look, deps.whenFree);
}
