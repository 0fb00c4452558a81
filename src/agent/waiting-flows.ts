/** Hurries the control plane while flows or services wait for a link: they need a session with the peer, and its address. */

import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { indexOf } from '../engines/tproxy/service-index.ts';
import type { GossipService } from '../gossip/gossip.ts';
import { recurring } from '../scheduling/recurring.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { Location } from './location.ts';

export interface WaitingFlowsDeps {
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** Gossip may write, so it waits for the write under way. */
  readonly whenFree?: (run: () => void) => void;
  readonly engine: Pick<TproxyEngine, 'configured' | 'counters' | 'followChanges'>;
  readonly gossip: Pick<GossipService, 'hurry' | 'isSilent'>;
  readonly location: Pick<Location, 'hurry'>;
}

/** Between two looks at the engine's counters, ms. The shorter pause holds while flows wait; it adds to their delay. */
const PAUSE = { idle: 1_000, waiting: 200 };
/** Between two tries of a silent peer that shares a service with this host. It may be unable to dial this host when it returns. */
const LOST_PEER_MS = 3_000;
/** Such tries at once. Each costs a key pair, and hundreds of a hub's branches may be closed for the night. */
const MAX_LOST_TRIES = 8;

/** The counters are by service, so every exit of a waiting service counts. */
function isAwaited(engine: WaitingFlowsDeps['engine'], peerId: string): boolean {
  const { entriesTo, exitsFrom } = indexOf(engine.configured());
  const { services } = engine.counters();
  const waits = (side: 'entry' | 'exit', byPeer: typeof entriesTo) =>
    byPeer.get(peerId)?.some(({ serviceId }) => (services[serviceId]?.[side].detail?.suspended ?? 0) > 0);
  return waits('entry', entriesTo) || waits('exit', exitsFrom) || false;
}

export function watchWaitingFlows({ clock, whenFree, engine, gossip, location }: WaitingFlowsDeps) {
  const changedPeers = engine.followChanges();
  const awaited = new Set<PeerId>();
  const idle = recurring(clock, PAUSE.idle, look, whenFree);
  const waiting = recurring(clock, PAUSE.waiting, look, whenFree);
  /** The silent peers take turns. */
  let tried = 0;
  const lost = recurring(clock, LOST_PEER_MS, tryLost, whenFree);

  function tryLost(): void {
    const silent = engine
      .configured()
      .peers.filter(({ peerId, isPunched }) => !isPunched && gossip.isSilent(peerId as PeerId));
    const first = tried < silent.length ? tried : 0;
    tried = first + MAX_LOST_TRIES;
    for (const { peerId } of silent.slice(first, tried)) gossip.hurry(peerId as PeerId);
  }

  function look(): void {
    for (const peer of changedPeers())
      if (isAwaited(engine, peer)) awaited.add(peer as PeerId);
      else awaited.delete(peer as PeerId);
    const peers = [...awaited];
    const answering = peers.filter((peer) => gossip.hurry(peer));
    if (answering.length > 0) location.hurry();
    (peers.length > 0 ? idle : waiting).stop();
    (peers.length > 0 ? waiting : idle).start();
  }

  return {
    start(): void {
      look();
      lost.start();
    },
    stop(): void {
      lost.stop();
      idle.stop();
      waiting.stop();
    },
  };
}
