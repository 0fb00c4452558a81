/**
 * Chooses among the paths to a peer, for this direction: one for the calls, those that may take bulk flows, and the probes that keep
 * the choice true. Pure. Times are ms. The threads place each bulk flow (native/tunnel/spread.h).
 *
 * Path 0 is the only path of hosts without uplinks, and otherwise the last resort. It leads to where the peer was last heard without
 * a number that this host knows.
 */
import type { PathEvidence, PathReport, Phase } from '../contract.ts';
import { Budget, standbyPeriod } from './budget.ts';
import { Judge } from './judge.ts';
import { type PathSize, SMALLEST_PROBE } from './path-size.ts';
import { PeerPhase, type Role } from './peer-phase.ts';
import { type Duty, Prober, type Target } from './prober.ts';
import { Scout } from './scout.ts';
import { LINK, type PathTotals, packetsOf } from './totals.ts';

/**
 * Between echoes: on the other paths while one carries packets, on a peer's only path then, on the path of the calls to an exit,
 * and at rest (NATs forget a flow after 30 s). One of several paths that carries packets gets one with each call of `update`.
 */
const PERIOD = { beside: 500, alone: 2_000, exit: 3_000, rest: 25_000 };
/**
 * The path of the calls is also probed after this silence: under traffic, and at rest, where the entry's echo is then a second late.
 * A NAT that has lost its state drops all that the peer sends, and only this end can mend that.
 */
const SILENCE_MS = { busy: 1_000, rest: 4_000 };
/** Under traffic, two round trips of silence suffice from this time on. A busy host then still moves a call within 3 s. */
const MIN_SILENCE_MS = 500;
/** A pair without any traffic for so long is idle. Its ends then take turns (prober.ts), in place of the periods above. */
const IDLE_MS = 60_000;
/** An echo costs twice as much on a link, so both times at rest are this much longer there. */
const LINK_REST_MS = 4_000;
/** The most between the echoes on that path while it is dead: to an exit, and to another peer. */
const RETRY_MS = { exit: 1_000, other: 5_000 };
/** Paths at rest are steered this often. A hub has many. A longer time between two calls of `update` is a pause of this host. */
const REST_MS = 1_000;
const MAX_STEP_MS = { awake: 250, resting: REST_MS + 250 };
/** A path counts as carrying for this long after a packet. So an end that only replies also notices a death. */
const CARRYING_MS = 250;
/** A call's cost is the delay, plus 10 ms for each percent of loss, plus the time to send a video frame of this size. */
const LOSS_MS = 1_000;
const FRAME_BYTES = 10_000;
/** Calls move if another path is better by this time and this part, throughout the third time. */
const MARGIN_MS = 15;
const MARGIN = 0.2;
const BETTER_MS = 3_000;
/** Instead of that time, if the other path costs less than half. Then the shortest stay is enough, too. */
const HURRIED_MS = 1_000;
/** Each such move doubles the time before the next, up to the second figure. After that long it starts anew. */
const STAY_MS = 5_000;
const MOST_STAY_MS = 160_000;
/** Rates matter above this traffic, which a voice call does not reach, in bytes a second. */
const SCOUTS_FROM = 24_000;

const NEVER = Number.NEGATIVE_INFINITY;

/** Which paths carry, best first. */
const RANK = { active: 0, shaky: 1, standby: 2, unproven: 3, shakyStandby: 4, spare: 5, narrow: 6, none: 7 };

export interface SteeredPath {
  readonly number: number;
  readonly standby: boolean;
  readonly sharers: number;
  readonly hasEndpoint: boolean;
  /** This host has no address of the peer for it, and only knows where the peer was heard. */
  readonly waits: boolean;
  readonly totals: PathTotals;
  readonly size: PathSize;
}

export interface SteeredPeer {
  readonly role: Role;
  /** It has had a session, which a TCP link in place of UDP needs. */
  readonly takesLinks?: boolean;
  /** It probes this standby path for both ends (src/paths/standby.ts). */
  readonly answersOnly?: (path: number) => boolean;
}

