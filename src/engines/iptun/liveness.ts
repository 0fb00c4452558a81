/**
 * The state of the tunnel to a peer: its phase, when the peer gets an empty probe, and where to. Pure. With several paths, a sign
 * of life on any of them counts, and the probes take the path of the calls.
 *
 * The tunnel sends to the address that the peer was last heard from. That address can vanish, as a backup line's does. So a silent
 * peer is also probed at its configured address, and the tunnel moves to whichever address answers.
 *
 * A NAT that has lost its state drops all that the peer sends, and only this end can mend that. So silence is probed too.
 *
 * Silence misses a port that is blocked in one direction, so an entry also counts the answers of its exit. Only that count takes a
 * tunnel down. An exit that is too old to answer is judged by its datagrams.
 */
import type { Phase } from '../contract.ts';

/** NATs on the way forget a flow after 30 s, ms. */
const KEEPALIVE_MS = 25_000;
/** Silence after a send until the first probe, ms. Each further probe waits that much longer, up to the second figure. */
const PATIENCE_MS = 1_000;
const MOST_PATIENCE_MS = 5_000;
/** Probes after the last packet. Peers before version 1.5 answer none, so they have to end. */
const PROBES = 3;
/** An entry probes its exits every three seconds. One second more is silence, ms. */
const SILENCE_MS = 4_000;

/**
 * Reviews without an answer before the next probe, and before the tunnel is suspect or down. They are counted instead of seconds,
 * so that a pause of this host is not taken for an outage.
 */
const REVIEWS = { probe: 2, suspect: 4, down: 10 };
/** The same for an exit that gives no answers. An idle tunnel carries a keepalive every 25 s, and two may be lost. */
const SILENT_REVIEWS = 80;
/** Probes a review once one is missed. All 70 are lost by chance once in 500 million times at 50 % loss each way. */
const PROBES_IN_DOUBT = 10;
/** Reviews with an answer before a tunnel that was down is used again. */
const RECOVERY = 3;

export type ProbeTarget = 'current' | 'configured';

export class Liveness {
  /** Monotonic, ms; undefined for never. */
  heardAt: number | undefined;
  #sentAt = Number.NEGATIVE_INFINITY;
  #probeAt = 0;
  #probesLeft = 0;
  /** Rounds of probes since the peer was heard. */
  #unanswered = 0;
  #hasAnswered = false;
  /** Of an exit: its signs of life, the reviews since that count changed, and the signs that a tunnel that is down still needs. */
  #exit: { signs: number; quiet: number; owed: number; probed: boolean } | undefined;
  /** Probes that the last review has asked for. One leaves with each call of `due`. */
  #asked = 0;

  get phase(): Phase {
    const exit = this.#exit;
    if (exit?.owed) return 'down';
    if (exit?.probed && exit.quiet >= REVIEWS.suspect) return 'suspect';
    if (this.#hasAnswered && this.#unanswered >= 2) return 'suspect';
    return this.heardAt === undefined ? 'probing' : 'up';
  }

  /** Packets were sent to the peer. */
  sent(now: number): void {
    this.#sentAt = now;
    if (this.#probesLeft === 0) this.#probeAt = now + PATIENCE_MS;
    this.#probesLeft = PROBES;
  }

  heard(now: number): void {
    this.heardAt = now;
    this.#probesLeft = 0;
    this.#unanswered = 0;
  }

  /** Makes a keepalive due: the peer should learn of a new session or endpoint. */
  greet(): void {
    this.#sentAt = Number.NEGATIVE_INFINITY;
  }

  /** Call once a second for an exit. `signs` counts its answers if it is `probed`, and otherwise its datagrams. */
  review(signs: number, probed: boolean): void {
    const before = this.#exit;
    const quiet = before?.signs === signs ? before.quiet + 1 : 0;
    let owed = before?.owed ?? 0;
    if (quiet === 0) owed = probed ? Math.max(0, owed - 1) : 0;
    if (quiet >= (probed ? REVIEWS.down : SILENT_REVIEWS)) owed = RECOVERY;
    this.#exit = { signs, quiet, owed, probed };
    if (!probed) this.#asked = 0;
    else if (owed > 0 || quiet === REVIEWS.probe) this.#asked = 1;
    else this.#asked = quiet > REVIEWS.probe ? PROBES_IN_DOUBT : 0;
  }

  /** The peer is no exit of this host. */
  stopReviews(): void {
    this.#exit = undefined;
  }

  /** The probes to send now; call it ten times a second. The current address comes last, so that it stays in use when both work. */
  due(now: number, hasAnswered = false): readonly ProbeTarget[] {
    this.#hasAnswered = hasAnswered;
    const asked = this.#asked > 0;
    if (asked) this.#asked -= 1;
    if (now - this.#sentAt >= KEEPALIVE_MS) {
      this.sent(now);
      return ['current'];
    }
    const isSilent = hasAnswered && now - (this.heardAt ?? now) >= SILENCE_MS;
    if ((this.#probesLeft === 0 && !isSilent) || now < this.#probeAt) return asked ? ['current'] : [];
    this.#probesLeft = Math.max(0, this.#probesLeft - 1);
    this.#unanswered += 1;
    this.#probeAt = now + Math.min(MOST_PATIENCE_MS, this.#unanswered * PATIENCE_MS);
    return this.#unanswered === 1 ? ['current'] : ['configured', 'current'];
  }
}
