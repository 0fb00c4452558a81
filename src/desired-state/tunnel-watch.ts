/**
 * Detects a tunnel that does not pass. Silence alone misses a port that is blocked in one direction, so the entry sends probes
 * through the tunnel and counts the answers. An exit that is too old to answer is judged by its silence.
 */

import type { PeerId } from '../../events/brand.ts';
import type { Clock } from '../../events/clock.ts';
import type { TunnelEngine } from '../engines/iptun/contract.ts';

export interface TunnelWatchDeps {
  readonly clock: Pick<Clock, 'after'>;
  readonly engine: Pick<TunnelEngine, 'stats' | 'keepalive'>;
  readonly answersProbes: (exit: PeerId) => boolean;
  /** A whole review's probes were lost. The engine misses that while it still hears the exit. */
  readonly doubt?: (exit: PeerId) => void;
}

export interface TunnelWatch {
  /** Call once a second. The result gives the fault of the tunnel to an exit, or null. */
  review(exits: ReadonlySet<PeerId>): (exit: PeerId, tcpIsDown: boolean) => string | null;
}

// Times are counted in reviews, so that a pause of this host is not taken for an outage.
/** Reviews without an answer before the next probe. */
const PROBE_AFTER = 2;
/** Reviews without an answer before the tunnel counts as down. */
const UNANSWERED = 10;
/** Probes a review once one is missed. All 70 are lost by chance once in 500 million times at 50 % loss each way. */
const PROBES_IN_DOUBT = 10;
/** Reviews with an answer before a tunnel that was down is used again. */
const RECOVERY = 3;
/** An idle tunnel carries a keepalive every 25 s, and two may be lost. */
const SILENT = 80;
/** One missing keepalive suffices if TCP is down too. */
const SILENT_WITH_TCP_MS = 30_000;

interface Watched {
  /** The engine's count of answers, or of all datagrams for an exit that gives none. */
  readonly signs: number;
  /** Reviews since that count changed. */
  readonly quiet: number;
  /** Signs of life that the tunnel still needs; 0 while it is up. */
  readonly owed: number;
}

function judge(before: Watched | undefined, signs: number, probed: boolean): Watched {
  if (before?.signs !== signs)
    return { signs, quiet: 0, owed: probed ? Math.max(0, (before?.owed ?? 0) - 1) : 0 };
  const quiet = before.quiet + 1;
  return { signs, quiet, owed: quiet >= (probed ? UNANSWERED : SILENT) ? RECOVERY : before.owed };
}

function probesFor({ quiet, owed }: Watched): number {
  if (owed > 0 || quiet === PROBE_AFTER) return 1;
  return quiet > PROBE_AFTER ? PROBES_IN_DOUBT : 0;
}

export function createTunnelWatch({ clock, engine, answersProbes, doubt }: TunnelWatchDeps): TunnelWatch {
  const watched = new Map<PeerId, Watched>();
  return {
    review(exits) {
      const { port, peers } = engine.stats();
      const running = new Map(
        peers.map((one) => [one.peerId as PeerId, one] as const).filter(([id]) => exits.has(id)),
      );
      for (const exit of watched.keys()) if (!running.has(exit)) watched.delete(exit);
      for (const [exit, { answers, received }] of running) {
        const probed = answersProbes(exit);
        const tunnel = judge(watched.get(exit), probed ? answers : received.datagrams, probed);
        watched.set(exit, tunnel);
        if (probed && tunnel.quiet === PROBE_AFTER + 2) doubt?.(exit);
        const probes = probed ? probesFor(tunnel) : 0;
        for (let n = 0; n < probes; n += 1) clock.after((n * 1_000) / probes, () => engine.keepalive(exit));
      }
      return (exit, tcpIsDown) => {
        const [tunnel, stats] = [watched.get(exit), running.get(exit)];
        if (tunnel === undefined || stats === undefined) return null;
        const silent = tcpIsDown && (stats.heardAgoMs ?? Number.POSITIVE_INFINITY) >= SILENT_WITH_TCP_MS;
        const [, host = 'the exit', at = port] = /^(.+):(\d+)$/.exec(stats.endpoint ?? '') ?? [];
        return silent || tunnel.owed > 0 ? `UDP port ${at} of ${host} does not answer` : null;
      };
    },
  };
}
