/**
 * Finds a throttle on UDP. To KCP it looks like a slow line, so only a trial of the other transport can show it. Pure.
 *
 *   KCP ── load ──► trial of TCP ── twice the rate ──► throttled: TCP ── load ──► trial of KCP ── most of the rate ──► KCP
 *
 * A trial that fails returns to the state before it. Every trial makes the wait for the next one longer.
 */
import type { Phase } from '../contract.ts';
import type { Line, LineDirection } from '../line/contract.ts';

type Way = keyof Line;

export interface Traffic {
  /** Bytes that the peer's `auto` services have carried so far. */
  readonly carried: Readonly<Record<Way, number>>;
  readonly tcp: Phase;
}

export interface Throttle {
  readonly way: Way;
  readonly kcpBits: number;
  readonly tcpBits: number;
  /** Signs that it is no change of the line's rate: KCP lost packets without a queue, or was slow again after TCP. */
  readonly confirmations: number;
  /** When a trial last showed it. */
  readonly at: number;
}

/** The load in one direction since its last trial. */
interface Load {
  readonly ms: number;
  /** The rates of the last looks, newest first, and the best of all. */
  readonly recent: readonly number[];
  readonly best: number;
  /** Looks in a row at which the line dropped packets without a queue. */
  readonly policed: number;
  /** Looks in a row at which other datagrams left the transfers next to nothing. */
  readonly starved: number;
  readonly trials: number;
}

/** One direction since the last look. */
interface Look {
  readonly ms: number;
  readonly bits: number;
  readonly line: LineDirection | undefined;
}

interface Trial {
  readonly way: Way;
  readonly since: number;
  /** The rate of the transport before it. */
  readonly bits: number;
  readonly policed: boolean;
  /** The last look had the rate that wins. */
  readonly ahead: boolean;
  /** KCP was starved, so nothing showed whether a transfer waits. */
  readonly starved?: boolean;
}

/** With the traffic of the last look. */
export interface Comparison extends Traffic {
  readonly at: number;
  readonly loads: Readonly<Record<Way, Load>>;
  /** Of KCP while there is a throttle, and of TCP otherwise. */
  readonly trial?: Trial | undefined;
  readonly throttle?: Throttle | undefined;
}

/** TCP must be this many times as fast. KCP returns with FREE of TCP's rate. */
const FASTER = 2;
const FREE = 0.65;
/** A factor that no ordinary change of a line's rate reaches within seconds. */
const GROSS = 4;
/** A policer under this rate is suspect. Faster ones are mostly the line's own. */
const SLOW_BITS = 20e6;
/** Milliseconds of load before a trial, by the number of earlier trials: on any line, on a suspect one, and after a gross fall. */
const ROUTINE_MS = [60_000, 480_000, 3_600_000];
const POLICED_MS = [3_000, 30_000, 240_000, 1_800_000];
const FALLEN_MS = POLICED_MS.slice(0, 3);
/** The same before a trial of KCP, by the throttle's confirmations. */
const RETRY_MS = [10_000, ...ROUTINE_MS];
/** Milliseconds that a finding holds without a trial. */
export const THROTTLE_HOLDS_MS = 6 * 3_600_000;
/** A shorter look has too few bytes, and the peer reports its direction only once a second. */
const LEAST_LOOK_MS = 1_500;
const RECENT_LOOKS = 15;
/** The model keeps 16 ms in a queue that has room. */
const NO_QUEUE_MS = 4;
const POLICED_LOSS = 0.005;
/** Calls do not yield to a policer. Beyond this loss KCP hardly delivers, so its connections take TCP for STARVED_MS. */
const STARVED_LOSS = 0.2;
const STARVED_MS = 300_000;

const NO_LOAD: Load = { ms: 0, recent: [], best: 0, policed: 0, starved: 0, trials: 0 };
const isPoliced = (load: Load): boolean => load.policed >= 2;

/** Throttled KCP is better than TCP that is down. */
export const prefersTcp = ({ trial, throttle, tcp }: Comparison): boolean =>
  tcp !== 'down' && (throttle ? trial === undefined : trial !== undefined);

/** `wantsKcp`: KCP works, and is the choice unless it is throttled. */
export function compare(
  last: Comparison | undefined,
  line: Line,
  traffic: Traffic,
  wantsKcp: boolean,
  now: number,
): Comparison {
  if (last === undefined || (last.throttle && now - last.throttle.at >= THROTTLE_HOLDS_MS))
    return { ...traffic, at: now, loads: { out: NO_LOAD, in: NO_LOAD } };
  const ms = now - last.at;
  if (ms < LEAST_LOOK_MS) return last;
  // Buffers inflate the count, and other senders the model's rate. The line has carried at least the smaller one.
  const look = (way: Way): Look => {
    const counted = (Math.max(traffic.carried[way] - last.carried[way], 0) * 8_000) / ms;
    return { ms, line: line[way], bits: Math.min(counted, line[way]?.rateBits ?? 0) };
  };
  const { trial, throttle } = last;
  let next = { ...last, ...traffic, at: now };
  if (trial && throttle) return judgeKcp(next, trial, throttle, look(trial.way));
  if (trial) return judgeTcp(next, trial, look(trial.way));
  if (throttle) next.throttle = { ...throttle, tcpBits: Math.max(throttle.tcpBits, look(throttle.way).bits) };
  if (!wantsKcp || traffic.tcp !== 'up') return next;
  for (const way of throttle ? [throttle.way] : (['in', 'out'] as const)) {
    const load = addLoad(last.loads[way], look(way), throttle);
    if (load === undefined) {
      const starved = !throttle && isStarved(line[way]) ? last.loads[way].starved + 1 : 0;
      next = { ...next, loads: { ...next.loads, [way]: { ...last.loads[way], starved: starved % 2 } } };
      if (starved < 2) continue;
      const bits = line[way]?.rateBits ?? 0;
      return { ...next, trial: { way, since: now, bits, policed: true, ahead: false, starved: true } };
    }
    const toBeat = rateToBeat(load, throttle);
    const kept = toBeat === undefined ? load : { ...NO_LOAD, trials: load.trials + 1 };
    next = { ...next, loads: { ...next.loads, [way]: kept } };
    if (toBeat !== undefined)
      return { ...next, trial: { way, since: now, bits: toBeat, policed: isPoliced(load), ahead: false } };
  }
  return next;
}

