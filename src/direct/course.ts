/**
 * The life of the direct path to one gateway. Pure. Times are ms.
 *
 *   closed --traffic, or the peer's offer--> meeting --it carries both planes--> open --quiet, or it fails--> closed
 *
 * An end sends its offer only once its rules take the peer's traffic, and keeps them until the pair has been quiet. It uses the path
 * only for a shorter time after the peer's last offer or payload. So neither sends into a path that the other has dropped.
 */
import type { WayReason } from '../vocabulary/direct-paths.ts';
import { Comparison, type Quality } from './comparison.ts';

/** A meeting that has not opened the path by then has failed. */
const MEETING_MS = 15_000;
const QUIET_MS = 180_000;
const LINGER_MS = 30_000;
/** Traffic that is older asks for no meeting. */
const DEMAND_MS = 12_000;
/** A little less than the second between two looks. */
const ECHO_MS = 900;
const LOSSY_ECHOES_MS = [0, 200, 400, 600, 800];
/** A busy pair repeats its offers. They keep the path at an end that has no traffic on it, and renew the hub's figures. */
const REFRESH_MS = 60_000;
/** A gateway's new address ends the path, and also its contact with the hub. So the first meeting after a failure repeats its offer. */
const REPEAT_MS = 6_000;
/** After a failed meeting, doubling. */
const RETRY_MS = 15_000;
const MAX_RETRY_MS = 1_800_000;
/** A silent path ends after this time, and its connections with it. That lies between its first two meetings. */
const GONE_MS = 25_000;
/** These outlast the five minutes for which a connection can resume. */
const AWAITED_MEETINGS = 4;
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
  /** The count of the peer's datagrams that did not come. */
  readonly gaps: number;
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
  #gaps = 0;
  /** The peer's last offer, or the last payload on the path. */
  #confirmedAt = NEVER;
  #isAnswered = false;
  #failures = 0;
  #retryAt = NEVER;
  #offersFrom = NEVER;

  constructor(now: number, isLinked: boolean) {
    if (isLinked) this.#retryAt = now + LINK_MS;
  }

  /** The sites have traffic on any way. */
  use(now: number): void {
    this.#usedAt = this.#activeAt = now;
  }

  /** The path has payload or an open connection, which the peer sees too. */
  carry(now: number): void {
    this.use(now);
    this.#confirmedAt = now;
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

  /** The delays of further echoes, because the tunnel's own are too few to measure a loss. A path in use that loses some gets more. */
  takeEchoes(now: number, { direct, gaps }: Sight): readonly number[] {
    if (this.phase !== 'open' || now - this.#usedAt >= DEMAND_MS || now - this.#echoedAt < ECHO_MS) return [];
    const loses = gaps !== this.#gaps || (direct?.loss ?? 0) > 0;
    [this.#echoedAt, this.#gaps] = [now, gaps];
    return loses && !this.#comparison.objection ? LOSSY_ECHOES_MS : [0];
  }

  /** Whether this end should begin a meeting now, or repeat its offer. */
  wantsToOffer(now: number, { isLinked, ban }: Sight): boolean {
    const isUsed = now - this.#usedAt < DEMAND_MS;
    const isWanted = isLinked || (ban === undefined && isUsed);
    if (this.phase === 'closed') return isWanted && now >= this.#retryAt;
    if (this.phase === 'meeting')
      return (
        isWanted && this.#failure === 'failed' && this.#failures === 0 && now - this.#offeredAt >= REPEAT_MS
      );
    const refreshMs = isUsed ? REFRESH_MS : MAX_RETRY_MS;
    return isWanted && now - this.#offeredAt >= refreshMs;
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
  answer(now: number): boolean {
    const isFirst = this.phase === 'meeting' && !this.#isAnswered;
    [this.#isAnswered, this.#confirmedAt] = [true, now];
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
    else if (works && this.phase === 'closed')
      this.#retryAt = Math.min(this.#retryAt, this.#beganAt + RETRY_MS + MEETING_MS);
    if (this.phase === 'open' && works) this.#comparison.observe(now, direct, hub);
    else if (this.phase === 'open') {
      // A link's connections have a hold-down of their own.
      if (!isLinked) this.#comparison.leave(now, 'recovering');
      [this.phase, this.#failure, this.#retryAt] = ['closed', 'failed', isLinked ? now + LINK_MS : now];
    } else if (this.phase === 'meeting' && now - this.#beganAt >= MEETING_MS)
      this.fail(now, direct ? 'no_tcp' : this.#failure === 'failed' ? 'failed' : 'not_found');

    if (this.phase === 'open' && !isLinked && now - this.#confirmedAt >= QUIET_MS)
      [this.phase, this.#failure] = ['closed', 'searching'];
    // A peer that is heard may have opened its end. Connections wait for a peer that is down, as they would at the hub.
    const isAwaited = this.#failure === 'failed' && !this.#isAnswered && this.#failures <= AWAITED_MEETINGS;
    const isGivenUp = this.phase === 'closed' && this.#failures > 0 && heardAgoMs >= GONE_MS && !isAwaited;
    if (isGivenUp || now - this.#activeAt >= QUIET_MS + LINGER_MS) this.isHeld = false;
  }
}
