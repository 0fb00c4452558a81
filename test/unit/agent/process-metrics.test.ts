import { collectDefaultMetrics, Registry } from 'prom-client';
import t from 'tap';
import { measureProcess } from '../../../src/agent/process-metrics.ts';
import { createVirtualClock } from '../engines/tproxy/virtual-clock.ts';

t.test('the delay of the event loop keeps its metrics, and comes from the shared timer', async (t) => {
  const [registry, released, clock] = [new Registry(), new Registry(), createVirtualClock()];
  let stallMs = 0;
  const stop = measureProcess(registry, { ...clock, after: (ms, run) => clock.after(ms + stallMs, run) });
  t.teardown(stop);
  collectDefaultMetrics({ register: released, eventLoopMonitoringPrecision: 1_000_000 });
  const namesOf = (one: Registry) => one.getMetricsAsArray().map(({ name, help }) => `${name} ${help}`);
  t.same(namesOf(registry).sort(), namesOf(released).sort());

  async function scrape(): Promise<number[]> {
    const text = await registry.metrics();
    return ['p50', 'max'].map((figure) =>
      Math.round(
        1_000 * Number(new RegExp(`^nodejs_eventloop_lag_${figure}_seconds (.+)`, 'm').exec(text)?.[1]),
      ),
    );
  }
  clock.advance(5_500);
  stallMs = 300;
  clock.advance(1_000);
  stallMs = 0;
  clock.advance(5_000);
  t.same(await scrape(), [0, 300]);
  clock.advance(5_000);
  t.same(await scrape(), [0, 0], 'each scrape covers the time since the last');
  stallMs = 140 * 86_400_000;
  t.doesNotThrow(() => clock.advance(stallMs + 2_000), 'a pause of months does not end the agent');
});
