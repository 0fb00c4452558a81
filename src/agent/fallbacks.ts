/** Wires the fallbacks for closed ports: the relay makes the tunnel's links, and the log gets each lasting switch. */

import { isFailing } from '../engines/contract.ts';
import { createFallbackWatch, type FallbackUse } from '../paths/fallbacks.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';
import type { Peering } from './peering.ts';

export function wireFallbacks(
  { clock, undo }: Core,
  { gossip }: Peering,
  { engine, tunnel }: Engines,
  record: Core['record'],
): void {
  function ofLinks(): FallbackUse[] {
    const { carriers } = engine.counters();
    return engine.configured().peers.map(({ peerId }) => {
      const works =
        !isFailing(carriers[peerId]?.phase) && gossip.observed(peerId as PeerId).state === 'active';
      return {
        peerId,
        fallback: 'api_port',
        isUsed: engine.usesApiPort(peerId) || (works ? false : undefined),
      };
    });
  }
  const ofTunnels = (): FallbackUse[] =>
    tunnel.stats().peers.map(({ peerId, phase }) => ({
      peerId,
      fallback: 'tunnel_link',
      isUsed: phase === 'up' ? tunnel.isOverLink(peerId) : undefined,
    }));
  const watch = createFallbackWatch({ clock, uses: () => [...ofLinks(), ...ofTunnels()], record });
  let isStopped = false;
  const switched = (): void => void (isStopped || watch.start());
  undo.add('watch of the fallbacks', () => {
    isStopped = true;
    watch.stop();
  });
  engine.onLinks({ tunnelLink: tunnel.attachLink, switched });
  tunnel.onLinks({ dial: engine.dialTunnelLink, switched });
}
