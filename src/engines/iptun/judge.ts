/**
 * The one judge of the tunnel. It judges a path by numbered probes, its echoes: whether it works, its delay and its loss. A peer
 * without uplinks has one path. Pure. Times are ms.
 *
 *   answered --an echo is overdue--> overdue --so are those after the longest gap--> stalled --the peer is silent too--> dead
 *
 * A path behind a long queue stalls, but the peer is still heard on it. Any answer ends each of these states. Only an answer does, so
 * a path that works in one direction is dead.
 */
import { constants } from 'node:os';
import { isFailing, type PathCause, type PathEvidence, type Phase } from '../contract.ts';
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
/** A dead path is down once its echoes have failed for so long. At 50 % loss each way, one doubt in 20,000 loses all 35. */
const DOWN_MS = 3_500;
/** The other paths wait so long for one that is tried again, or that only the peer can open. That one is down when the peer's echo is late by the second time. */
const OPENING_MS = 2_000;
const UNOPENED_MS = 30_000;
/** A path that was dead must work so long before it is trusted. Each death within the third time doubles that. */
const PROOF_MS = 3_000;
const MAX_PROOF_MS = 24_000;
const RELAPSE_MS = 120_000;
/** Echoes whose median is the delay, and over which the loss fades. */
const DELAY_ECHOES = 15;
const LOSS_ECHOES = 200;
/** Echoes in `recentLoss`. */
const RECENT_ECHOES = 24;
/** More than the threads remember. */
const MAX_WAITING = 128;

const NEVER = Number.NEGATIVE_INFINITY;
const { EAGAIN, ENOBUFS, EPERM } = constants.errno;
/** By the errno of a send. Any other error comes from the routing. */
const CAUSES: Readonly<Record<number, PathCause>> = {
  0: 'silent',
  [EAGAIN]: 'stalled',
  [ENOBUFS]: 'stalled',
  [EPERM]: 'filtered',
};

export interface Sight {
  readonly totals: PathTotals;
  /** The time since the last look, less any pause of this host. */
  readonly step: number;
  /** Whether full datagrams pass; undefined until a probe has shown it. */
  readonly fits: boolean | undefined;
  /** Only without an endpoint: the time between the peer's echoes. */
  readonly opensWithin: number | undefined;
}

export class Judge {
  heardAt = NEVER;
  /** When the last echo left, and when the last answered one did. */
  askedAt = NEVER;
  confirmedAt = NEVER;
  /** Undefined before the first answer. */
  delay: number | undefined;
  /** Of the round trip, 0 to 1. A run of lost echoes counts once, so that a gap weighs little. */
  loss = 0;
  overdue = 0;
  /** Since an echo became overdue, without the pauses of this host. */
  failing = 0;
  /** Answered echoes since the last death. */
  answers = 0;
  stalled = false;
  dead = false;
  /** It answers, and is not known to lose full datagrams. */
  works = false;
  /** It works at full size, and has done so for long enough. */
  proven = false;
  /** It is too new for a verdict. */
  pending = true;
  phase: Phase = 'probing';

  #totals: PathTotals;
  #age = 0;
  #ticket: number;
  #waiting: { readonly ticket: number; readonly at: number }[] = [];
  #delays: number[] = [];
  #samples = 0;
  /** For each recent echo, whether it was lost. */
  #outcomes: boolean[] = [];
  #peak = { rtt: 0, at: NEVER };
  #proof = PROOF_MS;
  #provenAt = NEVER;
  #failedAt: number | undefined;
  /** Its death is older than the peer's return. */
  #excused = false;

  constructor(totals: PathTotals) {
    this.#totals = totals;
    this.#ticket = Math.max(ECHO, totals.echoed);
  }

  /** The next verdict depends on an answer that is still missing. */
  get awaits(): boolean {
    return this.#waiting.length > 0 && !(this.dead && this.failing >= DOWN_MS);
  }

