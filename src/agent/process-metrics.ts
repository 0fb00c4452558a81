/** The metrics of the process. prom-client's sampler of the event loop would wake an idle agent many times a second. */
import { createHistogram } from 'node:perf_hooks';
import { collectDefaultMetrics, Gauge, type Registry } from 'prom-client';
import { recurring } from '../scheduling/recurring.ts';
import type { Clock } from '../vocabulary/clock.ts';

/** The agent's polls run at these times anyway, so the delay of their timer is a free sample. */
const SAMPLE_MS = 1_000;
/** The sampler cannot be turned off. This is its longest period. */
const NEVER_MS = 2 ** 31 - 1;

export function measureProcess(register: Registry, clock: Pick<Clock, 'monotonic' | 'after'>): () => void {
  collectDefaultMetrics({ register, eventLoopMonitoringPrecision: NEVER_MS });
  const delaysNs = createHistogram();
  const figures: Record<string, () => number> = {
    min: () => delaysNs.min,
    max: () => delaysNs.max,
    mean: () => delaysNs.mean,
    stddev: () => delaysNs.stddev,
    p50: () => delaysNs.percentile(50),
    p90: () => delaysNs.percentile(90),
    p99: () => delaysNs.percentile(99),
  };
  const gauges = Object.entries(figures).map(([figure, read]) => {
    const name = `nodejs_eventloop_lag_${figure}_seconds`;
    const { help } = register.getSingleMetric(name) as unknown as { help: string };
    register.removeSingleMetric(name);
    return { read, gauge: new Gauge({ name, help, registers: [register], collect }) };
  });

  /** The figures cover the time since the last scrape. A scrape without a new sample repeats them. */
  function collect(): void {
    if (delaysNs.count === 0) return;
    for (const { read, gauge } of gauges) gauge.set(read() / 1e9);
    delaysNs.reset();
  }

  const nextBeat = (): number => (Math.round(clock.monotonic() / SAMPLE_MS) + 1) * SAMPLE_MS;
  let dueAt = nextBeat();
  const samples = recurring(clock, SAMPLE_MS, () => {
    // The histogram throws above 104 days, and a machine can be paused for longer.
    const delayNs = Math.min(Math.round((clock.monotonic() - dueAt) * 1e6), Number.MAX_SAFE_INTEGER);
    delaysNs.record(Math.max(1, delayNs));
    dueAt = nextBeat();
  });
  samples.start();
  return samples.stop;
}
