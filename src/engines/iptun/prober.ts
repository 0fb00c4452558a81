/**
 * Decides when a path gets its next echo, and from which port to which address. Pure. Times are ms.
 *
 * The tunnel sends to the address that the peer was last heard from. That address can vanish, as a backup line's does. A NAT can
 * also keep a translation that no longer works, for as long as datagrams use it. So a dead path is probed at its configured address
 * too, and now and then from a fresh port. The threads move the path to the ends that are answered (native/tunnel/path.h).
 *
 * A NAT forgets a quiet path, so only the end behind it may be able to begin. An end that hears the other's echo therefore sends
 * its own at once, and then waits a little longer than the other. The two ends of an idle pair take turns instead.
 */
import type { Budget } from './budget.ts';
import type { Judge } from './judge.ts';
import type { PathTotals } from './totals.ts';

/** In the order of `Target` in native/tunnel/loop.h. */
export const TARGETS = ['current', 'configured', 'fresh', 'udp'] as const;
export type Target = (typeof TARGETS)[number];

/** A NAT may have forgotten a path after this silence. */
const FORGOTTEN_MS = 25_000;
/** From this period on, an end follows the other's echoes. It then waits a tenth longer, but at most this much. */
const FOLLOWS_FROM_MS = 10_000;
/** The least time between echoes that answer a sign of life, and between those of a standby. */
const SPACING_MS = 200;
/** About so many echoes leave within one timeout at most, which is enough for the judge. They leave at steps of the second time. */
const ECHOES_IN_FLIGHT = 10;
const STEP_MS = 100;
/** A dead path tries its first fresh port after this time, and the next ones at up to the second interval. */
const FRESH_MS = 2_000;
const MAX_FRESH_MS = 30_000;
/** A path on a fresh port tries the tunnel's port at once, and then so seldom that any NAT has forgotten the last try. */
const RETURN_MS = 600_000;
/** The paths of a standby with a longer period than this take turns, so that one of them soon finds its death. */
const TURNS_FROM_MS = 100_000;
/**
 * An idle pair's next echo leaves after this silence, from the end that did not send the last. The other end steps in a second later.
 * Gossip takes these packets as signs of life, and misses them after 14 s (gossip/parameters.ts).
 */
const ALTERNATE_MS = { next: 10_000, last: 11_000, spread: 500 };

const NEVER = Number.NEGATIVE_INFINITY;

/** From 0 to 1. The last digits of a round trip are noise, and the golden ratio spreads them. */
const noiseOf = ({ rttUs }: PathTotals): number => (rttUs * 0.618_033_988_75) % 1;

export interface Duty {
  /** Between echoes while all is well, and the most between those of a dead path. */
  readonly period: number;
  readonly retry: number;
  /** It is the path of an idle pair's calls, and it works. */
  readonly alternates: boolean;
  /** Only for a standby that is not needed. */
  readonly budget: Budget | undefined;
  /** This host has no address of the peer for the path, and only knows where the peer was heard. */
  readonly waits: boolean;
  /** The peer probes for both ends. This end only makes sure that its own judge has had an answer, to be ready for a failover. */
  readonly answersOnly: boolean;
}

export class Prober {
  /** No echo is due before this time, unless a count changes. */
  dueAt = NEVER;
  readonly #judge: Judge;
  #probedAt = NEVER;
  #heardAt = NEVER;
  #echoes: number;
  #greets = false;
  /** The peer has been heard since the last echo; `woken`: after a long silence. */
  #heard: false | 'again' | 'woken' = false;
  /** How often it has been heard since then, apart from the answer. */
  #hearings = 0;
  #follows = false;
  /** Since when the answers return on another path: the peer does not know this one yet. */
  #unknownSince: number | undefined;
  #freshAt = NEVER;
  #returnAt = NEVER;
  /** Undefined until it is drawn. */
  #turnAt: number | undefined;

  constructor(judge: Judge, totals: PathTotals) {
    this.#judge = judge;
    this.#echoes = totals.echoes;
  }

  /** Makes an echo due: the peer should learn of a new session or endpoint. */
  greet(): void {
    this.#greets = true;
    this.#turnAt = undefined;
  }

