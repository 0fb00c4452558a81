/** Detects a tunnel that does not pass. */
import type { PeerId } from '../../events/brand.ts';
import type { TunnelEngine } from '../engines/iptun/contract.ts';

export interface TunnelWatchDeps {
  readonly engine: Pick<TunnelEngine, 'stats'>;
}

export interface TunnelWatch {
  /** Call once a second. The result gives the fault of the tunnel to an exit, or null. */
  review(exits: ReadonlySet<PeerId>): (exit: PeerId, tcpIsDown: boolean) => string | null;
}

/** An idle tunnel carries a keepalive every 25 s. One missing keepalive suffices if TCP is down too. */
const SILENT_WITH_TCP_MS = 30_000;
/** Otherwise two may be lost. Counted in reviews, so that a pause of this host is not taken for silence. */
const SILENT_REVIEWS = 80;

export function createTunnelWatch({ engine }: TunnelWatchDeps): TunnelWatch {
  const watched = new Map<PeerId, { readonly signs: number; readonly quiet: number }>();
  return {
    review(exits) {
      const { port, peers } = engine.stats();
      const running = new Map(peers.map((one) => [one.peerId as PeerId, one]));
      for (const exit of watched.keys()) if (!exits.has(exit) || !running.has(exit)) watched.delete(exit);
      for (const [exit, { received }] of running) {
        const before = watched.get(exit);
        const signs = received.datagrams;
        if (exits.has(exit))
          watched.set(exit, { signs, quiet: before?.signs === signs ? before.quiet + 1 : 0 });
      }
      return (exit, tcpIsDown) => {
        const [tunnel, stats] = [watched.get(exit), running.get(exit)];
        if (tunnel === undefined || stats === undefined) return null;
        const silent = tcpIsDown && (stats.heardAgoMs ?? Number.POSITIVE_INFINITY) >= SILENT_WITH_TCP_MS;
        const host = stats.endpoint?.replace(/:\d+$/, '') ?? 'the exit';
        return silent || tunnel.quiet >= SILENT_REVIEWS
          ? `UDP port ${port} of ${host} does not answer`
          : null;
      };
    },
  };
}
