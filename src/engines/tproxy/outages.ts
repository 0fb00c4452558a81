/** Judges whether new connections can be carried to the peers of this host's services: by the links, which carry them. */

import type { Clock } from '../../../events/clock.ts';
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
}

/**
 * Milliseconds without a link before a peer counts as out of reach: as long as a connection waits for one (`waitTimeout`), so
 * that an agent that starts again in that time is not passed by, and loses no connection either.
 */
const PATIENCE = 5_000;
/**
 * Milliseconds after which one failure is forgotten where links are left: longer than it takes to fail again (`handshakeTimeout`
 * and `backoffMost`). Idle links alone prove nothing before: those to a host that has vanished stand until a PING finds out.
 */
const FORGOTTEN = 10_000;
/** Milliseconds a peer has to have links again before it is trusted; doubled each time it soon fails again, up to the most. */
const CALM_LEAST = 5_000;
const CALM_MOST = 300_000;
/** So many times the calm that was asked for is what a peer has to last, or it fails "soon". */
const LASTING = 10;

interface Standing {
  dialed: number;
  failed: number;
  turnedAway: number;
  /** When links could first not be had, none having come since; and the same of links that can. */
  failsSince: number | undefined;
  failedAt: number;
  answersSince: number | undefined;
  isOut: boolean;
  calm: number;
  backAt: number;
}

export const exitsOf = ({ peerId, standbyPeerIds = [] }: TproxyService) => [peerId, ...standbyPeerIds];

export function createOutages({ clock, engine, sessionFault }: OutagesDependencies): Outages {
  const peers = new Map<string, Standing>();

  function judge(
    peerId: string,
    links: { idle: number; dialed: number; failed: number; turnedAway: number },
  ): boolean {
    const now = clock.monotonic();
    let peer = peers.get(peerId);
    if (peer === undefined) {
      peer = {
        dialed: links.dialed,
        failed: links.failed,
        turnedAway: links.turnedAway,
        failsSince: undefined,
        failedAt: Number.NEGATIVE_INFINITY,
        answersSince: undefined,
        isOut: false,
        calm: CALM_LEAST,
        backAt: Number.NEGATIVE_INFINITY,
      };
      peers.set(peerId, peer);
    }
    // Where all links are in use and none is being dialed, nothing is learnt.
    const wanting = links.failed > peer.failed || sessionFault(peerId) !== undefined;
    const standing = links.idle > 0 && !wanting && now - peer.failedAt >= FORGOTTEN;
    // A full host is not down: load must never send traffic past the exit, unencrypted.
    const answers = links.dialed > peer.dialed || links.turnedAway > peer.turnedAway || standing;
    const fails = wanting && !answers;
    peer.dialed = links.dialed;
    peer.failed = links.failed;
    peer.turnedAway = links.turnedAway;
    if (answers) {
      peer.failsSince = undefined;
      peer.answersSince ??= now;
    } else if (fails) {
      peer.failsSince ??= now;
      peer.failedAt = now;
      peer.answersSince = undefined;
    }
    if (!peer.isOut && fails && now - (peer.failsSince ?? now) >= PATIENCE) {
      peer.isOut = true;
      const soon = now - peer.backAt < LASTING * peer.calm;
      peer.calm = soon ? Math.min(CALM_MOST, 2 * peer.calm) : CALM_LEAST;
    } else if (peer.isOut && peer.answersSince !== undefined && now - peer.answersSince >= peer.calm) {
      peer.isOut = false;
      peer.backAt = now;
    }
    return peer.isOut;
  }

  return {
    answers: (peerId) => peers.get(peerId)?.answersSince !== undefined,
    review() {
      const { entries, peers: known } = engine.configured();
      const { carriers } = engine.stats();
      const served = new Set(entries.flatMap(exitsOf));
      for (const peerId of peers.keys()) if (!served.has(peerId)) peers.delete(peerId);
      const reasons = new Map<string, string | null>();
      for (const peerId of served) {
        const isOut = judge(peerId, carriers[peerId] ?? { idle: 0, dialed: 0, failed: 0, turnedAway: 0 });
        const at = known.find((peer) => peer.peerId === peerId);
        const silence = carriers[peerId]?.calledBack ? ', and the exit no longer calls back' : '';
        const reason =
          sessionFault(peerId) ?? `TCP port ${at?.port} of ${at?.host} cannot be reached${silence}`;
        reasons.set(peerId, isOut ? reason : null);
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