  /** The echo to send now, or a probe without a ticket that only makes both ends begin their period. */
  due(now: number, totals: PathTotals, duty: Duty): { ticket: number; targets: Target[] } | undefined {
    const judge = this.#judge;
    this.#listen(now, totals);
    const { period, budget, answersOnly } = duty;
    const since = now - this.#probedAt;
    const affords = budget?.lends !== false;
    const called =
      this.#heard !== false &&
      now - judge.heardAt < FORGOTTEN_MS &&
      (judge.answers === 0
        ? affords && since >= SPACING_MS
        : !answersOnly &&
          !duty.alternates &&
          period >= FOLLOWS_FROM_MS &&
          judge.heardAt === now &&
          since >= (this.#heard === 'woken' && affords ? FOLLOWS_FROM_MS : 0.9 * period));
    const returns = totals.onFreshPort > 0 && judge.works && now >= this.#returnAt;
    const isAsked = called || (affords && !answersOnly && (this.#greets || returns));
    const least = Math.floor(judge.timeout / ECHOES_IN_FLIGHT / STEP_MS) * STEP_MS;
    const spacing = isAsked ? 0 : Math.max(budget ? SPACING_MS : 0, least);
    this.dueAt = Math.max(isAsked ? now : this.#nextAt(now, totals, duty), this.#probedAt + spacing);
    if (now < this.dueAt)
      return this.#takesTurn(now, totals, duty) ? { ticket: 0, targets: ['current'] } : undefined;
    this.#follows = duty.waits || (called && judge.works);
    this.#probedAt = now;
    this.#greets = this.#heard = false;
    this.#hearings = 0;
    if (returns) this.#returnAt = now + RETURN_MS;
    return { ticket: judge.echo(now), targets: returns ? ['configured'] : this.#targets(now, totals, duty) };
  }

  #listen(now: number, { echoes, onFreshPort }: PathTotals): void {
    const { heardAt, answers } = this.#judge;
    const isAnswered = echoes !== this.#echoes;
    if (isAnswered) this.#unknownSince ??= now;
    if (heardAt !== this.#heardAt) {
      this.#unknownSince = undefined;
      const wakes = heardAt - this.#heardAt >= FOLLOWS_FROM_MS;
      // The answer to this end's own echo calls for nothing.
      this.#heard = isAnswered && answers > 0 ? false : wakes ? 'woken' : 'again';
      if (this.#heard !== false) this.#hearings += 1;
    }
    [this.#echoes, this.#heardAt] = [echoes, heardAt];
    if (onFreshPort === 0) this.#returnAt = NEVER;
  }

  #nextAt(now: number, totals: PathTotals, { period, retry, budget, answersOnly, alternates }: Duty): number {
    const judge = this.#judge;
    if (judge.overdue > 0 && judge.awaits && !(judge.dead && budget?.lends === false)) return now;
    if (answersOnly) return Number.POSITIVE_INFINITY;
    if (judge.dead) {
      if (budget?.spares !== false) return this.#probedAt + Math.min(retry, judge.failing / 4);
      return this.#probedAt + Math.min(Math.max(period, judge.failing / 2), 2 * period);
    }
    if (this.#unknownSince !== undefined && budget?.lends !== false)
      return this.#probedAt + Math.min(period, 1_000 + (now - this.#unknownSince) / 4);
    if (alternates) {
      const { next, last, spread } = ALTERNATE_MS;
      // A peer that does not wait for its turn misses this end's answers.
      if (this.#hearings > 1) return this.#probedAt + next;
      // The noise separates two ends whose echoes cross.
      const silence = this.#heard === false ? last + spread * noiseOf(totals) : next;
      return Math.max(this.#probedAt, this.#heardAt) + silence;
    }
    if (!this.#follows || period < FOLLOWS_FROM_MS) return this.#probedAt + period;
    return Math.max(this.#probedAt, this.#heardAt) + period + Math.min(period / 10, FOLLOWS_FROM_MS);
  }

  /** All paths begin together. Once, at a random point of the period, each of them begins again. */
  #takesTurn(now: number, totals: PathTotals, { period, budget, waits, answersOnly }: Duty): boolean {
    if (period <= TURNS_FROM_MS || waits || answersOnly || !this.#judge.works || !budget?.lends) return false;
    this.#turnAt ??= now + period * noiseOf(totals);
    if (now < this.#turnAt) return false;
    this.#turnAt = Number.POSITIVE_INFINITY;
    return true;
  }

  /** The current ends come last, so that they stay in use when several work. */
  #targets(now: number, { roams }: PathTotals, { waits }: Duty): Target[] {
    const { dead, failing } = this.#judge;
    if (!dead || waits) return ['current'];
    const known: Target[] = roams > 0 ? ['configured', 'current'] : ['current'];
    const interval = Math.min(Math.max(FRESH_MS, failing / 4), MAX_FRESH_MS);
    if (failing < FRESH_MS || now - this.#freshAt < interval) return known;
    this.#freshAt = now;
    return ['fresh', ...known];
  }
}
