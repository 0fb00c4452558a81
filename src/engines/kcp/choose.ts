/** The transport of `transport_type: auto` to one peer, chosen from the model of the line. Pure. */
import { type Line, LOCAL_RTT_MS } from '../line/contract.ts';
import { type Comparison, compare, prefersTcp, type Throttle, type Traffic } from './compare.ts';

export interface Transport {
  readonly transport: 'tcp' | 'kcp';
}

/** What is known of the path, from the KCP association that is kept for it. */
export interface PathMeasure {
  readonly state: 'trying' | 'up' | 'unreachable';
  readonly roundTripMs: number;
  /** The line's own loss, of the worse direction; null while it is not known. */
  readonly loss: number | null;
  /** How many datagrams that figure rests on. */
  readonly lossSamples: number;
}

export interface Evidence {
  readonly path: PathMeasure;
  readonly line: Line;
  /** The paths that carry KCP now, if there are uplinks. */
  readonly lanes?: number;
  /** See `TproxyPeer.isPunched`. */
  readonly isPunched?: boolean;
  /** Without it, the transports are not compared. */
  readonly traffic?: Traffic;
}

/** Findings that outlast the figures that showed them. */
interface Memory {
  /** The direction that has carried FAST_BITS. */
  readonly fast?: keyof Line;
  /** KCP had no CPU time left at the last look. */
  readonly strained?: boolean;
  /** When KCP last ran out of CPU time, and the line's known rate then. */
  readonly ceiling?: { readonly at: number; readonly bits: number };
}

export interface Choice extends Transport {
  /** One clause, for people: what was measured and what follows. */
  readonly reason: string;
  /** Milliseconds of the clock it was decided with: how long the transport has been this one; undefined before the first figures. */
  readonly since: number | undefined;
  readonly memory?: Memory;
  readonly comparison?: Comparison | undefined;
}

type Wish = Pick<Choice, 'transport' | 'reason'> & { readonly atOnce?: boolean };

/** From this loss on, KCP's parity is worth its CPU time at any rate. Between two bounds of a pair, the last choice stays. */
export const ENTER_LOSS = 0.02;
export const LEAVE_LOSS = 0.01;
/** A path this long is taken for a bottleneck before any transfer has shown it. */
export const ENTER_LONG_MS = 10;
export const LEAVE_LONG_MS = 7;
/** Beyond this rate TCP wins: it takes a fifth of the CPU time. A line counts as slower again once its limit is under SLOW_BITS. */
export const FAST_BITS = 600e6;
export const SLOW_BITS = 400e6;
/** Milliseconds after which KCP gets another try, unless TCP has carried more meanwhile: other work may have taken the CPU. */
export const CPU_HOLD_MS = 600_000;
/** Datagrams before a figure is believed: at two percent, five of them lost. */
export const LEAST_SAMPLES = 256;
/** Milliseconds a choice made by figures stands at least. */
export const DWELL_MS = 30_000;

export const WAITING = {
  trying: 'the peer has not responded over UDP yet',
  unreachable: 'the peer does not respond over UDP',
};

const DIRECTIONS = ['out', 'in'] as const;
const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
const megabits = (bits: number): string => `${(bits / 1e6).toFixed(bits < 10e6 ? 1 : 0)} Mbit/s`;
const bestRate = (line: Line): number => Math.max(line.out?.rateBits ?? 0, line.in?.rateBits ?? 0);

export const throttleInWords = ({ way, kcpBits, tcpBits }: Throttle): string =>
  `${way === 'in' ? 'downloads' : 'uploads'} had ${megabits(kcpBits)} over KCP and ${megabits(tcpBits)} over TCP`;

export function chooseTransport(seen: Evidence, last: Choice | undefined, now: number): Choice {
  const current = last?.transport ?? 'tcp';
  const memory = remember(seen.line, current, last?.memory ?? {}, now);
  const usual = wishByModel(seen, current, memory);
  const wantsKcp = seen.path.state === 'up' && usual?.transport === 'kcp';
  const comparison = seen.traffic && compare(last?.comparison, seen.line, seen.traffic, wantsKcp, now);
  const decide = (transport: 'tcp' | 'kcp', reason: string): Choice => ({
    transport,
    reason,
    since: last === undefined || current === transport ? last?.since : now,
    memory,
    comparison,
  });
  if (seen.path.state !== 'up') return decide('tcp', WAITING[seen.path.state]);
  if (seen.isPunched && seen.traffic?.tcp !== 'up') return decide('kcp', 'only UDP passes the NATs');
  const wish = usual && comparison ? wishByComparison(usual, comparison, last?.comparison) : usual;
  if (wish === undefined) return decide(current, 'the path is being measured');
  // The first figures decide at once: what stood before them was no choice.
  if (
    wish.transport !== current &&
    !wish.atOnce &&
    last?.since !== undefined &&
    now - last.since < DWELL_MS
  ) {
    return decide(current, `${wish.reason}; the last change was less than ${DWELL_MS / 1_000} s ago`);
  }
  const choice = decide(wish.transport, wish.reason);
  // By the model, TCP is often chosen only for lack of figures, so it does not hold up the first change.
  return wish.transport === 'tcp' ? choice : { ...choice, since: choice.since ?? now };
}

