/**
 * Judges one of a peer's several paths by numbered probes, its echoes: whether it works, its delay and its loss. Pure. Times are ms.
 *
 *   answered --an echo is overdue--> overdue --so are those after the longest gap--> stalled --the peer is silent too--> dead
 *
 * A path behind a long queue stalls, but the peer is still heard on it. Any answer ends each of these states.
 */
import { isFailing, type PathEvidence, type Phase } from '../contract.ts';
import { ECHO, type PathTotals } from './totals.ts';

/** Satellite and mobile lines have gaps of up to 300 ms. Two more echoes get their chance after one. */
const GAP_MS = 450;
/** Overdue echoes in a row that stall a path. At 10 % loss, one echo in 100,000 begins such a run. */
const STALL_ECHOES = 5;
/** The round trip until one is measured: that of a geostationary satellite. */
const FIRST_RTT_MS = 700;
/** A stalled path is dead after this silence, or after the second time although the peer is heard. */
const SILENCE_MS = 400;
const LONGEST_QUEUE_MS = 3_000;
/** The longest round trip lengthens that silence for this long. */
const PEAK_MS = 60_000;
/** A dead path is suspect for this long, and then down. */
const SUSPECT_MS = 2_000;
/** Only the peer can open a path without an address. The others wait so long for it, and it is down after the second time. */
const OPENING_MS = 2_000;
const UNOPENED_MS = 130_000;
/** A path that was dead must work so long before it is trusted. Each death within the third time doubles that. */
const PROOF_MS = 3_000;
const MOST_PROOF_MS = 24_000;
const RELAPSE_MS = 120_000;
/** Echoes whose median is the delay, and over which the loss fades. */
const DELAY_ECHOES = 15;
const LOSS_ECHOES = 200;
/** More than the threads remember. */
const MOST_WAITING = 128;
/** From this period on, an end follows the other's echoes. */
const FOLLOWS_FROM_MS = 10_000;

const NEVER = Number.NEGATIVE_INFINITY;

export type Signs = Pick<PathTotals, 'receivedDatagrams' | 'echoes' | 'echoed' | 'rttUs'>;

export class PathWatch {
  heardAt = NEVER;
  /** Undefined before the first answer. */
  delay: number | undefined;
  /** Of the round trip, 0 to 1. A run of lost echoes counts once, so that a gap weighs little. */
  loss = 0;
  overdue = 0;
  stalled = false;
  dead = false;
  /** It has answered, and is not dead. */
  works = false;
  /** It works, and has done so for long enough. */
  proven = false;
  /** It is too new for a verdict. */
  pending = true;
  phase: Phase = 'probing';

  #signs: Signs;
  #begunAt: number;
  #ticket: number;
  #waiting: { readonly ticket: number; readonly at: number }[] = [];
  #delays: number[] = [];
  #samples = 0;
  #peak = { rtt: 0, at: NEVER };
  #diedAt = NEVER;
  #failedAt: number | undefined;
  #proof = PROOF_MS;
  #provenAt = NEVER;
  #probedAt = NEVER;
  #follows = false;
  /** Since when the answers return on another path: the peer does not know this one yet. */
  #unknownSince: number | undefined;

  constructor(now: number, signs: Signs) {
    this.#begunAt = now;
    this.#signs = signs;
    this.#ticket = Math.max(ECHO, signs.echoed);
  }

  /** The next verdict depends on an answer that is still missing. */
  get awaits(): boolean {
    return !this.dead && this.#waiting.length > 0;
  }

