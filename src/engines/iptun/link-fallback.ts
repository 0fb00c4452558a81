/**
 * Decides when a path's datagrams take a TCP link in place of UDP, and when they return. Pure. Times are ms.
 *
 *   UDP --no echo is answered--> dialing --the relay brings a link--> link --trials over UDP are answered--> UDP
 *
 * Both ends use a link while it is open, so either end returns the path by closing it. The path's judge watches the link as it
 * watches UDP.
 */
import type { Judge } from './judge.ts';
import { SMALLEST_PROBE } from './path-size.ts';
import type { Target } from './prober.ts';
import { MIN_FULL_DATAGRAM } from './socket.ts';
import { LINK, type PathTotals, TRIAL } from './totals.ts';

/** UDP fails for so long before a link is dialed. The path has tried a fresh port by then, and is not down yet. */
const DIAL_AFTER_MS = 2_500;
/** Between requests, which the relay ignores while TCP fails or it dials. A link that never carries an answer doubles the time. */
const REDIAL_MS = 500;
const MAX_REDIAL_MS = 60_000;
/** A link is closed once its greeting or its echoes have failed for so long. A new one is faster than TCP's backoff. */
const DEAD_MS = 3_000;
/** Links of both ends that arrive within this time have crossed. */
const CROSSING_MS = 3_000;
/** Between trials. The first ones come sooner, because an outage of UDP and TCP may have ended between two echoes. */
const FIRST_TRIAL_MS = 500;
const TRIAL_MS = 15_000;
/** After an answer, so many more of full size end the link. They are asked for at this interval, during the third time. */
const PROOFS = 3;
const PROOF_EVERY_MS = 200;
const PROVING_MS = 3_000;
/** The pause of the trials after a failed proof. It also follows a relapse within the second time, and doubles with each. */
const HOLD_DOWN_MS = 30_000;
const RELAPSE_MS = 120_000;
const MAX_HOLD_DOWN_MS = 600_000;

const NEVER = Number.NEGATIVE_INFINITY;

export interface LinkSight {
  readonly judge: Pick<Judge, 'dead' | 'failing' | 'overdue'>;
  readonly totals: Pick<PathTotals, 'link' | 'trials' | 'echoes' | 'roams'>;
  /** This host has no address of the peer for the path. */
  readonly waits: boolean;
  /** A better path works, so this one needs no link. */
  readonly isSpare: boolean;
}

export interface LinkStep {
  readonly order?: 'dial' | 'close';
  /** To send over UDP. */
  readonly trials?: readonly { readonly size: number; readonly ticket: number; readonly target: Target }[];
}

export interface LinkOrigin {
  readonly isDialer: boolean;
  /** The initiator of the session has dialed it. */
  readonly isOfInitiator: boolean;
}

export class LinkFallback {
  #link: { readonly at: number; readonly origin: LinkOrigin; readonly echoes: number } | undefined;
  /** The count of echoes when a link was lost. Until it grows, UDP is presumed to fail still. */
  #lostAtEchoes: number | undefined;
  #isWanted = false;
  #dialAt = NEVER;
  #redial = REDIAL_MS;
  #trialAt = NEVER;
  #rounds = 0;
  #trials = 0;
  #proof: { readonly until: number; readonly from: number } | undefined;
  #returnedAt = NEVER;
  #holdDown = 0;

  /** Whether to use a link that the relay brings. It then replaces the path's link. */
  takes(now: number, origin: LinkOrigin, totals: LinkSight['totals']): boolean {
    const held = this.#link;
    if (held === undefined && origin.isDialer && !this.#isWanted) return false;
    if (held?.origin.isOfInitiator && !origin.isOfInitiator && now - held.at < CROSSING_MS) return false;
    this.#link = { at: now, origin, echoes: totals.echoes };
    const isRelapse = now - this.#returnedAt < RELAPSE_MS;
    this.#holdDown = isRelapse ? Math.min(Math.max(2 * this.#holdDown, HOLD_DOWN_MS), MAX_HOLD_DOWN_MS) : 0;
    this.#returnedAt = NEVER;
    this.#trialAt = now + this.#holdDown;
    this.#trials = totals.trials;
    this.#rounds = 0;
    this.#proof = undefined;
    return true;
  }

  step(now: number, sight: LinkSight): LinkStep {
    const { judge, totals, waits, isSpare } = sight;
    const link = this.#link;
    if (link === undefined) {
      if (totals.echoes !== this.#lostAtEchoes) this.#lostAtEchoes = undefined;
      const fails = this.#lostAtEchoes !== undefined || (judge.dead && judge.failing >= DIAL_AFTER_MS);
      this.#isWanted = fails && judge.overdue > 0 && !waits && !isSpare;
      if (!this.#isWanted || now < this.#dialAt) return {};
      this.#dialAt = now + this.#redial;
      return { order: 'dial' };
    }
    const fails =
      now - link.at >= DEAD_MS && (totals.link === LINK.greeting || (judge.dead && judge.failing >= DEAD_MS));
    const isLost = fails || totals.link === LINK.closed;
    const hasReturned = this.#proof !== undefined && totals.trials - this.#proof.from >= PROOFS;
    if (!isLost && !isSpare && !hasReturned) return { trials: this.#trialsDue(now, sight) };
    this.#redial = totals.echoes > link.echoes ? REDIAL_MS : Math.min(2 * this.#redial, MAX_REDIAL_MS);
    this.#lostAtEchoes = totals.echoes;
    if (!isLost && now - link.at >= TRIAL_MS) this.#returnedAt = now;
    this.#link = undefined;
    this.#isWanted = false;
    return { order: 'close' };
  }

  #trialsDue(now: number, { totals, waits }: LinkSight): NonNullable<LinkStep['trials']> {
    if (this.#proof === undefined && totals.trials !== this.#trials) {
      this.#proof = { until: now + PROVING_MS, from: totals.trials };
      this.#trialAt = now;
    } else if (this.#proof !== undefined && now >= this.#proof.until) {
      this.#proof = undefined;
      this.#trialAt = now + HOLD_DOWN_MS;
    }
    this.#trials = totals.trials;
    if (now < this.#trialAt) return [];
    if (this.#proof !== undefined) {
      this.#trialAt = now + PROOF_EVERY_MS;
      return [{ size: MIN_FULL_DATAGRAM, ticket: TRIAL, target: 'udp' }];
    }
    this.#trialAt = now + Math.min(FIRST_TRIAL_MS * 2 ** this.#rounds, TRIAL_MS);
    this.#rounds += 1;
    // As on a dead path: the address that was last heard may be gone, and a NAT may keep a stale translation.
    const targets: Target[] = ['udp'];
    if (!waits && totals.roams > 0) targets.unshift('configured');
    if (!waits && this.#rounds % 4 === 0) targets.unshift('fresh');
    return targets.map((target) => ({ size: SMALLEST_PROBE, ticket: TRIAL, target }));
  }
}
