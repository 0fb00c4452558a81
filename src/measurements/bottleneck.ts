/** Names the limit of one direction of a service, as one of its ends sees it. Pure. Rates are bits a second. */
import type { Limit, PastLimit } from '../../events/text/throughput.ts';
import type { Line, LineDirection } from '../engines/line/contract.ts';

export interface Observed {
  /** `out`: this host sends. */
  readonly way: keyof Line;
  readonly bits: number;
  /** Most of them pass the tunnel. */
  readonly tunnelled?: boolean;
  /** The bandwidth limit; 0 for none. */
  readonly limitBits: number;
  /** Seconds a second that its connections waited for that limit. Only the sender counts them. */
  readonly waiting: number;
  /** Some of its connections have lost their link. */
  readonly suspended: boolean;
  readonly line: Line;
  /** All services and the tunnel to that peer, in this direction: their sum, and the best mean rate of a connection. */
  readonly peer: { readonly bits: number; readonly flowBits: number };
  /** The busiest relay thread's share of time, and the best mean rate of a connection to any peer in any direction. */
  readonly host: { readonly busy: number; readonly flowBits: number };
}

/** TCP links on a shorter path measure nothing: `kLocalUs` of src/native/line/feedback.h. */
const LOCAL_RTT_MS = 2;
const NEAR_LIMIT = 0.9;
const SATURATED = 0.9;
/** A saturated thread carries far more than this, so a slower service has another limit. */
const LEAST_CPU_BITS = 10e6;
/** Payload fills at least this share of a full line, after headers, parity and retransmissions. Bursts alone fill less. */
const LEAST_FILL = 0.4;
/** Connections that always have data get equal shares of a line or a thread. A service under this part of one share has no more data. */
const QUIET = 0.25;
/** The tunnel's threads do not report their load, and a small CPU may be saturated above this rate. */
const MOST_EASY_TUNNEL_BITS = 200e6;
/** `kBulkHoldsUs` of src/native/tunnel/gauge.cc. Beside other traffic the tunnel samples only the delay, once in 10 s. */
const MAX_RECEIPT_AGE_MS = 500;
const HEAVY_LOSS = 0.1;

export function limitOf(observed: Observed): Limit {
  const { way, bits, limitBits, waiting, suspended, line, peer, host } = observed;
  if (bits === 0) return suspended ? 'line' : 'idle';
  if (limitBits > 0 && bits >= limitBits * (waiting >= 0.5 ? 0.5 : NEAR_LIMIT)) return 'bandwidth_limit';
  if (bits < QUIET * peer.flowBits) return 'application';
  const busy = host.busy >= SATURATED || line.in?.cpuBound === true;
  // Before the line: a receiver without CPU time looks like a full line to the sender.
  if (busy && bits >= Math.max(LEAST_CPU_BITS, QUIET * host.flowBits)) return 'cpu';
  const model = line[way];
  if (model?.full && peer.bits >= LEAST_FILL * model.rateBits) return 'line';
  // Payload fills little of a line that loses this much, and no application is to blame for that.
  if ((lossOf(model) ?? 0) >= HEAVY_LOSS) return model?.full ? 'line' : 'unknown';
  // A peer reports nothing about the tunnel, but its receipts would show the sender a full line. Only bulk traffic gets enough of them.
  const isProbed = model?.fresh && model.ownLoss !== null && model.ageMs < MAX_RECEIPT_AGE_MS;
  if (observed.tunnelled && isProbed && model.baseRttMs >= LOCAL_RTT_MS && peer.bits < MOST_EASY_TUNNEL_BITS)
    return 'application';
  // The application remains only if the peer reports, and a full line would have shown.
  return line.in?.fresh && line.in.baseRttMs >= LOCAL_RTT_MS ? 'application' : 'unknown';
}

export const lossOf = (model: LineDirection | undefined): number | undefined =>
  model?.fresh && model.ownLoss !== null ? model.ownLoss + model.congestionLoss : undefined;

/** The model needs up to half a minute to learn that a new loss is the line's own. Heavy loss without a queue counts at once. */
function isLossy(model: LineDirection | undefined): boolean {
  if (model === undefined) return false;
  return (model.ownLoss ?? 0) >= 0.05 || ((lossOf(model) ?? 0) >= HEAVY_LOSS && model.queueMs < 10);
}

/** The same as `limitOf`, but tells a line that loses packets at any load from a full one. */
export function pastLimitOf(observed: Observed): PastLimit {
  const limit = limitOf(observed);
  return limit === 'line' && isLossy(observed.line[observed.way]) ? 'loss' : limit;
}
