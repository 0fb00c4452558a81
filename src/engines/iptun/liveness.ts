/**
 * Decides when a peer gets an empty probe, and where to. Pure.
 *
 * The tunnel sends to the address that the peer was last heard from. That address can vanish, as a backup line's does. So a silent
 * peer is also probed at its configured address, and the tunnel moves to whichever address answers.
 *
 * A NAT that has lost its state drops all that the peer sends, and only this end can mend that. So silence is probed too.
 */

/** NATs on the way forget a flow after 30 s, ms. */
const KEEPALIVE_MS = 25_000;
/** Silence after a send until the first probe, ms. Each further probe waits that much longer, up to the second figure. */
const PATIENCE_MS = 1_000;
const MOST_PATIENCE_MS = 5_000;
/** Probes after the last packet. Peers before version 1.5 answer none, so they have to end. */
const PROBES = 3;

/** An entry probes its exits every three seconds (desired-state/tunnel-watch.ts). One second more is silence, ms. */
const SILENCE_MS = 4_000;

export type ProbeTarget = 'current' | 'configured';

export class Liveness {
  /** Monotonic, ms; undefined for never. */
  heardAt: number | undefined;
  #sentAt = Number.NEGATIVE_INFINITY;
  #probeAt = 0;
  #probesLeft = 0;
  /** Rounds of probes since the peer was heard. */
  unanswered = 0;

  /** Packets were sent to the peer. */
  sent(now: number): void {
    this.#sentAt = now;
    if (this.#probesLeft === 0) this.#probeAt = now + PATIENCE_MS;
    this.#probesLeft = PROBES;
  }

  heard(now: number): void {
    this.heardAt = now;
    this.#probesLeft = 0;
    this.unanswered = 0;
  }

  /** Makes a keepalive due: the peer should learn of a new session or endpoint. */
  greet(): void {
    this.#sentAt = Number.NEGATIVE_INFINITY;
  }

  /** The probes to send now. The current address comes last, so that it stays in use when both work. */
  due(now: number, answersProbes = false): readonly ProbeTarget[] {
    if (now - this.#sentAt >= KEEPALIVE_MS) {
      this.sent(now);
      return ['current'];
    }
    const isSilent = answersProbes && now - (this.heardAt ?? now) >= SILENCE_MS;
    if ((this.#probesLeft === 0 && !isSilent) || now < this.#probeAt) return [];
    this.#probesLeft = Math.max(0, this.#probesLeft - 1);
    this.unanswered += 1;
    this.#probeAt = now + Math.min(MOST_PATIENCE_MS, this.unanswered * PATIENCE_MS);
    return this.unanswered === 1 ? ['current'] : ['configured', 'current'];
  }
}