const isStarved = (line: LineDirection | undefined): boolean =>
  line?.full === true &&
  line.rateBits < SLOW_BITS &&
  line.queueMs < NO_QUEUE_MS &&
  line.congestionLoss > STARVED_LOSS;

/** Undefined if the look shows too little load to count. */
function addLoad(before: Load, { line, bits, ms }: Look, throttle: Throttle | undefined): Load | undefined {
  if (line === undefined) return undefined;
  const fills = line.full && line.limitFound && bits > line.rateBits / GROSS;
  if (!fills && !(throttle && bits > FASTER * throttle.kcpBits)) return undefined;
  const drops = !throttle && line.queueMs < NO_QUEUE_MS && line.congestionLoss > POLICED_LOSS;
  return {
    ms: before.ms + ms,
    // Both figures favour KCP: the least that TCP can carry, and the most that KCP could.
    recent: [throttle ? bits : line.rateBits, ...before.recent].slice(0, RECENT_LOOKS),
    best: Math.max(before.best, bits),
    policed: drops ? before.policed + 1 : 0,
    starved: 0,
    trials: before.trials,
  };
}

/** The rate of the transport in use, once a trial of the other is due. */
function rateToBeat(load: Load, throttle: Throttle | undefined): number | undefined {
  const { recent, best, trials } = load;
  const waited = (waits: readonly number[], nth: number): boolean =>
    load.ms >= (waits[Math.min(Math.max(nth, 0), waits.length - 1)] ?? 0);
  const policed = isPoliced(load);
  // Some lines fade often, so a fall has to last longer with each trial.
  const lately = Math.max(...recent.slice(0, policed ? 2 : 3 + 6 * trials));
  const fallen = lately < best / GROSS && waited(FALLEN_MS, policed ? trials - 1 : trials);
  if (throttle)
    return fallen || waited(RETRY_MS, throttle.confirmations) ? Math.min(...recent.slice(0, 5)) : undefined;
  if (fallen || (policed && Math.max(lately, best) < SLOW_BITS && waited(POLICED_MS, trials))) return lately;
  return waited(ROUTINE_MS, trials) ? Math.max(...recent) : undefined;
}

/** The flows have moved, and a whole look has passed since. */
const hasSettled = ({ since }: Trial, line: LineDirection | undefined, now: number): boolean =>
  now - since >= 3_000 + 6 * (line?.baseRttMs ?? 0);

function judgeTcp(state: Comparison, trial: Trial, { line, bits }: Look): Comparison {
  const { at } = state;
  const { way, policed } = trial;
  const ahead = bits > FASTER * trial.bits;
  const isFresh = at - trial.since < 9_000 + 20 * (line?.baseRttMs ?? 0);
  if (ahead && (trial.ahead || bits > GROSS * trial.bits)) {
    // The calls may have ended since.
    const isSure = policed && (isFresh || !trial.starved);
    const throttle = { way, kcpBits: trial.bits, tcpBits: bits, confirmations: isSure ? 1 : 0, at };
    return { ...state, trial: undefined, throttle };
  }
  // The model holds TCP to KCP's rate at first. Behind a policer it raises that rate only after seconds without loss.
  const mayGrow = trial.starved
    ? at - trial.since < STARVED_MS
    : bits > trial.bits * (policed ? 0.5 : 1.25) && isFresh;
  return {
    ...state,
    trial: ahead || mayGrow || !hasSettled(trial, line, at) ? { ...trial, ahead } : undefined,
  };
}

function judgeKcp(state: Comparison, trial: Trial, throttle: Throttle, { line, bits }: Look): Comparison {
  const { at } = state;
  const { way, confirmations } = throttle;
  const endWith = (found?: Throttle): Comparison => ({ ...state, trial: undefined, throttle: found });
  const settled = hasSettled(trial, line, at);
  if (settled && bits > FREE * trial.bits) return endWith();
  // A throttle has the same rate each time, and a fading line has not.
  const most = Math.min(trial.bits / FASTER, confirmations > 0 ? Infinity : 1.25 * throttle.kcpBits);
  if (line?.full && line.rateBits < most)
    return endWith({
      way,
      kcpBits: line.rateBits,
      tcpBits: trial.bits,
      confirmations: confirmations + 1,
      at,
    });
  // The load has ended, or the rates are too close to call.
  return settled ? endWith(confirmations > 0 ? throttle : undefined) : state;
}
