/** The outcome `failed`, from the TCP engine. */

import type { Failures, TproxyEngine } from '../engines/tproxy/contract.ts';
import { hexOfAddress } from '../kernel/rt/cidr.ts';
import { type Recurring, recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { OutcomeSource } from '../vocabulary/deviation.ts';
import { TCP } from './growth.ts';
import type { WatchRecovery } from './recovery.ts';
import { createRuns } from './runs.ts';

const POLL_MS = 1_000;

const packetOf = ({ source, destination, port }: Failures['flow']) => ({
  protocol: TCP,
  source: hexOfAddress(source),
  destination: hexOfAddress(destination),
  port,
});

export interface FailedDeps {
  readonly clock: Clock;
  readonly engine: Pick<TproxyEngine, 'takeFailures' | 'forgetFailedDials'>;
  readonly watchRecovery: WatchRecovery;
  /** Whether a client's site keeps it local, so that its refusal is intended. */
  readonly isLocal?: (serviceId: string, client: string) => boolean;
}

export function createFailedOutcomes({
  clock,
  engine,
  watchRecovery,
  isLocal,
}: FailedDeps): OutcomeSource & Recurring {
  const { add, review, deviations, totals } = createRuns(clock);
  const unanswered = new Map<string, ReturnType<WatchRecovery>>();
  const poll = recurring(clock, POLL_MS, () => {
    for (const {
      serviceId,
      side,
      count,
      firstAgoMs,
      lastAgoMs,
      flow,
      reason,
      isUnanswered,
    } of engine.takeFailures()) {
      if (isLocal?.(serviceId, flow.source)) continue;
      const counted = { service_id: serviceId, side, outcome: 'failed', count } as const;
      // A reset says nothing about later connections. The outage that caused it has its own record.
      const recovery = isUnanswered
        ? watchRecovery({ ...counted, packet: packetOf(flow), isFromClient: true })
        : undefined;
      if (recovery) unanswered.set(serviceId, recovery);
      add(
        {
          ...counted,
          since: Math.floor(clock.monotonic() - firstAgoMs),
          last: Math.ceil(clock.monotonic() - lastAgoMs),
          sample: { protocol: 'tcp', ...flow },
          suspect: reason,
        },
        recovery && (() => !recovery.isMoot() && !recovery.hasPassed()),
      );
    }
    for (const [serviceId, recovery] of unanswered) {
      const isMoot = recovery.isMoot();
      if (isMoot) engine.forgetFailedDials(serviceId);
      if (isMoot || recovery.hasPassed()) unanswered.delete(serviceId);
    }
    void review();
  });
  return { deviations, totals, ...poll };
}
