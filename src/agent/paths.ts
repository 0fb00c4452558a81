/** Wires the watch of the paths to the engines, the log and the metrics. */

import { isBehindNat } from '../../projections/desired/site-networks.ts';
import { createVisitor } from '../host/visit.ts';
import { registerPathMetrics } from '../paths/metrics.ts';
import { createPathWatch } from '../paths/watch.ts';
import { MARK } from '../rules/state.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { splitAddress } from '../vocabulary/net/address.ts';
import { schemeOf } from '../vocabulary/net/endpoint.ts';
import { endsOfPath } from '../vocabulary/net/uplinks.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';

export function wirePaths(
  core: Core,
  { uplinks, addresses, gossip, enginePaths, standbys }: Peering,
  { counts, pathReports }: Engines,
  record: Core['record'],
) {
  const { clock, views, identity, projections, registry, logger } = core;
  const switches = new Map<string, { peerId: string; change: string; count: number }>();
  const { resolver } = addresses;
  const visit = createVisitor({
    addon: core.addon,
    open: core.platform.openMarked,
    kernel: core.kernel,
    clock,
    resolver,
  });
  const watch = createPathWatch({
    clock,
    views,
    localPeer: identity.peerId,
    own: uplinks.state,
    reports: pathReports,
    isBeside: (peer) =>
      uplinks.state().length > 0 && uplinks.pathsTo(peer, addresses.inUse(peer)?.ip)?.[0]?.mark === MARK.own,
    standbys,
    isSilent: gossip.isSilent,
    dialable: (peer) =>
      enginePaths.to(peer)?.flatMap(({ number, ip }) => (ip === undefined ? [] : number)) ?? [],
    hasStopped: (peer) => gossip.observed(peer).reason_code === 'stopped',
    isUnresolved(peer) {
      const host = gossip.dataEndpoints(peer)[0]?.host ?? '';
      const failure = resolver.failure(host);
      // A dead line silences the name servers too.
      return failure === 'ENOTFOUND' || (failure !== undefined && resolver.known(host).length === 0);
    },
    async visit({ peerId, number }) {
      const peer = views.peers.get(peerId as PeerId);
      // Another host may answer at the private address of a peer behind NAT.
      const path =
        peer && !isBehindNat(peer) && enginePaths.to(peer.id)?.find((one) => one.number === number);
      if (!path || path.ip === undefined) return undefined;
      const device = uplinks.state()[endsOfPath(number).own - 1]?.device;
      const { port } = splitAddress(peer.address);
      return visit({ scheme: schemeOf(peer.endpoints), ip: path.ip, port, mark: path.mark, device });
    },
    review: enginePaths.review,
    record(events) {
      for (const { entity: peerId, type } of events) {
        const count = (switches.get(peerId + type)?.count ?? 0) + 1;
        switches.set(peerId + type, { peerId, change: type.replace('peer.', ''), count });
        if (type !== 'peer.path_failed') continue;
        const reports = pathReports().filter((one) => one.peerId === peerId);
        logger.info({ peer_id: peerId, reports }, 'a path has failed');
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
