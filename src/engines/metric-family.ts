import { Gauge, type Registry } from 'prom-client';

type Labels = Readonly<Record<string, string>>;

interface Family<Sample> {
  /** By the conventions of Prometheus it ends in `_total` when it is a counter. */
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly string[];
  /** Gives every series of now; called when somebody asks, never on the data path. */
  readonly read: (give: (labels: Labels, sample: Sample) => void) => void;
}

interface Series {
  readonly metricName?: string;
  readonly labels: Labels;
  readonly value: number;
}

/**
 * A registry needs only `get` of a metric. prom-client's own store is bypassed, because it validates and hashes the labels of each
 * series. The samples are read at once, and become series while the text is written.
 */
function register<Sample>(
  registry: Registry,
  { name, help, labelNames, read }: Family<Sample>,
  type: 'counter' | 'gauge' | 'histogram',
  seriesOf: (labels: Labels, sample: Sample) => readonly Series[],
): void {
  async function get() {
    const samples: (readonly [Labels, Sample])[] = [];
    read((labels, sample) => samples.push([labels, sample]));
    const values = {
      *[Symbol.iterator]() {
        for (const [labels, sample] of samples) yield* seriesOf(labels, sample);
      },
    };
    return { name, help, type, values };
  }
  Object.assign(new Gauge({ name, help, labelNames, registers: [registry] }), { type, get });
}

/** Numbers that the engines count themselves: a counter where the name says so, else a gauge. */
export function registerFigures(registry: Registry, family: Family<number>): void {
  register(registry, family, family.name.endsWith('_total') ? 'counter' : 'gauge', (labels, value) => [
    { labels, value },
  ]);
}

/** What a histogram has observed: how many in each bucket, the one above the last bound included, and their sum. */
export interface Observed {
  readonly counts: readonly number[];
  readonly sum: number;
}

/** Histograms that the engines keep themselves; `bounds` as in `le`, ascending. */
export function registerHistogram(
  registry: Registry,
  family: Family<Observed>,
  bounds: readonly number[],
): void {
  const { name } = family;
  register(registry, family, 'histogram', (labels, { counts, sum }) => {
    let count = 0;
    const buckets = counts.map((one, bucket) => {
      count += one;
      return {
        metricName: `${name}_bucket`,
        labels: { ...labels, le: String(bounds[bucket] ?? '+Inf') },
        value: count,
      };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: sum },
      { metricName: `${name}_count`, labels, value: count },
    ];
  });
}
