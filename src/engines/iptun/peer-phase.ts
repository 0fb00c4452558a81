/** The phase of the tunnel to a peer, which drives failover and bypass. It follows from the judges of its paths. Pure. Times are ms. */
import type { Phase } from '../contract.ts';
import type { Judge } from './judge.ts';

/** Without an answer on any path. All 70 echoes are lost by chance once in 500 million times at 50 % loss each way. */
const LOST_MS = 7_000;
/** The same before the first answer, which also waits for a session. */
const START_MS = 10_000;
/** Answers that end an outage. They are asked for a tenth of a second apart, so a line that passes a stray probe ends none. */
const RECOVERY = 3;

/** Only the tunnel to an exit of this host can be down. */
export type Role = 'exit' | 'other';

export class PeerPhase {
  phase: Phase = 'probing';
  /** No path has worked for long, whatever the peer's role. */
  lost = false;
  #failing = 0;
  #limit = START_MS;

  /** `calls`: the judge of the path in use, which is the best one. `isWell`: a path has just given a sign that counts. */
  observe(step: number, role: Role, calls: Judge, isWell: boolean): void {
    if (isWell) [this.#failing, this.#limit] = [0, LOST_MS];
    else if (calls.overdue > 0 || !calls.works) this.#failing += step;
    if (this.#failing >= this.#limit) this.lost = true;
    else if (calls.works && calls.answers >= RECOVERY) this.lost = false;
    if (this.lost && role === 'exit') this.phase = 'down';
    else if (calls.works) this.phase = 'up';
    else this.phase = calls.pending ? 'probing' : 'suspect';
  }
}
