/** The outcome `failed`, from the TCP engine. */
import type { Clock } from '../../events/clock.ts';
import type { OutcomeSource } from '../../events/deviation.ts';
import { type Recurring, recurring } from '../engines/recurring.ts';
import type { TproxyEngine } from '../engines/tproxy/contract.ts';
import { createRuns } from './runs.ts';

const POLL_MS = 1_000;

export function createFailedOutcomes({
  clock,
  engine,
}: {
  readonly clock: Clock;
  readonly engine: Pick<TproxyEngine, 'takeFailures'>;
}): OutcomeSource & Recurring {
  const { add, ...source } = createRuns(clock);
  const poll = recurring(clock, POLL_MS, () => {
    for (const { serviceId, side, count, firstAgoMs, lastAgoMs, flow, reason } of engine.takeFailures())
      add({
        service_id: serviceId,
        side,
        outcome: 'failed',
        count,
        since: Math.floor(clock.now() - firstAgoMs),
        last: Math.ceil(clock.now() - lastAgoMs),
        sample: { protocol: 'tcp', ...flow },
        suspect: reason,
      });
  });
  return { ...source, ...poll };
}
