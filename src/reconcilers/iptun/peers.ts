import { isDeepStrictEqual } from 'node:util';
import { sizeOf } from '../../../projections/desired/route-table.ts';
import type { TunnelConfig, TunnelPeer, TunnelPeerStats, TunnelSide } from '../../engines/iptun/contract.ts';
import { compareItems, describePaths, isSameRoutes } from '../compare-items.ts';
import type { ServiceReconcileStatus } from '../contract.ts';

/** Applied, with how the tunnel stands: `handshake 12 s ago, 10.0.0.2:51840, 120 B out, 240 B in, 0 lost`. */
export function appliedStatus(stats: TunnelPeerStats): ServiceReconcileStatus {
  const parts = [
    stats.handshakeAgeMs === null
      ? 'no handshake yet'
      : `handshake ${Math.round(stats.handshakeAgeMs / 1000)} s ago`,
    stats.endpoint ?? 'endpoint not known',
    `${stats.sent.bytes} B out`,
    `${stats.received.bytes} B in`,
    `${stats.lost} lost`,
  ];
  return { state: 'applied', reason: parts.join(', ') };
}

const isSameSide = (a: TunnelSide, b: TunnelSide): boolean =>
  a.fallback === b.fallback && isSameRoutes(a.classes, b.classes);

const withoutExit = (peer: TunnelPeer): TunnelPeer => ({
  ...peer,
  policy: { ...peer.policy, exits: { fallback: null, classes: [] } },
});

/** A policy that did not change stays the engine's own object, so the engine does not encode it again. */
export function planPeers(desired: TunnelConfig, observed: TunnelConfig) {
  const leaving = new Map(observed.peers.map((peer) => [peer.peerId, peer]));
  const known = new Set(leaving.keys());
  const peers = desired.peers.map((peer) => {
    const policy = leaving.get(peer.peerId)?.policy;
    leaving.delete(peer.peerId);
    return policy &&
      isSameSide(policy.entries, peer.policy.entries) &&
      isSameSide(policy.exits, peer.policy.exits)
      ? { ...peer, policy }
      : peer;
  });
  const differences = compareItems(
    peers,
    observed.peers,
    ({ peerId }) => ({ item: `tunnel to ${peerId}` }),
    describePeer,
    (a, b) => a.policy === b.policy && isDeepStrictEqual(a, b),
  );
  const config = { peers };
  if (leaving.size === 0 && peers.length === known.size) return { differences, config, meanwhile: config };
  // A flow that arrives before the rules of its tunnel would never be masqueraded.
  const coming = peers.map((peer) => (known.has(peer.peerId) ? peer : withoutExit(peer)));
  return {
    differences,
    config,
    meanwhile: { peers: [...coming, ...Array.from(leaving.values(), withoutExit)] },
  };
}

function describePeer({ device, endpoint, paths, policy, limits }: TunnelPeer): string {
  const routes = sizeOf(policy.entries.classes) + sizeOf(policy.exits.classes);
  const where = endpoint === undefined ? 'address not known' : `${endpoint.host} port ${endpoint.port}`;
  return [
    `${device} to ${where}`,
    ...describePaths(paths),
    `${routes} routes`,
    ...limits.map(({ serviceId, bitsPerSecond }) => `${serviceId} limited to ${bitsPerSecond} bit/s`),
  ].join(', ');
}
