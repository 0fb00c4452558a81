/** Tells which exits cannot take new connections. The relay finds that a path is down; a path that flaps is trusted later each time. */

import type { Clock } from '../../vocabulary/clock.ts';
import type { TproxyEngine } from './contract.ts';
import { exitsOf, indexOf } from './service-index.ts';

export interface OutagesDependencies {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly engine: Pick<TproxyEngine, 'configured' | 'counters' | 'carriage' | 'followChanges'>;
  /** Why there is no session with the peer, without which no link is dialed; undefined while there is one. */
  readonly sessionFault: (peerId: string) => string | undefined;
}

export interface Outages {
  /** Call once a second. Gives the peers about which any answer may have changed. */
  review(): ReadonlySet<string>;
  /** The fault of each exit; null if it can take connections. Undefined unless the service enters here. */
  faultsOf(serviceId: string): Readonly<Record<string, string | null>> | undefined;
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

export function createOutages({ clock, engine, sessionFault }: OutagesDependencies): Outages {
  const peers = new Map<string, Standing>();

  const changedPeers = engine.followChanges();
  /** The peers that answer again, and that time alone will make trusted. */
  const returning = new Set<string>();

  function judge(peerId: string, phase: string | undefined): void {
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
    if (peer.isOut && peer.answersSince !== undefined) returning.add(peerId);
  }

  function faultOf(serviceId: string, exit: string): string | null {
    // A service over KCP does not need the TCP links.
    if (!peers.get(exit)?.isOut || engine.carriage(serviceId, exit)?.transport === 'kcp') return null;
    const at = indexOf(engine.configured()).addresses.get(exit);
    const silence = engine.counters().carriers[exit]?.calledBack ? ', and the exit no longer calls back' : '';
    return sessionFault(exit) ?? `TCP port ${at?.port} of ${at?.host} cannot be reached${silence}`;
  }

  const isPunchedThrough = (peerId: string): boolean =>
    indexOf(engine.configured()).addresses.get(peerId)?.isPunched === true &&
    engine.counters().kcp[peerId]?.state === 'up';

  return {
    answers: (peerId) => peers.get(peerId)?.answersSince !== undefined,
    isUntried: (peerId) =>
      !peers.get(peerId)?.isOut && peers.get(peerId)?.answersSince === undefined && !isPunchedThrough(peerId),
    review() {
      const due = changedPeers().union(returning);
      returning.clear();
      const [{ entriesTo }, { carriers }] = [indexOf(engine.configured()), engine.counters()];
      for (const peerId of due)
        if (entriesTo.has(peerId)) judge(peerId, carriers[peerId]?.phase);
        else peers.delete(peerId);
      return due;
    },
    faultsOf(serviceId) {
      const service = indexOf(engine.configured()).entries.get(serviceId);
      return service && Object.fromEntries(exitsOf(service).map((exit) => [exit, faultOf(serviceId, exit)]));
    },
  };
}
