/** Prometheus' text format, line by line. prom-client writes the same text, but in one turn of the event loop. */
import type { Registry } from 'prom-client';

const escaped = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
const quoted = (text: string): string =>
  `"${/["\\\n]/.test(text) ? escaped(text).replaceAll('"', '\\"') : text}"`;

function numberText(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return Number.isNaN(value) ? 'Nan' : `${value < 0 ? '-' : '+'}Inf`;
}

export function* exposition(families: Awaited<ReturnType<Registry['getMetricsAsJSON']>>): Generator<string> {
  for (const [at, { name, help, type, values }] of families.entries()) {
    yield `${at === 0 ? '' : '\n'}# HELP ${name} ${escaped(help)}\n# TYPE ${name} ${type}\n`;
    for (const sample of values) {
      let labels = '';
      for (const label in sample.labels)
        labels += `${labels && ','}${label}=${quoted(String(sample.labels[label]))}`;
      const series = ('metricName' in sample && sample.metricName) || name;
      yield `${series}${labels && `{${labels}}`} ${numberText(sample.value)}\n`;
    }
  }
}
