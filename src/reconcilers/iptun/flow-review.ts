/**
 * Reviews the conntrack entries of the tunnels' flows: after each change of the rules, and at intervals while there are such flows.
 * It restores ports (port-clashes.ts), extends timeouts (quiet-flows.ts), and tells the engine which end has opened each flow.
 */

import type { TunnelEngine } from '../../engines/iptun/contract.ts';
import type { Flows, TrackedFlow } from '../../kernel/contract.ts';
import { hostWord } from '../../kernel/nft/expressions.ts';
import { LABEL, MARK } from '../../rules/state.ts';
import { type Recurring, recurring } from '../../scheduling/recurring.ts';
import { forEachOf, inSlices } from '../../scheduling/slices.ts';
import type { Clock } from '../../vocabulary/clock.ts';
import { createSweeps } from '../sweeps.ts';
import { cameByTunnel, type Steering, tunnelOf } from './passing-flows.ts';
import { hasOtherPort, restorePorts } from './port-clashes.ts';
import { mayBeQuiet, type Pace, planTimeouts, USUAL_PACE } from './quiet-flows.ts';

export interface FlowReviewDeps {
  readonly flows: Flows;
  readonly engine: Pick<TunnelEngine, 'stats' | 'noteOpener'>;
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
}

/** Two entries are not forgotten in one step, so a packet between the steps may clash again. */
const MAX_ROUNDS = 3;

const isOfTunnel = (flow: TrackedFlow): boolean =>
  flow.labels.includes(LABEL.carried) ||
  flow.labels.includes(LABEL.opener) ||
  flow.mark === MARK.entered ||
  cameByTunnel(flow);

export function createFlowReview({ flows, engine, clock }: FlowReviewDeps) {
  const reviews = createSweeps();
  let pace = USUAL_PACE;
  let poll: Recurring | undefined;
  let extended: ReadonlySet<number> = new Set();
  let hasFlows = false;
  let packets = 0;

  async function review(among?: 'udp'): Promise<readonly TrackedFlow[]> {
    // A review that fails is repeated at the next interval.
    hasFlows = true;
    let found = await flows.find(isOfTunnel, among);
    for (let round = 0; round < MAX_ROUNDS; round += 1) {
      if (!(await restorePorts(flows, found.filter(hasOtherPort)))) break;
      found = await flows.find(isOfTunnel, among);
    }
    const plan = planTimeouts(found, extended, pace);
    extended = plan.extended;
    for (const [flow, seconds] of plan.changes) await flows.setTimeout(flow, seconds);
    hasFlows = found.some(mayBeQuiet);
    return found;
  }

  function tick(): void {
    const before = packets;
    packets = engine.stats().peers.reduce((sum, one) => sum + one.sent.packets + one.received.packets, 0);
    if (hasFlows || packets !== before) reviews.start(async () => void (await review('udp')));
  }

  function start(): void {
    poll ??= recurring(clock, pace.interval * 1_000, tick);
    poll.start();
  }

  function stop(): void {
    poll?.stop();
    poll = undefined;
  }

  /** A tunnel shows a flow as it arrives at an exit, and as it leaves an entry, behind NAT. */
  function noteOpener(flow: TrackedFlow, now: Steering): void {
    const from = cameByTunnel(flow) ? now.peers?.get(hostWord(flow.mark)) : undefined;
    if (from !== undefined) engine.noteOpener(from, flow);
    const to = now.peers?.get(tunnelOf(now, flow) ?? '');
    if (to === undefined) return;
    engine.noteOpener(to, {
      protocol: flow.protocol,
      source: flow.answeredTo,
      sourcePort: flow.answeredToPort,
      destination: flow.answeredBy,
      port: flow.answeredByPort,
    });
  }

  return {
    start,
    stop,

    setPace(next: Pace): void {
      const restarts = poll !== undefined && next.interval !== pace.interval;
      pace = next;
      if (!restarts) return;
      stop();
      start();
    },

    async afterChange(now: Steering): Promise<void> {
      await reviews.finished();
      const found = await review();
      // Only services in both directions make the engine ask.
      if (now.isExit && now.classes.length > 0)
        await inSlices(forEachOf(found, (flow) => noteOpener(flow, now)));
    },

    finished: reviews.finished,
  };
}
