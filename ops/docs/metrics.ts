/** Arctic's own metrics, as the agent registers them. */
import { Registry } from 'prom-client';
import type { ApiContext, App } from '../../src/api/context.ts';
import { metricEndpoints } from '../../src/api/handlers/metrics.ts';
import { registerTunnelMetrics } from '../../src/engines/iptun/metrics.ts';
import { registerTproxyMetrics } from '../../src/engines/tproxy/metrics.ts';
import { type PathFigures, registerPathMetrics } from '../../src/paths/metrics.ts';

interface Metric {
  readonly name: string;
  readonly type: string;
  readonly labelNames: readonly string[];
  readonly help: string;
}

export function registeredMetrics(): Metric[] {
  const registry = new Registry();
  const engine = {
    stats(): never {
      throw new Error('only a scrape reads the counters');
    },
  };
  const app = { addHook() {}, get() {} };
  const context = { registry, options: { version: '' }, identity: { peerId: '' } };
  metricEndpoints(app as unknown as App, context as unknown as ApiContext);
  registerTproxyMetrics(registry, engine, String);
  registerTunnelMetrics(registry, engine, String);
  registerPathMetrics(registry, {} as PathFigures);
  // prom-client's types omit the names of the labels.
  const metrics = registry.getMetricsAsArray() as unknown as Metric[];
  return metrics.sort((a, b) => (a.name < b.name ? -1 : 1));
}