  /** The delay, or that of the last echo if it has met a longer queue. */
  get roundTrip(): number | undefined {
    return this.delay === undefined ? undefined : Math.max(this.delay, this.#delays.at(-1) ?? 0);
  }

  /** Follows a change sooner than `loss`, which needs ten echoes a second. One lost echo says nothing, and an outage is no loss. */
  get recentLoss(): number {
    return Math.max(0, this.#outcomes.filter(Boolean).length - 1) / Math.max(1, this.#outcomes.length);
  }

  /** An echo is overdue after this time. */
  get timeout(): number {
    return 1.25 * (this.roundTrip ?? FIRST_RTT_MS) + 50;
  }

  /** The ticket of an echo that leaves now. */
  echo(now: number): number {
    this.#ticket += 1;
    this.askedAt = now;
    if (this.#waiting.push({ ticket: this.#ticket, at: now }) > MAX_WAITING) this.#waiting.shift();
    return this.#ticket;
  }

  /** The peer is back, so a failure counts only once it has been seen again. */
  retry(): void {
    this.#excused = this.dead;
    this.#age = 0;
    this.failing = 0;
  }

  observe(now: number, { totals, step, fits, opensWithin }: Sight): void {
    const before = this.#totals;
    this.#totals = totals;
    this.#age += step;
    if (totals.receivedDatagrams !== before.receivedDatagrams) this.heardAt = now;
    if (this.overdue > 0) this.failing += step;
    if (totals.echoes !== before.echoes) this.#answered(now, totals, totals.echoes - before.echoes);
    this.#judge(now);
    this.works = this.answers > 0 && fits !== false;
    this.proven = this.works && fits === true && now >= this.#provenAt;
    const isNew = this.dead
      ? this.#excused && this.#age < OPENING_MS
      : opensWithin === undefined || this.#age < OPENING_MS;
    this.pending = this.answers > 0 ? fits === undefined : isNew;
    if (this.answers > 0) this.phase = fits === undefined ? 'probing' : fits ? 'up' : 'down';
    else if (this.dead ? this.failing >= DOWN_MS : this.#age >= (opensWithin ?? Infinity) + UNOPENED_MS)
      this.phase = 'down';
    else this.phase = this.delay === undefined || this.#excused ? 'probing' : 'suspect';
    const since = this.#waiting[0]?.at ?? (opensWithin === undefined ? now : now - this.#age);
    this.#failedAt = isFailing(this.phase) ? (this.#failedAt ?? since) : undefined;
  }

  evidence(now: number): PathEvidence {
    const cause = this.answers > 0 ? 'size' : (CAUSES[this.#totals.sendError] ?? 'no_route');
    const triedAt = this.#waiting[this.overdue - 1]?.at;
    return {
      heardAgo: this.heardAt === NEVER ? null : now - this.heardAt,
      ...(this.#failedAt !== undefined && { failingFor: now - this.#failedAt, cause }),
      ...(this.dead && triedAt !== undefined && { triedAgo: now - triedAt }),
    };
  }

  #answered(now: number, { echoed, rttUs }: PathTotals, answers: number): void {
    const settled = this.#waiting.findIndex(({ ticket }) => ticket === echoed) + 1;
    if (settled === 0) return;
    this.confirmedAt = this.#waiting.splice(0, settled).at(-1)?.at ?? now;
    this.answers += answers;
    this.failing = 0;
    const rtt = rttUs / 1_000;
    if (this.dead) {
      this.dead = this.#excused = false;
      this.#provenAt = now + this.#proof;
      this.#delays = [];
    } else if (this.delay !== undefined) {
      const latest = Array.from({ length: settled }, (_, at) => at < settled - answers);
      this.#outcomes = [...this.#outcomes, ...latest].slice(-RECENT_ECHOES);
      this.#samples = Math.min(this.#samples + settled, LOSS_ECHOES);
      const weight = 1 / Math.max(this.#samples, LOSS_ECHOES / 2);
      this.loss = this.loss * (1 - weight) ** settled + (settled > answers ? weight : 0);
    }
    this.#delays = [...this.#delays.slice(1 - DELAY_ECHOES), rtt];
    this.delay = this.#delays.toSorted((a, b) => a - b)[(this.#delays.length - 1) >> 1];
    if (rtt >= this.#peak.rtt || now - this.#peak.at > PEAK_MS) this.#peak = { rtt, at: now };
  }

  #judge(now: number): void {
    const { timeout } = this;
    this.overdue = this.#waiting.findLastIndex(({ at }) => now - at >= timeout) + 1;
    // By the times of echoes and not by the clock, so that a pause of this host is no outage.
    const first = this.#waiting[0]?.at ?? now;
    const span = (this.#waiting[this.overdue - 1]?.at ?? first) - first;
    this.stalled = this.overdue >= STALL_ECHOES && span >= GAP_MS + (timeout - 50) / 2.5;
    if (!this.stalled) return;
    const queue = now - this.#peak.at > PEAK_MS ? 0 : 1.25 * this.#peak.rtt;
    const silent = now - Math.max(this.heardAt, first) >= Math.max(SILENCE_MS, queue);
    if (silent || span >= LONGEST_QUEUE_MS) this.#die(now);
  }

  #die(now: number): void {
    if (this.dead) return;
    this.dead = true;
    this.answers = 0;
    this.#proof = now - this.#provenAt < RELAPSE_MS ? Math.min(2 * this.#proof, MAX_PROOF_MS) : PROOF_MS;
  }
}
