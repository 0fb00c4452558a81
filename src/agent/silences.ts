/** Wires the record of silent peers to both engines. */
import { isFailing } from '../engines/contract.ts';
import { type Contact, createSilenceWatch } from '../paths/silences.ts';
import type { Core } from './core.ts';
import type { Engines } from './engines.ts';

export function wireSilences({ clock }: Core, { engine, tunnel }: Engines, record: Core['record']) {
  function contacts(): readonly Contact[] {
    const { carriers } = engine.stats();
    return tunnel.stats().peers.map(({ peerId, phase, heardAgoMs }) => {
      const ages = [heardAgoMs, carriers[peerId]?.heardAgo].flatMap((ms) => ms ?? []);
      return {
        peerId,
        heardAgoMs: ages.length === 0 ? null : Math.min(...ages),
        tunnel: phase === 'up' ? 'works' : isFailing(phase) ? 'fails' : 'unknown',
        tcpFails: isFailing(carriers[peerId]?.phase),
      };
    });
  }
  return createSilenceWatch({ clock, contacts, record });
}
