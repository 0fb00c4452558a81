/**
 * Finds a throttle on UDP. To KCP it looks like a slow line, so only a trial of the other transport can show it. Pure.
 *
 *   KCP ── load ──► trial of TCP ── twice the rate ──► throttled: TCP ── load ──► trial of KCP ── most of the rate ──► KCP
 *
 * A trial that fails returns to the state before it. Every trial makes the wait for the next one longer.
 */
import type { Line, LineDirection } from '../line/contract.ts';

type Way = keyof Line;

export interface Traffic {
  /** Bytes that the peer's `auto` services have carried so far. */
  readonly carried: Readonly<Record<Way, number>>;
  readonly tcpAnswers: boolean;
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
  readonly trials: number;
}

interface Trial {
  readonly way: Way;
  readonly since: number;
  /** The rate of the transport before it. */
  readonly bits: number;
  readonly policed: boolean;
  /** The last look had the rate that wins. */
  readonly ahead: boolean;
}

export interface Comparison {
  readonly at: number;
  readonly carried: Traffic['carried'];
  /** When TCP last had an idle link, or carried data. */
  readonly answeredAt: number;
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
/** Throttled KCP is better than TCP that has not answered for so many milliseconds. */
const SILENT_MS = 10_000;
const RECENT_LOOKS = 15;
/** The model keeps 16 ms in a queue that has room. */
const NO_QUEUE_MS = 4;
const POLICED_LOSS = 0.005;

const NO_LOAD: Load = { ms: 0, recent: [], best: 0, policed: 0, trials: 0 };

export const prefersTcp = ({ trial, throttle, at, answeredAt }: Comparison): boolean =>
  (trial === undefined) !== (throttle === undefined) && at - answeredAt < SILENT_MS;

/** `wantsKcp`: KCP works, and is the choice unless it is throttled. */
export function compare(
  last: Comparison | undefined,
  line: Line,
  traffic: Traffic,
  wantsKcp: boolean,
  now: number,
): Comparison {
  const { carried, tcpAnswers } = traffic;
  if (last === undefined) return { at: now, answeredAt: now, carried, loads: { out: NO_LOAD, in: NO_LOAD } };
  const ms = now - last.at;
  if (ms < LEAST_LOOK_MS) return last;
  // Buffers inflate the count, and other senders the model's rate. The line has carried at least the smaller one.
  const bits = (way: Way): number =>
    Math.min((Math.max(carried[way] - last.carried[way], 0) * 8_000) / ms, line[way]?.rateBits ?? 0);
  const answered = tcpAnswers || (prefersTcp(last) && bits('in') + bits('out') > 0);
  const next = { ...last, at: now, carried, answeredAt: answered ? now : last.answeredAt };
  const may = wantsKcp && tcpAnswers;
  const { trial, throttle } = last;
  if (trial !== undefined) return judge(next, trial, line[trial.way], bits(trial.way));
  if (throttle === undefined) {
    return may ? watch(watch(next, 'in', line.in, bits('in'), ms), 'out', line.out, bits('out'), ms) : next;
  }
  if (now - throttle.at >= THROTTLE_HOLDS_MS) return compare(undefined, line, traffic, wantsKcp, now);
  const { way } = throttle;
  const seen = { ...next, throttle: { ...throttle, tcpBits: Math.max(throttle.tcpBits, bits(way)) } };
  return may ? watch(seen, way, line[way], bits(way), ms) : seen;
}

/** Counts the load in one direction, and begins a trial when it is due. */
function watch(
  state: Comparison,
  way: Way,
  line: LineDirection | undefined,
  bits: number,
  ms: number,
): Comparison {
  const { throttle, trial, loads } = state;
  if (line === undefined || trial !== undefined) return state;
  const fills = line.full && line.limitFound && bits > line.rateBits / GROSS;
  if (!fills && !(throttle && bits > FASTER * throttle.kcpBits)) return state;
  // Both figures favour KCP: the most that it could carry, and the least that TCP can.
  const rate = throttle ? bits : line.rateBits;
  const drops = line.queueMs < NO_QUEUE_MS && line.congestionLoss > POLICED_LOSS;
  const before = loads[way];
  const load: Load = {
    ms: before.ms + ms,
    recent: [rate, ...before.recent].slice(0, RECENT_LOOKS),
    best: Math.max(before.best, bits),
    policed: !throttle && drops ? before.policed + 1 : 0,
    trials: before.trials,
  };
  const waited = (waits: readonly number[], trials = load.trials): boolean =>
    load.ms >= (waits[Math.min(Math.max(trials, 0), waits.length - 1)] ?? 0);
  const policed = load.policed >= 2;
  // Some lines fade often, so a fall has to last longer with each trial.
  const lately = Math.max(...load.recent.slice(0, policed ? 2 : 3 + 6 * load.trials));
  const suspect =
    (policed && Math.max(lately, load.best) < SLOW_BITS && waited(POLICED_MS)) ||
    (lately < load.best / GROSS && waited(FALLEN_MS, load.trials - (policed ? 1 : 0)));
  const routine = throttle ? waited(RETRY_MS, throttle.confirmations) : waited(ROUTINE_MS);
  if (!suspect && !routine) return { ...state, loads: { ...loads, [way]: load } };
  const toBeat = throttle
    ? Math.min(...load.recent.slice(0, 5))
    : suspect
      ? lately
      : Math.max(...load.recent);
  return {
    ...state,
    loads: { ...loads, [way]: { ...NO_LOAD, trials: load.trials + 1 } },
    trial: { way, since: state.at, bits: toBeat, policed, ahead: false },
  };
}

function judge(state: Comparison, trial: Trial, line: LineDirection | undefined, bits: number): Comparison {
  const { at, throttle } = state;
  const { way } = trial;
  const ended = { ...state, trial: undefined };
  const rtt = line?.baseRttMs ?? 0;
  // The flows have moved, and a whole look has passed since.
  const settled = at - trial.since >= 3_000 + 6 * rtt;
  if (throttle !== undefined) {
    const { confirmations } = throttle;
    if (settled && bits > FREE * trial.bits) return { ...ended, throttle: undefined };
    // A throttle has the same rate each time, and a fading line has not.
    const most = Math.min(trial.bits / FASTER, confirmations > 0 ? Infinity : 1.25 * throttle.kcpBits);
    if (line?.full && line.rateBits < most) {
      return {
        ...ended,
        throttle: { way, kcpBits: line.rateBits, tcpBits: trial.bits, confirmations: confirmations + 1, at },
      };
    }
    if (!settled) return state;
    // The load has ended, or the rates are too close to call.
    return confirmations > 0 ? ended : { ...ended, throttle: undefined };
  }
  const ahead = bits > FASTER * trial.bits;
  if (ahead && (trial.ahead || bits > GROSS * trial.bits)) {
    return {
      ...ended,
      throttle: { way, kcpBits: trial.bits, tcpBits: bits, confirmations: trial.policed ? 1 : 0, at },
    };
  }
  // The model holds TCP to KCP's rate at first. Behind a policer it raises that rate only after seconds without loss.
  const mayGrow = bits > trial.bits * (trial.policed ? 0.5 : 1.25) && at - trial.since < 9_000 + 20 * rtt;
  return ahead || mayGrow || !settled ? { ...state, trial: { ...trial, ahead } } : ended;
}
