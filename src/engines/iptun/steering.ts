/**
 * Chooses among the several paths to a peer, for this direction: one for the calls, those that may take bulk flows, and the probes
 * that keep the choice true. Pure. Times are ms. The threads place each bulk flow (native/tunnel/spread.h).
 *
 * Path 0 is the last resort. It leads to where the peer was last heard without a number that this host knows.
 *
 * A peer before 1.7 answers to wherever its newest datagram came from. So it gets one path at a time, the first that works, and a
 * probe on that path follows each probe on another.
 */
import type { PathEvidence, Phase } from '../contract.ts';
import { PathWatch } from './path-watch.ts';
import { Scout } from './scout.ts';
import type { PathTotals } from './totals.ts';

/**
 * Between echoes: on the other paths while one carries packets, on a peer's only path then, at rest (NATs forget a flow after
 * 30 s), and on a standby that is not needed. A path that carries packets gets one with each call of `update`.
 */
const PERIOD = { beside: 500, alone: 2_000, rest: 25_000, standby: 100_000 };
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
/** Version 1.4 answers no probe, and sends a keepalive every 25 s. */
const MUTE_MS = 30_000;

/** Which paths carry, best first. */
const RANK = { active: 0, shaky: 1, standby: 2, unproven: 3, shakyStandby: 4, spare: 5, none: 6 };

export interface SteeredPath {
  readonly number: number;
  readonly standby: boolean;
  readonly hasEndpoint: boolean;
  /** This host has no address of the peer for it, and only knows where the peer was heard. */
  readonly waits: boolean;
  readonly totals: PathTotals;
}

export interface SteeredPeer {
  /** It tells paths apart. */
  readonly numbered: boolean;
  /** It has answered a probe. */
  readonly answers: boolean;
}

export interface Probe {
  readonly path: number;
  /** Of the datagram; 0 for one without a ticket. */
  readonly size: number;
  readonly ticket: number;
  readonly toConfigured: boolean;
}

/** Header, ticket and tag. */
const ECHO_BYTES = 40;

interface Way {
  path: SteeredPath;
  watch: PathWatch;
  readonly scout: Scout;
  carriedAt: number;
}

const packetsOf = ({ totals }: SteeredPath): number => totals.sentPackets + totals.receivedLoads;
const costOf = ({ watch, scout }: Way): number =>
  (watch.delay ?? 0) + watch.loss * LOSS_MS + (scout.rate === 0 ? 0 : (FRAME_BYTES * 1_000) / scout.rate);
const least = (ways: readonly Way[], by: (way: Way) => number): Way | undefined =>
  ways.reduce<Way | undefined>((best, way) => (best && by(best) <= by(way) ? best : way), undefined);

export class Steering {
  /** The number of the path for all flows that are not bulk. */
  calls = 0;
  #bulk: readonly Way[] = [];
  #ways: Way[] = [];
  #rank = RANK.none;
  #mute = false;
  #better: { readonly way: Way; readonly since: number } | undefined;
  #movedAt = Number.NEGATIVE_INFINITY;
  #stay = STAY_MS;
  #traffic = { at: Number.NEGATIVE_INFINITY, bytes: 0, heavy: false };

