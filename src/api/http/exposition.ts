/** Prometheus' text format, line by line. prom-client writes the same text, but in one turn of the event loop. */
import type { Registry } from 'prom-client';

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
const quoted = (text: string): string =>
  `"${/["\\\n]/.test(text) ? escaped(text).replaceAll('"', '\\"') : text}"`;

function numberText(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return Number.isNaN(value) ? 'Nan' : `${value < 0 ? '-' : '+'}Inf`;
}

export function sampleLine(name: string, labels: Readonly<Record<string, unknown>>, value: number): string {
  let text = '';
  for (const label in labels) text += `${text && ','}${label}=${quoted(String(labels[label]))}`;
  return `${name}${text && `{${text}}`} ${numberText(value)}\n`;
}

/** @param unused the IDs of the peers and services whose counters and histograms are left out while they are zero */
export function* exposition(
  families: Awaited<ReturnType<Registry['getMetricsAsJSON']>>,
  unused: ReadonlySet<unknown> = new Set(),
): Generator<string> {
  for (const [at, { name, help, type, values }] of families.entries()) {
    yield `${at === 0 ? '' : '\n'}# HELP ${name} ${escaped(help)}\n# TYPE ${name} ${type}\n`;
    const isGauge = String(type) === 'gauge';
    for (const sample of values)
      if (isGauge || sample.value !== 0 || !unused.has(sample.labels['service'] ?? sample.labels['peer']))
        yield sampleLine(
          String(('metricName' in sample && sample.metricName) || name),
          sample.labels,
          sample.value,
        );
  }
}