  /** Call it ten times a second. `hasEndpoint`: the path can be probed. */
  observe(now: number, signs: Signs, hasEndpoint: boolean, numbered: boolean): void {
    const before = this.#signs;
    this.#signs = signs;
    const heard = signs.receivedDatagrams !== before.receivedDatagrams;
    if (heard) this.heardAt = now;
    if (signs.echoes !== before.echoes) {
      this.#answered(now, signs, signs.echoes - before.echoes);
      if (numbered) this.#unknownSince ??= now;
    }
    if (heard) this.#unknownSince = undefined;
    this.#judge(now);
    const age = now - this.#begunAt;
    this.works = this.delay !== undefined && !this.dead;
    this.proven = this.works && now >= this.#provenAt;
    this.pending = !this.works && !this.dead && (hasEndpoint || age < OPENING_MS);
    if (this.works) this.phase = 'up';
    else if (this.dead ? now - this.#diedAt >= SUSPECT_MS : !hasEndpoint && age >= UNOPENED_MS)
      this.phase = 'down';
    else this.phase = this.delay === undefined ? 'probing' : 'suspect';
  }

  #answered(now: number, { echoed, rttUs }: Signs, answers: number): void {
    const settled = this.#waiting.findIndex(({ ticket }) => ticket === echoed) + 1;
    if (settled === 0) return;
    this.#waiting.splice(0, settled);
    const rtt = rttUs / 1_000;
    if (this.dead) {
      this.dead = false;
      this.#provenAt = now + this.#proof;
      this.#delays = [];
    } else if (this.delay !== undefined) {
      this.#samples = Math.min(this.#samples + settled, LOSS_ECHOES);
      const weight = 1 / Math.max(this.#samples, LOSS_ECHOES / 2);
      this.loss = this.loss * (1 - weight) ** settled + (settled > answers ? weight : 0);
    }
    this.#delays = [...this.#delays.slice(1 - DELAY_ECHOES), rtt];
    this.delay = this.#delays.toSorted((a, b) => a - b)[(this.#delays.length - 1) >> 1];
    if (rtt >= this.#peak.rtt || now - this.#peak.at > PEAK_MS) this.#peak = { rtt, at: now };
  }

  #judge(now: number): void {
    const rtt = Math.max(this.delay ?? FIRST_RTT_MS, this.#delays.at(-1) ?? 0);
    this.overdue = this.#waiting.findLastIndex(({ at }) => now - at >= 1.25 * rtt + 50) + 1;
    // By the times of echoes and not by the clock, so that a pause of this host is no outage.
    const first = this.#waiting[0]?.at ?? now;
    const span = (this.#waiting[this.overdue - 1]?.at ?? first) - first;
    this.stalled = this.overdue >= STALL_ECHOES && span >= GAP_MS + rtt / 2;
    if (this.dead || !this.stalled) return;
    const queue = now - this.#peak.at > PEAK_MS ? 0 : 1.25 * this.#peak.rtt;
    const silent = now - Math.max(this.heardAt, first) >= Math.max(SILENCE_MS, queue);
    if (!silent && span < LONGEST_QUEUE_MS) return;
    this.dead = true;
    this.#proof = now - this.#provenAt < RELAPSE_MS ? Math.min(2 * this.#proof, MOST_PROOF_MS) : PROOF_MS;
    this.#diedAt = now;
    this.#failedAt = first;
  }

  evidence(now: number): PathEvidence {
    return {
      heardAgo: this.heardAt === NEVER ? null : now - this.heardAt,
      ...(isFailing(this.phase) && { failingFor: now - (this.#failedAt ?? this.#begunAt), cause: 'silent' }),
    };
  }

  /** Makes an echo due. */
  greet(): void {
    this.#probedAt = NEVER;
  }

  /**
   * The ticket of an echo, if one is due. `period`: between echoes while all is well. `saves`: the path is metered. `waits`: only the peer
   * can open it.
   *
   * A NAT forgets a quiet path, so only the end behind it may be able to begin. An end that hears the other's echo therefore sends
   * its own at once, and then waits a little longer than the other.
   */
  due(now: number, period: number, saves: boolean, waits: boolean): number | undefined {
    const since = now - this.#probedAt;
    const called =
      this.heardAt === now && since >= (this.works ? Math.max(period / 2, FOLLOWS_FROM_MS) : 200);
    let wait = this.#follows && period >= FOLLOWS_FROM_MS ? period * 1.1 : period;
    if (this.dead) wait = Math.min(wait, (now - this.#diedAt) / 4);
    else if (this.overdue > 0) wait = 0;
    else if (this.#unknownSince !== undefined && !saves)
      wait = Math.min(wait, 1_000 + (now - this.#unknownSince) / 4);
    if (!called && since < wait) return undefined;
    this.#follows = waits || (called && this.works);
    this.#probedAt = now;
    this.#ticket += 1;
    if (this.#waiting.push({ ticket: this.#ticket, at: now }) > MOST_WAITING) this.#waiting.shift();
    return this.#ticket;
  }
}
