/** Wires the watch of the paths to the engines, the log and the metrics. */
import type { PeerId } from '../../events/brand.ts';
import { MARK } from '../../projections/desired/contract.ts';
import { registerPathMetrics } from '../paths/metrics.ts';
import { createPathWatch } from '../paths/watch.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';

export function wirePaths(
  core: Core,
  { uplinks, addresses, gossip }: Peering,
  { counts, pathReports }: Engines,
  record: Core['record'],
) {
  const { clock, views, identity, projections, registry } = core;
  const switches = new Map<string, { peerId: string; change: string; count: number }>();
  const watch = createPathWatch({
    clock,
    views,
    localPeer: identity.peerId,
    own: uplinks.state,
    reports: pathReports,
    isBeside: (peer) =>
      uplinks.state().length > 0 && uplinks.pathsTo(peer, addresses.inUse(peer)?.ip)?.[0]?.mark === MARK.own,
    hasStopped: (peer) => gossip.observed(peer).reason_code === 'stopped',
    record(events) {
      for (const { entity: peerId, type } of events) {
        const count = (switches.get(peerId + type)?.count ?? 0) + 1;
        switches.set(peerId + type, { peerId, change: type.replace('peer.', ''), count });
      }
      record(events);
    },
  });
  registerPathMetrics(registry, {
    paths: watch.all,
    uplinks: () => watch.uplinksOf(identity.peerId),
    bytes: counts.ofUplinks,
    switches: () => switches.values(),
    nameOf: (id) => views.peers.get(id as PeerId)?.name ?? '',
  });
  const follow = (name: string): void => void (name === 'peers' && watch.follow());
  return {
    ...watch,
    start(): void {
      projections.bus.on('changed', follow);
      watch.follow();
    },
    stop(): void {
      projections.bus.off('changed', follow);
      watch.stop();
    },
  };
}
