/** Chooses between a direct path that works and the way through the hub. Pure. Times are ms. */
import type { WayReason } from '../vocabulary/direct-paths.ts';

export interface Quality {
  readonly rttMs: number;
  /** Of a round trip, from 0 to 1. */
  readonly loss: number;
}

/** A percent of loss costs 10 ms, as in the choice between uplinks. */
const LOSS_MS = 1_000;
/** The direct path spares the hub, so it is left only if it costs this time and this part more, throughout the third time. */
const MARGIN_MS = 15;
const MARGIN = 0.2;
const WORSE_MS = 2_000;
/** It returns once it has been within a third of that margin for so long. Each departure doubles the time, until a long stay. */
const PROOF_MS = 5_000;
const MAX_PROOF_MS = 320_000;
/** The most after a failure, which is noticed sooner than a loss. */
const MAX_RECOVERY_MS = 40_000;

const costOf = ({ rttMs, loss }: Quality): number => rttMs + loss * LOSS_MS;

export const inSeries = (one: Quality, other: Quality): Quality => ({
  rttMs: one.rttMs + other.rttMs,
  loss: 1 - (1 - one.loss) * (1 - other.loss),
});

export class Comparison {
  /** Undefined while the direct path is the choice. */
  objection: Extract<WayReason, 'lossy' | 'slower' | 'recovering'> | undefined;
  #isNew = true;
  /** Since when the figures contradict the choice. */
  #since: number | undefined;
  #proof = PROOF_MS / 2;
  #returnedAt = Number.NEGATIVE_INFINITY;

  /** @param hub undefined while the way through the hub does not work */
  observe(now: number, direct: Quality, hub: Quality | undefined): void {
    const excess = hub ? (costOf(direct) - costOf(hub)) / (MARGIN_MS + MARGIN * costOf(hub)) : 0;
    const contradicts = this.objection ? excess <= 1 / 3 : excess > 1;
    const cause = hub && (direct.loss - hub.loss) * LOSS_MS > direct.rttMs - hub.rttMs ? 'lossy' : 'slower';
    this.#since = contradicts ? (this.#since ?? now) : undefined;
    const proof = Math.min(this.#proof, this.objection === 'recovering' ? MAX_RECOVERY_MS : MAX_PROOF_MS);
    const wait = this.#isNew || hub === undefined ? 0 : this.objection ? proof : WORSE_MS;
    this.#isNew = false;
    if (this.objection && excess > 1) this.objection = cause;
    if (this.#since === undefined || now - this.#since < wait) return;
    if (this.objection === undefined) this.leave(now, cause);
    else [this.objection, this.#since, this.#returnedAt] = [undefined, undefined, now];
  }

  leave(now: number, objection: NonNullable<Comparison['objection']>): void {
    const hasLasted = now - this.#returnedAt > 2 * MAX_PROOF_MS;
    if (this.objection === undefined)
      this.#proof = hasLasted ? PROOF_MS : Math.min(2 * this.#proof, MAX_PROOF_MS);
    [this.objection, this.#since] = [objection, undefined];
  }
}
