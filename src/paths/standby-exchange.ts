/** Holds the results of standby probes (standby.ts) between the watch of the paths, gossip and the tunnel. */

import type { StandbyResult } from '../engines/contract.ts';
import type { Clock } from '../vocabulary/clock.ts';
import { judgeStandbys, type StandbySight } from './standby.ts';

export type StandbyExchange = ReturnType<typeof createStandbyExchange>;

const phasesOf = (results: readonly StandbyResult[] = []): string =>
  results.map((one) => one.slice(0, 3)).join();

/** `changed`: the peer should get a heartbeat now. */
export function createStandbyExchange(clock: Pick<Clock, 'monotonic'>, changed: (peerId: string) => void) {
  const own = new Map<string, Omit<ReturnType<typeof judgeStandbys>, 'reports'>>();
  const received = new Map<string, { readonly results: readonly StandbyResult[]; readonly at: number }>();
  return {
    resultsFor: (peerId: string) => own.get(peerId)?.results ?? [],
    answersOnly: (peerId: string, number: number) => own.get(peerId)?.answersOnly.has(number) === true,
    /** Takes the results of each heartbeat. */
    receive(peerId: string, results: readonly StandbyResult[]): void {
      if (results.length === 0) received.delete(peerId);
      else received.set(peerId, { results, at: clock.monotonic() });
    },
    /** Returns the evidence on the paths to this peer. */
    judge(peerId: string, sight: Omit<StandbySight, 'received'>, peer: 'silent' | 'heard') {
      const { results = [], at = 0 } = (peer === 'heard' && received.get(peerId)) || {};
      const { reports, ...judged } = judgeStandbys({
        ...sight,
        received: { results, ageMs: clock.monotonic() - at },
      });
      const hasChanged = phasesOf(judged.results) !== phasesOf(own.get(peerId)?.results);
      own.set(peerId, judged);
      if (hasChanged) changed(peerId);
      return reports;
    },
    /** Forgets the peers that have no paths any more. */
    keep(peers: { has(peerId: string): boolean }): void {
      for (const peerId of own.keys()) if (!peers.has(peerId)) own.delete(peerId);
    },
  };
}