export interface Probe {
  readonly path: number;
  /** Of the datagram; 0 for one without a ticket. */
  readonly size: number;
  readonly ticket: number;
  readonly target: Target;
}

interface Way {
  path: SteeredPath;
  readonly judge: Judge;
  readonly prober: Prober;
  readonly budget: Budget;
  readonly scout: Scout;
  carriedAt: number;
  /** It is a standby that lives on its budget. */
  saves: boolean;
  savedAt: number;
  /** Such a standby gets no probes from this end. */
  answersOnly: boolean;
  alternates: boolean;
}

function wayOf(path: SteeredPath, budget = new Budget()): Way {
  const judge = new Judge(path.totals);
  const prober = new Prober(judge, path.totals);
  const scout = new Scout();
  return {
    path,
    judge,
    prober,
    budget,
    scout,
    carriedAt: NEVER,
    saves: false,
    savedAt: NEVER,
    answersOnly: false,
    alternates: false,
  };
}

const costOf = ({ judge, scout }: Way): number =>
  (judge.delay ?? 0) + judge.loss * LOSS_MS + (scout.rate === 0 ? 0 : (FRAME_BYTES * 1_000) / scout.rate);
const least = (ways: readonly Way[], by: (way: Way) => number): Way | undefined =>
  ways.reduce<Way | undefined>((best, way) => (best && by(best) <= by(way) ? best : way), undefined);

export class Steering {
  /** The number of the path for all flows that are not bulk. */
  calls = 0;
  #bulk: readonly Way[] = [];
  #ways: Way[] = [];
  #rank = RANK.none;
  #better: { readonly way: Way; readonly since: number } | undefined;
  #movedAt = NEVER;
  #stay = STAY_MS;
  #traffic = { at: NEVER, bytes: 0, heavy: false };

  #peer = new PeerPhase();
  #updatedAt: number | undefined;
  /** When the pair last had traffic; undefined if that is now. */
  #usedAt: number | undefined;
  /** No verdict is near, so `update` need not be called before this time unless a count changes. */
  restsUntil = NEVER;

  /** Of the peer as a whole. */
  get phase(): Phase {
    return this.#peer.phase;
  }

  /** It may rest for long, so even a packet needs an `update`. */
  get isIdle(): boolean {
    return this.#ways.some(({ alternates }) => alternates);
  }

