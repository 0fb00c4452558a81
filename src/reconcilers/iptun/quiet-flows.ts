/**
 * Conntrack forgets a quiet UDP flow after 30 or 120 s, and with it the way back to the client. A NAT should wait five minutes
 * (RFC 4787, REQ-5), so the agent extends the entry of a tunnel's flow shortly before it expires. The host's other flows keep their timeouts.
 *
 * Each packet sets the entry back to the host's timeout. An extended entry therefore stays above the host's longest timeout, where
 * no packet can have put it, and the agent ends it when it comes down to that.
 */
import type { PlainSysctl, TrackedFlow } from '../../kernel/contract.ts';
import { QUIET_MS } from '../../rules/state.ts';

/** In seconds. */
export interface Pace {
  /** Between two reviews: half of the host's shortest timeout for UDP. */
  readonly interval: number;
  /** The host's longest timeout for UDP. */
  readonly longest: number;
}

/** For the kernel's default timeouts. */
export const USUAL_PACE: Pace = { interval: 15, longest: 120 };
const UDP = 17;
/** A resolver asks from a new port each time, and would use up the exit's ports. */
const DNS_PORT = 53;

export async function readPace(sysctl: Pick<PlainSysctl, 'read'>): Promise<Pace> {
  const unanswered = await sysctl.read('net.netfilter.nf_conntrack_udp_timeout');
  const stream = await sysctl.read('net.netfilter.nf_conntrack_udp_timeout_stream');
  if (unanswered === undefined || stream === undefined) return USUAL_PACE;
  const timeouts = [unanswered, stream].map(Number);
  return {
    interval: Math.max(1, Math.min(USUAL_PACE.interval, Math.floor(Math.min(...timeouts) / 2))),
    longest: Math.max(...timeouts),
  };
}

export const mayBeQuiet = ({ protocol, port }: TrackedFlow): boolean => protocol === UDP && port !== DNS_PORT;

/** Pure. `extended`: the ids of the entries that earlier reviews have extended. The result has those of this one. */
export function planTimeouts(flows: readonly TrackedFlow[], extended: ReadonlySet<number>, pace: Pace) {
  // The next review may be late by half an interval.
  const due = Math.ceil(1.5 * pace.interval);
  const changes: (readonly [flow: TrackedFlow, seconds: number])[] = [];
  const next = new Set<number>();
  for (const flow of flows.filter(mayBeQuiet)) {
    if (extended.has(flow.id) && flow.timeout > pace.longest) {
      if (flow.timeout > pace.longest + due) next.add(flow.id);
      else changes.push([flow, 0]);
    } else if (flow.timeout <= due) {
      changes.push([flow, pace.longest + due + QUIET_MS / 1_000]);
      next.add(flow.id);
    }
  }
  return { changes, extended: next };
}
