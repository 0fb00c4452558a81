import { Registry } from 'prom-client';
import t from 'tap';
import { registerTproxyMetrics } from '../../../../src/engines/tproxy/metrics.ts';

t.test('what strangers try is counted where operators see it', async (t) => {
  const registry = new Registry();
  const stats = () => ({
    congestionControl: 'bbr',
    services: {},
    carriers: {},
    kcp: {},
    refused: { connections: 1, carriers: 2, flows: 3 },
  });
  registerTproxyMetrics(registry, { stats }, (id) => id);
  const text = await registry.metrics();
  for (const line of ['{kind="connection"} 1', '{kind="link"} 2', '{kind="flow"} 3'])
    t.ok(text.includes(`arctic_tproxy_stray_refusals_total${line}\n`), line);
});