  of(number: number): { carries: boolean; bytesPerSecond: number } {
    const way = this.#find(number);
    return {
      carries: number === this.calls || (way !== undefined && this.#bulk.includes(way)),
      bytesPerSecond: way?.scout.rate ?? 0,
    };
  }

  verdict(number: number, now: number): PathEvidence & Pick<PathReport, 'phase' | 'carries' | 'rttMs'> {
    const { carries } = this.of(number);
    const way = this.#find(number);
    if (way === undefined) return { phase: 'probing', carries, rttMs: null };
    const { judge, path, savedAt } = way;
    return {
      phase: way.answersOnly ? 'probing' : judge.phase,
      // A standby also gets the packets for a peer that has stopped. It has taken over only once the peer is heard on it.
      carries: carries && (!path.standby || judge.heardAt > savedAt),
      rttMs: judge.works ? (judge.delay ?? null) : null,
      ...judge.evidence(now),
    };
  }

  judgeOf(number: number): Judge | undefined {
    return this.#find(number)?.judge;
  }

  /** Makes an echo due on that path, or on all. */
  greet(number?: number): void {
    for (const { path, prober } of this.#ways) if (path.number === (number ?? path.number)) prober.greet();
  }

  /** The pair has traffic outside the tunnel. */
  noteTraffic(): void {
    this.#usedAt = undefined;
  }

  /** The peer has a new session. If no path works, it may have restarted. */
  renew(): void {
    if (this.#rank === RANK.none) for (const { judge } of this.#ways) judge.retry();
    this.greet();
  }

  /** Call it ten times a second, with path 0 last. `size`: the largest datagram. Answers the probes to send, in their order. */
  update(now: number, paths: readonly SteeredPath[], peer: SteeredPeer, size: number): Probe[] {
    const [last, rank] = [this.#updatedAt ?? now, this.#rank];
    const step = Math.min(now - last, MAX_STEP_MS[this.restsUntil > last ? 'resting' : 'awake']);
    this.#updatedAt = now;
    const answers = this.#answers();
    this.#ways = paths.map((path) => this.#observe(now, step, path, peer));
    this.#usedAt = Math.max(this.#usedAt ?? now, ...this.#ways.map(({ carriedAt }) => carriedAt));
    const calls = this.#choose(now);
    this.calls = calls.path.number;
    const spreads = this.#rank === RANK.active || this.#rank === RANK.standby;
    this.#bulk = spreads ? this.#ways.filter((way) => this.#rankOf(way) === this.#rank) : [];
    if (rank === RANK.none && this.#rank < rank) this.#retry();
    this.#peer.observe(step, peer.role, calls.judge, this.#answers() > answers);
    const probes = this.#probes(now, calls, peer, size);
    this.restsUntil = probes.length > 0 ? now : now + this.#rest(now, calls, peer);
    return probes;
  }

  #rest(now: number, calls: Way, peer: SteeredPeer): number {
    // Only its next echo and the peer's datagrams can change the only path of an idle pair.
    const sleeps = calls.alternates && this.#ways.length === 1 && calls.path.totals.link === LINK.closed;
    let rest = this.#insists(calls, peer) ? 0 : sleeps ? PERIOD.rest : REST_MS;
    for (const { judge, prober, path, carriedAt } of this.#ways) {
      if (judge.awaits || (path.size.checks && !judge.dead)) return 0;
      if (prober.dueAt > now) rest = Math.min(rest, prober.dueAt - now);
      if (now - carriedAt <= CARRYING_MS) rest = Math.min(rest, this.#ways.length > 1 ? 0 : REST_MS / 2);
    }
    return rest;
  }

  #find(number: number): Way | undefined {
    return this.#ways.find(({ path }) => path.number === number);
  }

  #answers(): number {
    return this.#ways.reduce(
      (sum, { path }) => sum + (path.size.passes === 'small' ? 0 : path.totals.echoes),
      0,
    );
  }

  /** The first path answers after an outage of all, so the others get a new chance. */
  #retry(): void {
    for (const { judge, prober } of this.#ways) {
      if (judge.answers > 0) continue;
      judge.retry();
      if (judge.dead) prober.greet();
    }
  }

  #observe(now: number, step: number, path: SteeredPath, { answersOnly }: SteeredPeer): Way {
    const known = this.#find(path.number);
    // The last resort gets no echoes while it is not needed, so an older verdict on it is void.
    const isVoid = path.number === 0 && this.#rank < RANK.spare && known?.prober.dueAt !== NEVER;
    // The verdict on a standby is void too when this end begins to probe it again.
    const isStale = known?.answersOnly && !answersOnly?.(path.number) && this.#rank <= RANK.shaky;
    const way = known === undefined || isVoid || isStale ? wayOf(path, known?.budget) : known;
    const { totals, size, standby, sharers } = path;
    const before = way.path.totals;
    if (packetsOf(totals) !== packetsOf(before)) way.carriedAt = now;
    if (totals.sentPackets !== before.sentPackets) size.sent(totals.sentWireBytes - before.sentWireBytes);
    if (standby) way.budget.charge(step, sharers, way.saves ? before : totals, totals, size.headers);
    way.path = path;
    // A path that loses only the longest packets is better than none.
    const isOnlyOne = () => !this.#ways.some((one) => one.judge.works && one.path.size.passes === 'all');
    const fits = size.passes && (size.passes === 'all' || (size.passes === 'most' && isOnlyOne()));
    const period = standby ? standbyPeriod(sharers) : PERIOD.rest;
    const opensWithin = path.hasEndpoint ? undefined : period;
    way.judge.observe(now, { totals, step, fits, opensWithin });
    if (isVoid) size.doubt();
    else if (way.judge.phase === 'down' && way.judge.dead) size.noteOutage();
    return way;
  }