  of(number: number): { phase: Phase; carries: boolean; rttMs: number | null; bytesPerSecond: number } {
    const way = this.#ways.find(({ path }) => path.number === number);
    return {
      phase: way === undefined || this.#mute ? 'probing' : way.watch.phase,
      carries: number === this.calls || (way !== undefined && this.#bulk.includes(way)),
      rttMs: way?.watch.works ? (way.watch.delay ?? null) : null,
      bytesPerSecond: way?.scout.rate ?? 0,
    };
  }

  evidence(number: number, now: number): PathEvidence {
    return (!this.#mute && this.#ways.find(({ path }) => path.number === number)?.watch.evidence(now)) || {};
  }

  /** No verdict is near, so until a count changes one `update` a second is enough. */
  rests(now: number): boolean {
    return this.#ways.every(({ watch, carriedAt }) => !watch.awaits && now - carriedAt > CARRYING_MS);
  }

  /** Makes an echo due on that path, or on all. */
  greet(number?: number): void {
    for (const { path, watch } of this.#ways) if (path.number === (number ?? path.number)) watch.greet();
  }

  /** Call it ten times a second, with path 0 last. `size`: the largest datagram. Answers the probes to send, in their order. */
  update(now: number, paths: readonly SteeredPath[], peer: SteeredPeer, size: number): Probe[] {
    this.#ways = paths.map((path) => this.#observe(now, path, peer));
    const spare = this.#ways.at(-1);
    this.#mute = !peer.numbered && !peer.answers && now - (spare?.watch.heardAt ?? 0) < MUTE_MS;
    const calls = this.#mute ? spare : this.#choose(now, peer);
    this.calls = calls?.path.number ?? 0;
    const spreads = peer.numbered && (this.#rank === RANK.active || this.#rank === RANK.standby);
    this.#bulk = spreads ? this.#ways.filter((way) => this.#rankOf(way) === this.#rank) : [];
    if (calls === undefined || this.#mute) return [];
    return [...this.#echoes(now, calls, peer), ...this.#trains(now, size)];
  }

  #observe(now: number, path: SteeredPath, { numbered }: SteeredPeer): Way {
    const way = this.#ways.find((known) => known.path.number === path.number) ?? {
      path,
      watch: new PathWatch(now, path.totals),
      scout: new Scout(),
      carriedAt: Number.NEGATIVE_INFINITY,
    };
    if (packetsOf(path) !== packetsOf(way.path)) way.carriedAt = now;
    // The last resort gets no echoes while it is not needed, so an older verdict on it is void.
    if (path.number === 0 && this.#rank < RANK.spare) way.watch = new PathWatch(now, way.path.totals);
    way.path = path;
    way.watch.observe(now, path.totals, path.hasEndpoint, numbered);
    return way;
  }

  /** A standby must not win by answering first. */
  #awaitsActive(): boolean {
    return this.#ways.some(({ path, watch }) => path.number !== 0 && !path.standby && watch.pending);
  }

  #rankOf({ path, watch }: Way): number {
    if (!watch.works) return RANK.none;
    if (path.number === 0) return RANK.spare;
    const sound = watch.proven && !watch.stalled;
    if (path.standby) {
      if (path.number !== this.calls && this.#awaitsActive()) return RANK.none;
      return sound ? RANK.standby : RANK.shakyStandby;
    }
    if (sound) return RANK.active;
    return watch.proven || path.number === this.calls ? RANK.shaky : RANK.unproven;
  }

  #choose(now: number, { numbered }: SteeredPeer): Way | undefined {
    const current = this.#ways.find(({ path }) => path.number === this.calls);
    // One uplink's death ends several paths, and the verdict on the one in use comes first.
    const rankOf = (way: Way) => (way !== current && way.watch.overdue > 1 ? RANK.none : this.#rankOf(way));
    this.#rank = Math.min(...this.#ways.map(rankOf));
    if (this.#rank === RANK.none) return this.#guess(now, current);
    const equals = this.#ways.filter((way) => rankOf(way) === this.#rank);
    const best = numbered ? least(equals, costOf) : equals[0];
    if (!numbered || best === undefined || current === undefined || !equals.includes(current)) return best;
    return this.#isWorthMoving(now, current, best) ? best : current;
  }

  /** No path has an answer. The one on which the peer was last heard is the likeliest. */
  #guess(now: number, current: Way | undefined): Way | undefined {
    const open = this.#ways.filter(({ path }) => path.hasEndpoint && !(path.standby && this.#awaitsActive()));
    const last = least(open, ({ watch }) => now - watch.heardAt);
    const stays =
      current && last && open.includes(current) && current.watch.heardAt >= last.watch.heardAt - 1_000;
    return stays ? current : (last ?? current ?? this.#ways[0]);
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

  #echoes(now: number, calls: Way, { numbered }: SteeredPeer): Probe[] {
    const carrying = (way: Way) => now - way.carriedAt <= CARRYING_MS;
    const busy = this.#ways.some(carrying);
    const periodOf = (way: Way): number => {
      if (way.path.standby && (this.#rank <= RANK.shaky || this.#awaitsActive())) return PERIOD.standby;
      if (way.watch.works && !way.watch.proven) return PERIOD.beside;
      if (way.watch.works && calls.watch.works && calls.watch.overdue > 0) return 0;
      if (!busy || (!numbered && way !== calls && this.#rank !== RANK.none)) return PERIOD.rest;
      if (this.#ways.length <= 2) return PERIOD.alone;
      return way.watch.works && carrying(way) ? 0 : PERIOD.beside;
    };
    const probes: Probe[] = [];
    for (const way of [...this.#ways.filter((one) => one !== calls).reverse(), calls]) {
      const { path, watch } = way;
      if (!path.hasEndpoint || (path.number === 0 && this.#rank < RANK.spare)) continue;
      const recalls = !numbered && way === calls && probes.length > 0 && !watch.stalled;
      const ticket = watch.due(now, recalls ? 0 : periodOf(way), path.standby, path.waits);
      if (ticket === undefined) continue;
      // The address that the peer was last heard from can vanish.
      for (const toConfigured of watch.dead ? [true, false] : [false])
        probes.push({ path: path.number, size: ECHO_BYTES, ticket, toConfigured });
    }
    return probes;
  }

  #trains(now: number, size: number): Probe[] {
    if (now - this.#traffic.at >= 1_000) {
      const bytes = this.#ways.reduce((sum, { path }) => sum + path.totals.sentWireBytes, 0);
      const heavy = ((bytes - this.#traffic.bytes) * 1_000) / (now - this.#traffic.at) >= SCOUTS_FROM;
      this.#traffic = { at: now, bytes, heavy };
    }
    if (this.#bulk.length < 2) return [];
    return this.#bulk.flatMap(({ path: { number, totals }, watch, scout }) => {
      const facts = {
        wanted: this.#traffic.heavy,
        hasCalls: number === this.calls,
        rtt: watch.delay ?? 0,
        size,
      };
      const { cars = 0, ticket = 0 } = scout.due(now, totals, facts) ?? {};
      return Array.from({ length: cars }, () => ({ path: number, size, ticket, toConfigured: false }));
    });
  }
}
