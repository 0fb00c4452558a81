import { Registry } from 'prom-client';
import t from 'tap';
import { registerTproxyMetrics } from '../../../../src/engines/tproxy/metrics.ts';

t.test('operators see refusals without a service, and the load of each thread', async (t) => {
  const registry = new Registry();
  const stats = () => ({
    congestionControl: 'bbr',
    services: {},
    carriers: {},
    kcp: {},
    lines: {},
    paths: [],
    retained: { bytes: 0, budget: 0, overflows: 0 },
    threads: [
      { busyMs: 0, flows: 0 },
      { busyMs: 1_500, flows: 7 },
    ],
    refused: { connections: 1, carriers: 2, flows: 3 },
  });
  registerTproxyMetrics(registry, { stats }, (id) => id);
  const text = await registry.metrics();
  for (const line of ['{kind="connection"} 1', '{kind="link"} 2', '{kind="flow"} 3'])
    t.ok(text.includes(`arctic_tproxy_stray_refusals_total${line}\n`), line);
  for (const line of [
    'threads 2',
    'thread_busy_seconds_total{thread="1"} 1.5',
    'thread_connections{thread="1"} 7',
  ])
    t.ok(text.includes(`arctic_tproxy_${line}\n`), line);
});