  /** A standby must not win by answering first. */
  #awaitsActive(): boolean {
    return this.#ways.some(({ path, judge }) => path.number !== 0 && !path.standby && judge.pending);
  }

  #rankOf({ path, judge }: Way): number {
    if (!judge.works) return judge.answers > 0 ? RANK.narrow : RANK.none;
    if (path.number === 0) return RANK.spare;
    const sound = judge.proven && !judge.stalled && path.totals.link !== LINK.open;
    if (path.standby) {
      if (path.number !== this.calls && this.#awaitsActive()) return RANK.none;
      return sound ? RANK.standby : RANK.shakyStandby;
    }
    if (sound) return RANK.active;
    return judge.proven || path.number === this.calls ? RANK.shaky : RANK.unproven;
  }

  #choose(now: number): Way {
    const current = this.#find(this.calls);
    // One uplink's death ends several paths, and the verdict on the one in use comes first.
    const rankOf = (way: Way) => (way !== current && way.judge.overdue > 1 ? RANK.none : this.#rankOf(way));
    this.#rank = Math.min(...this.#ways.map(rankOf));
    if (this.#rank === RANK.none) return this.#guess(now, current);
    const equals = this.#ways.filter((way) => rankOf(way) === this.#rank);
    const best = least(equals, costOf) as Way;
    if (current === undefined || !equals.includes(current)) return best;
    return this.#isWorthMoving(now, current, best) ? best : current;
  }

  /** No path has an answer. The one on which the peer was last heard is the likeliest. */
  #guess(now: number, current: Way | undefined): Way {
    const open = this.#ways.filter(({ path }) => path.hasEndpoint && !(path.standby && this.#awaitsActive()));
    const last = least(open, ({ judge }) => now - judge.heardAt);
    const stays =
      current && last && open.includes(current) && current.judge.heardAt >= last.judge.heardAt - 1_000;
    return stays ? current : (last ?? current ?? (this.#ways.at(-1) as Way));
  }

  #isWorthMoving(now: number, from: Way, to: Way): boolean {
    const [cost, gain] = [costOf(from), costOf(from) - costOf(to)];
    if (gain < Math.max(MARGIN_MS, MARGIN * cost)) this.#better = undefined;
    else if (this.#better?.way !== to) this.#better = { way: to, since: now };
    const stayed = now - this.#movedAt;
    const hurries = gain > cost / 2 + MARGIN_MS;
    const [wait, stay] = hurries ? [HURRIED_MS, STAY_MS] : [BETTER_MS, this.#stay];
    if (this.#better === undefined || now - this.#better.since < wait || stayed < stay) return false;
    this.#stay = stayed > 2 * MOST_STAY_MS ? STAY_MS : Math.min(2 * this.#stay, MOST_STAY_MS);
    this.#movedAt = now;
    this.#better = undefined;
    return true;
  }

  /** The phase of an exit is about to change, in either direction. */
  #insists({ judge }: Way, { role }: SteeredPeer): boolean {
    return role === 'exit' && (this.#peer.lost ? judge.works : judge.overdue > 0);
  }

  #dutyOf(now: number, way: Way, calls: Way, peer: SteeredPeer): Duty {
    const { path, judge } = way;
    const carrying = (one: Way) => now - one.carriedAt <= CARRYING_MS;
    const busy = this.#ways.some(carrying);
    const isSpared = this.#rank <= RANK.shaky || this.#awaitsActive();
    const isUseless = !judge.works && (this.#rank < RANK.narrow || this.#peer.lost);
    way.saves = path.standby && !carrying(way) && (isSpared || isUseless);
    if (way.saves) way.savedAt = now;
    way.answersOnly = way.saves && peer.answersOnly?.(path.number) === true;
    const periodOf = (): number => {
      if (way.saves) return standbyPeriod(path.sharers);
      if (way === calls && this.#insists(calls, peer)) return 0;
      if (judge.works && !judge.proven) return PERIOD.beside;
      if (judge.works && calls.judge.works && calls.judge.overdue > 0) return 0;
      if (!busy) return PERIOD.rest;
      if (this.#ways.length <= 2) return PERIOD.alone;
      return judge.works && carrying(way) ? 0 : PERIOD.beside;
    };
    let [period, retry] = [periodOf(), Infinity];
    const isIdle = now - (this.#usedAt ?? now) >= IDLE_MS && period === PERIOD.rest;
    way.alternates = isIdle && way === calls && !way.saves && judge.proven;
    if (way === calls && !way.saves && !way.alternates) {
      const longer = path.totals.link === LINK.open ? LINK_REST_MS : 0;
      const soon = Math.max(MIN_SILENCE_MS, 2 * (judge.roundTrip ?? SILENCE_MS.busy));
      const silence = busy ? Math.min(SILENCE_MS.busy, soon) : SILENCE_MS.rest + longer;
      if (peer.role === 'exit') period = Math.min(period, PERIOD.exit + longer);
      if (now - judge.heardAt >= silence && !judge.dead) period = Math.min(period, silence);
      retry = RETRY_MS[peer.role === 'exit' ? 'exit' : 'other'];
    }
    return {
      period,
      retry: Math.min(period, retry),
      alternates: way.alternates,
      budget: way.saves ? way.budget : undefined,
      waits: path.waits,
      answersOnly: way.answersOnly,
    };
  }

  #probes(now: number, calls: Way, peer: SteeredPeer, largest: number): Probe[] {
    const probes: Probe[] = [];
    for (const way of [...this.#ways.filter((one) => one !== calls).reverse(), calls]) {
      const { path, judge, prober, budget } = way;
      if (!path.hasEndpoint || (path.number === 0 && this.#rank < RANK.spare)) continue;
      const { ticket = 0, targets = [] } =
        prober.due(now, path.totals, this.#dutyOf(now, way, calls, peer)) ?? {};
      // A NAT may let a probe in only just after the peer was heard.
      const isOpen = judge.answers > 0 && now - judge.heardAt <= REST_MS;
      const begins = isOpen && (!way.saves || budget.spares || path.size.passes === undefined);
      for (const probe of path.size.due(now, path.totals.sized, judge, begins))
        probes.push({ ...probe, path: path.number, target: 'current' });
      for (const target of targets) probes.push({ path: path.number, size: SMALLEST_PROBE, ticket, target });
      if (path.size.needsEcho(now, judge, judge.timeout))
        probes.push({ path: path.number, size: SMALLEST_PROBE, ticket: judge.echo(now), target: 'current' });
    }
    return [...probes, ...this.#trains(now, largest)];
  }

  #trains(now: number, size: number): Probe[] {
    if (now - this.#traffic.at >= 1_000) {
      const bytes = this.#ways.reduce((sum, { path }) => sum + path.totals.sentWireBytes, 0);
      const heavy = ((bytes - this.#traffic.bytes) * 1_000) / (now - this.#traffic.at) >= SCOUTS_FROM;
      this.#traffic = { at: now, bytes, heavy };
    }
    if (this.#bulk.length < 2) return [];
    return this.#bulk.flatMap(({ path: { number, totals }, judge, scout }) => {
      const facts = {
        wanted: this.#traffic.heavy,
        hasCalls: number === this.calls,
        rtt: judge.delay ?? 0,
        size,
      };
      const { cars = 0, ticket = 0 } = scout.due(now, totals, facts) ?? {};
      return Array.from({ length: cars }, () => ({ path: number, size, ticket, target: 'current' as const }));
    });
  }
}
