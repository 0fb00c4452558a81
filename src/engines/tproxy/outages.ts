/** Tells which exits cannot take new connections. The relay finds that a path is down; a path that flaps is trusted later each time. */

import type { Clock } from '../../vocabulary/clock.ts';
import type { TproxyEngine, TproxyService } from './contract.ts';

export interface OutagesDependencies {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly engine: Pick<TproxyEngine, 'configured' | 'stats' | 'carriage'>;
  /** Why there is no session with the peer, without which no link is dialed; undefined while there is one. */
  readonly sessionFault: (peerId: string) => string | undefined;
}

export interface Outages {
  /** Call once a second. For each service that enters here, the fault of each exit; null if it can take connections. */
  review(): ReadonlyMap<string, Readonly<Record<string, string | null>>>;
  /** As of the last review the peer takes connections, although it may not be trusted yet. */
  answers(peerId: string): boolean;
  /** The peer has neither taken a link nor failed yet. */
  isUntried(peerId: string): boolean;
}

/** Milliseconds a peer has to have links again before it is trusted; doubled each time it soon fails again, up to the most. */
const CALM_LEAST = 5_000;
const CALM_MOST = 300_000;
/** So many times the calm that was asked for is what a peer has to last, or it fails "soon". */
const LASTING = 10;

interface Standing {
  /** When the path came up, unless it has been down since. */
  answersSince: number | undefined;
  isOut: boolean;
  calm: number;
  backAt: number;
}

export const exitsOf = ({ peerId, standbyPeerIds = [] }: TproxyService) => [peerId, ...standbyPeerIds];

export function createOutages({ clock, engine, sessionFault }: OutagesDependencies): Outages {
  const peers = new Map<string, Standing>();

  function judge(peerId: string, phase: string | undefined): boolean {
    const now = clock.monotonic();
    const peer = peers.get(peerId) ?? {
      answersSince: undefined,
      isOut: false,
      calm: CALM_LEAST,
      backAt: Number.NEGATIVE_INFINITY,
    };
    peers.set(peerId, peer);
    // A switch of the path or port is no outage, even soon after one.
    if (phase === 'up') peer.answersSince ??= now;
    else if (phase === 'down' || phase === undefined) peer.answersSince = undefined;
    if (!peer.isOut && phase === 'down') {
      peer.isOut = true;
      const soon = now - peer.backAt < LASTING * peer.calm;
      peer.calm = soon ? Math.min(CALM_MOST, 2 * peer.calm) : CALM_LEAST;
    } else if (peer.isOut && phase === 'up' && now - (peer.answersSince ?? now) >= peer.calm) {
      peer.isOut = false;
      peer.backAt = now;
    }
    return peer.isOut;
  }

  return {
    answers: (peerId) => peers.get(peerId)?.answersSince !== undefined,
    isUntried: (peerId) => !peers.get(peerId)?.isOut && peers.get(peerId)?.answersSince === undefined,
    review() {
      const { entries, peers: configured } = engine.configured();
      const known = new Map(configured.map((peer) => [peer.peerId, peer]));
      const { carriers } = engine.stats();
      const served = new Set(entries.flatMap(exitsOf));
      for (const peerId of peers.keys()) if (!served.has(peerId)) peers.delete(peerId);
      const reasons = new Map<string, string>();
      for (const peerId of served) {
        if (!judge(peerId, carriers[peerId]?.phase)) continue;
        const at = known.get(peerId);
        const silence = carriers[peerId]?.calledBack ? ', and the exit no longer calls back' : '';
        const reason =
          sessionFault(peerId) ?? `TCP port ${at?.port} of ${at?.host} cannot be reached${silence}`;
        reasons.set(peerId, reason);
      }
      // A service over KCP does not need the TCP links.
      const faultOf = ({ serviceId }: TproxyService, exit: string): string | null => {
        const reason = reasons.get(exit) ?? null;
        return reason === null || engine.carriage(serviceId, exit)?.transport === 'kcp' ? null : reason;
      };
      return new Map(
        entries.map((one) => [
          one.serviceId,
          Object.fromEntries(exitsOf(one).map((exit) => [exit, faultOf(one, exit)])),
        ]),
      );
    },
  };
}
