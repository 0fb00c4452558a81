import { isDeepStrictEqual } from 'node:util';
import { sizeOf } from '../../../projections/desired/route-table.ts';
import type { TunnelConfig, TunnelPeer, TunnelPeerStats, TunnelSide } from '../../engines/iptun/contract.ts';
import { compareItems, describePaths, isSameRoutes } from '../compare-items.ts';
import type { ServiceReconcileStatus } from '../contract.ts';
import { describeTreatment } from '../treatment.ts';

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

const NONE: TunnelSide = { fallback: null, classes: [] };
const hasEntries = ({ policy }: TunnelPeer): boolean => !isSameSide(policy.entries, NONE);

/** The peer keeps its device, and the engine admits none of its packets. */
export const closed = (peer: TunnelPeer): TunnelPeer => ({ ...peer, policy: { entries: NONE, exits: NONE } });

/**
 * A packet must not arrive before the rules for it. A question would never be masqueraded, and the engine takes any packet from
 * a routed network for an answer (border.ts).
 */
function untilRules(peer: TunnelPeer, before: TunnelPeer | undefined): TunnelPeer {
  if (before === undefined) return closed(peer);
  return hasEntries(before) || !hasEntries(peer)
    ? peer
    : { ...peer, policy: { ...peer.policy, entries: NONE } };
}

/** A policy that did not change stays the engine's own object, so the engine does not encode it again. */
export function planPeers(desired: TunnelConfig, observed: TunnelConfig) {
  const leaving = new Map(observed.peers.map((peer) => [peer.peerId, peer]));
  const known = new Map(leaving);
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
  const early = peers.map((peer) => untilRules(peer, known.get(peer.peerId)));
  const isSame = leaving.size === 0 && early.every((peer, at) => peer === peers[at]);
  const meanwhile = isSame ? config : { peers: [...early, ...Array.from(leaving.values(), closed)] };
  return { differences, config, meanwhile };
}

function describePeer({ device, endpoint, paths, policy, limits, treatments = [] }: TunnelPeer): string {
  const routes = sizeOf(policy.entries.classes) + sizeOf(policy.exits.classes);
  const where = endpoint === undefined ? 'address not known' : `${endpoint.host} port ${endpoint.port}`;
  return [
    `${device} to ${where}`,
    ...describePaths(paths),
    `${routes} routes`,
    ...limits.map(({ serviceId, bitsPerSecond }) => `${serviceId} limited to ${bitsPerSecond} bit/s`),
    ...treatments.map((one) => `${one.serviceId} with ${describeTreatment(one)}`),
  ].join(', ');
}
