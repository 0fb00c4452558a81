/** Wires the record of silent peers to both engines. */
import { hasOnlyDirectPath } from '../../projections/sites/direct.ts';
import { isFailing } from '../engines/contract.ts';
import { type Contact, createSilenceWatch } from '../paths/silences.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';

export function wireSilences(
  { clock, views, identity }: Core,
  { gossip }: Peering,
  { engine, tunnel }: Engines,
  record: Core['record'],
) {
  function contactOf(peerId: string): Contact | undefined {
    const [stats, links] = [tunnel.statsOf(peerId), engine.counters().carriers[peerId]];
    // The hub carries the traffic of a direct path that is silent.
    if (stats === undefined || hasOnlyDirectPath(views, identity.peerId, peerId as PeerId)) return undefined;
    const ages = [stats.heardAgoMs, links?.heardAgo].flatMap((ms) => ms ?? []);
    return {
      peerId,
      heardAgoMs: ages.length === 0 ? null : Math.min(...ages),
      tunnel: stats.phase === 'up' ? 'works' : isFailing(stats.phase) ? 'fails' : 'unknown',
      tcpFails: isFailing(links?.phase),
    };
  }
  function isLost(peerId: string): boolean {
    const { state, unrelated } = gossip.observed(peerId as PeerId);
    return state === 'unreachable' && !unrelated;
  }
  const [inRelay, inTunnel] = [engine.followChanges(), tunnel.followChanges()];
  return createSilenceWatch({
    clock,
    changedPeers: () => inRelay().union(inTunnel()),
    contactOf,
    isLost,
    record,
  });
}
