/**
 * The life of the direct path to one gateway. Pure. Times are ms.
 *
 *   closed --traffic, or the peer's offer--> meeting --it carries both planes--> open --quiet, or it fails--> closed
 *
 * An end sends its offer only once its rules take the peer's traffic, and chooses the path only after the peer's offer. Both count
 * the quiet time from the last traffic or offer, and keep their rules a little longer. So neither sends into a path that the other
 * has dropped.
 */
import type { WayReason } from '../vocabulary/direct-paths.ts';
import { Comparison, type Quality } from './comparison.ts';

/** A meeting that has not opened the path by then has failed. The slowest line that Arctic supports needs about this long. */
const MEETING_MS = 15_000;
const QUIET_MS = 180_000;
const LINGER_MS = 30_000;
/** Traffic that is older asks for no meeting. */
const DEMAND_MS = 12_000;
/** A little less than the second between two looks. */
const ECHO_MS = 900;
/** A busy pair repeats its offers. They keep the path at an end that has no traffic on it, and renew the hub's figures. */
const REFRESH_MS = 60_000;
/** After a failed meeting, doubling. */
const RETRY_MS = 15_000;
const MAX_RETRY_MS = 1_800_000;
/** A link's own addresses get this time before a meeting. */
const LINK_MS = 2_000;
/** The peer's offers that are followed: so many at once, and then one in this time. That bounds the knocks which it can cause. */
const OFFERS = 4;
const OFFER_EVERY_MS = 30_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface Sight {
  /** `sites link` keeps the path, and its connections choose between it and the hub. */
  readonly isLinked: boolean;
  /** Why the configuration allows no path. */
  readonly ban: WayReason | undefined;
  /** Undefined unless the tunnel is up. */
  readonly direct: Quality | undefined;
  /** Since the tunnel last heard the peer. */
  readonly heardAgoMs: number;
  readonly carriesTcp: boolean;
  readonly hub: Quality | undefined;
}

export class Course {
  phase: 'closed' | 'meeting' | 'open' = 'closed';
  /** The rules and the engines have the path's own connections. */
  isHeld = false;
  #failure: WayReason = 'searching';
  #comparison = new Comparison();
  #usedAt = NEVER;
  #activeAt = NEVER;
  #beganAt = NEVER;
  #offeredAt = NEVER;
  #echoedAt = NEVER;
  #isAnswered = false;
  #failures = 0;
  #retryAt = NEVER;
  #offersFrom = NEVER;

  constructor(now: number, isLinked: boolean) {
    if (isLinked) this.#retryAt = now + LINK_MS;
  }

  /** The sites have traffic on any way, or the path has an open connection. */
  use(now: number): void {
    this.#usedAt = this.#activeAt = now;
  }

  reason(now: number, { isLinked, ban }: Pick<Sight, 'isLinked' | 'ban'>): WayReason {
    if (!isLinked && ban !== undefined) return ban;
    if (!isLinked && now - this.#activeAt >= QUIET_MS) return 'quiet';
    return this.phase === 'open' ? (this.#comparison.objection ?? 'better') : this.#failure;
  }

  /** Nothing is left to remember. */
  isOver(now: number): boolean {
    return !this.isHeld && now - this.#activeAt >= QUIET_MS && now >= this.#retryAt;
  }

  /** A path with traffic gets further echoes. The tunnel's own are too few to measure its loss. */
  takeEcho(now: number): boolean {
    const isDue = this.phase === 'open' && now - this.#usedAt < DEMAND_MS && now - this.#echoedAt >= ECHO_MS;
    if (isDue) this.#echoedAt = now;
    return isDue;
  }

  /** Whether this end should begin a meeting now, or repeat its offer. */
  wantsToOffer(now: number, { isLinked, ban }: Sight): boolean {
    const isUsed = now - this.#usedAt < DEMAND_MS;
    const isWanted = isLinked || (ban === undefined && isUsed);
    if (this.phase === 'closed') return isWanted && now >= this.#retryAt;
    const refreshMs = isUsed ? REFRESH_MS : MAX_RETRY_MS;
    return isWanted && this.phase === 'open' && now - this.#offeredAt >= refreshMs;
  }

  /** This end sends an offer or an answer. */
  offer(now: number, isLinked: boolean): void {
    this.#offeredAt = now;
    if (!isLinked) [this.#activeAt, this.isHeld] = [now, true];
    if (this.phase === 'closed') [this.phase, this.#beganAt, this.#isAnswered] = ['meeting', now, false];
  }

  /** Whether to follow an offer of the peer. */
  admits(now: number): boolean {
    const from = Math.max(this.#offersFrom, now - (OFFERS - 1) * OFFER_EVERY_MS);
    if (from <= now) this.#offersFrom = from + OFFER_EVERY_MS;
    return from <= now;
  }

  /** The peer's offer has come. True if it is the first of this meeting. */
  answer(): boolean {
    const isFirst = this.phase === 'meeting' && !this.#isAnswered;
    this.#isAnswered = true;
    return isFirst;
  }

  fail(now: number, reason: WayReason): void {
    [this.phase, this.#failure] = ['closed', reason];
    this.#retryAt = now + Math.min(RETRY_MS * 2 ** this.#failures, MAX_RETRY_MS);
    this.#failures += 1;
  }

  observe(now: number, sight: Sight): void {
    const { isLinked, direct, carriesTcp, heardAgoMs, hub } = sight;
    const works = direct !== undefined && carriesTcp;
    const isAgreed = this.phase === 'meeting' && this.#isAnswered && heardAgoMs <= now - this.#beganAt;
    // Without a hub there is no meeting, and no other way.
    const isLastResort = hub === undefined && this.isHeld && this.#failure === 'failed';
    if (works && (isLinked || isAgreed || isLastResort)) [this.phase, this.#failures] = ['open', 0];
    if (this.phase === 'open' && works) this.#comparison.observe(now, direct, hub);
    else if (this.phase === 'open') {
      this.#comparison.leave(now, 'failed');
      [this.phase, this.#failure, this.#retryAt] = ['closed', 'failed', isLinked ? now + LINK_MS : now];
    } else if (this.phase === 'meeting' && now - this.#beganAt >= MEETING_MS)
      this.fail(now, direct ? 'no_tcp' : this.#failure === 'failed' ? 'failed' : 'not_found');

    const isQuiet = now - this.#activeAt >= QUIET_MS + LINGER_MS;
    if (isQuiet && !isLinked && this.phase === 'open') [this.phase, this.#failure] = ['closed', 'searching'];
    // Connections may wait for a path that has just failed.
    const isGivenUp = this.phase === 'closed' && this.#failures > (this.#failure === 'failed' ? 2 : 0);
    if (isQuiet || isGivenUp) this.isHeld = false;
  }
}
