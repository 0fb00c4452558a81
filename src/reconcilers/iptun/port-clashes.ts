/**
 * Gives a flow its own source port back.
 *
 * Two ends with fixed ports may both send before a tunnel joins them. The gateway then has a masqueraded entry for its own end. The
 * first packet of the far end does not match that entry, and its replies would, so NAT gives the new flow another port. The
 * second direction does the same later, and the two entries keep each other alive.
 */
import type { Flows, TrackedFlow } from '../../kernel/contract.ts';
import { cameByTunnel } from './passing-flows.ts';

const UDP = 17;

/** NAT has changed its source port, and nothing else. */
export const hasOtherPort = (flow: TrackedFlow): boolean =>
  flow.protocol === UDP &&
  flow.answeredTo === flow.source &&
  flow.answeredBy === flow.destination &&
  flow.answeredToPort !== flow.sourcePort;

const requestOf = (flow: TrackedFlow) => [flow.source, flow.sourcePort, flow.destination, flow.port].join();
const replyOf = (flow: TrackedFlow) =>
  [flow.answeredBy, flow.answeredByPort, flow.answeredTo, flow.answeredToPort].join();
const untranslatedReplyOf = (flow: TrackedFlow) =>
  [flow.destination, flow.port, flow.source, flow.sourcePort].join();

/** The host translates it on purpose: its destination, or its source for a service without `keep_source`. */
const isIntended = (flow: TrackedFlow): boolean =>
  flow.answeredBy !== flow.destination || (cameByTunnel(flow) && flow.answeredTo !== flow.source);

/** Pure. The ids of the entries to forget. A flow keeps its other port while a different conversation needs its own. */
export function staleEntries(clashed: readonly TrackedFlow[], others: readonly TrackedFlow[]): Set<number> {
  const byRequest = new Map(others.map((flow) => [requestOf(flow), flow]));
  const replies = new Set(others.map(replyOf));
  return new Set(
    clashed.flatMap((flow) => {
      const opposite = byRequest.get(untranslatedReplyOf(flow));
      if (replies.has(untranslatedReplyOf(flow)) || (opposite && isIntended(opposite))) return [];
      return opposite ? [opposite.id, flow.id] : [flow.id];
    }),
  );
}

/** `clashed`: flows of tunnels with `hasOtherPort`. The result tells whether any entry was forgotten. */
export async function restorePorts(flows: Flows, clashed: readonly TrackedFlow[]): Promise<boolean> {
  if (clashed.length === 0) return false;
  const wanted = new Set(clashed.map(untranslatedReplyOf));
  const others = await flows.find((flow) => wanted.has(requestOf(flow)) || wanted.has(replyOf(flow)), 'udp');
  const stale = staleEntries(clashed, others);
  return stale.size > 0 && (await flows.forget(({ id }) => stale.has(id), 'udp')) > 0;
}