function remember(line: Line, current: 'tcp' | 'kcp', before: Memory, now: number): Memory {
  const slowed = (way: keyof Line): boolean =>
    line[way]?.limitFound === true && line[way].rateBits < SLOW_BITS;
  const fast =
    DIRECTIONS.find((way) => (line[way]?.rateBits ?? 0) > FAST_BITS) ??
    (before.fast && !slowed(before.fast) ? before.fast : undefined);
  const strained = current === 'kcp' && DIRECTIONS.some((way) => line[way]?.cpuBound);
  const { ceiling: old } = before;
  // TCP that carries far less than KCP did is throttled, or the line has become slow enough for KCP.
  const holds = old && bestRate(line) > old.bits * (now - old.at < CPU_HOLD_MS ? 0.5 : 1.1);
  const ceiling = strained && before.strained ? { at: now, bits: bestRate(line) } : holds && old;
  return { strained, ...(fast && { fast }), ...(ceiling && { ceiling }) };
}

/** Of the worse direction; undefined while no figure rests on enough packets. */
function ownLoss({ path, line }: Evidence): number | undefined {
  const probed = path.lossSamples < LEAST_SAMPLES ? null : path.loss;
  const known = [probed, line.out?.ownLoss, line.in?.ownLoss].flatMap((loss) => loss ?? []);
  return known.length === 0 ? undefined : Math.max(...known);
}

/** KCP follows the model packet by packet, so it is the better transport wherever the line is the bottleneck. */
function wishByModel(seen: Evidence, current: 'tcp' | 'kcp', { fast, ceiling }: Memory): Wish | undefined {
  const { line } = seen;
  const onKcp = current === 'kcp';
  const rtt = line.out?.baseRttMs || seen.path.roundTripMs;
  if (rtt === 0) return undefined;
  const ms = `${rtt.toFixed(rtt < ENTER_LONG_MS ? 1 : 0)} ms`;
  // A busy host can make a first round trip look long, and no line can make one look short.
  if (rtt < LOCAL_RTT_MS) return { transport: 'tcp', reason: `a local path, ${ms}`, atOnce: true };
  const loss = ownLoss(seen) ?? 0;
  const lossy = onKcp ? loss > LEAVE_LOSS : loss >= ENTER_LOSS;
  if (fast && !lossy) return { transport: 'tcp', reason: `a fast line, ${megabits(bestRate(line))}` };
  if (ceiling && !lossy) return { transport: 'tcp', reason: 'KCP ran out of CPU time on this link' };
  const { lanes = 1 } = seen;
  if (lanes > 1) return { transport: 'kcp', reason: `${lanes} paths, which one connection can use at once` };
  if (rtt >= (onKcp ? LEAVE_LONG_MS : ENTER_LONG_MS)) {
    return { transport: 'kcp', reason: lossy ? `${percent(loss)} loss, ${ms}` : `a long path, ${ms}` };
  }
  const limited = DIRECTIONS.map((way) => line[way]).find((one) => one?.limitFound);
  return limited
    ? { transport: 'kcp', reason: `a link of ${megabits(limited.rateBits)}, ${ms}` }
    : { transport: 'tcp', reason: `a short path that has carried all traffic, ${ms}` };
}

/** A comparison keeps its own times, so the dwell does not apply. */
function wishByComparison(usual: Wish, comparison: Comparison, before: Comparison | undefined): Wish {
  const { trial, throttle } = comparison;
  if (prefersTcp(comparison)) {
    const reason = throttle ? throttleInWords(throttle) : 'testing whether TCP is faster than KCP';
    return {
      transport: 'tcp',
      reason: throttle?.confirmations ? `UDP is throttled: ${reason}` : reason,
      atOnce: true,
    };
  }
  if (trial && throttle)
    return { transport: 'kcp', reason: 'testing whether KCP is still slower than TCP', atOnce: true };
  return before && prefersTcp(before) ? { ...usual, atOnce: true } : usual;
}
