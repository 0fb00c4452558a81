import type { Registry } from 'prom-client';
import { registerFigures } from '../metric-family.ts';
import type { Line, LineDirection } from './contract.ts';

/** A figure that is not known has no series. */
type Read = (line: LineDirection) => number | boolean | null;

const FIGURES: readonly (readonly [suffix: string, help: string, read: Read])[] = [
  [
    'rate_bytes_per_second',
    'Rate that Arctic can send on the line; 0 before the first transfer.',
    ({ rateBits }) => rateBits / 8,
  ],
  [
    'limit_found',
    '1 if the rate is the limit of the line, 0 if it is a lower bound.',
    (line) => line.limitFound,
  ],
  ['base_rtt_seconds', 'Round trip without queues.', ({ baseRttMs }) => baseRttMs / 1_000],
  [
    'queue_seconds',
    'Delay in queues on the line now; 0 without traffic.',
    ({ fresh, queueMs }) => (fresh ? queueMs / 1_000 : 0),
  ],
  ['own_loss_ratio', 'Share of packets that the line loses at any load.', ({ ownLoss }) => ownLoss],
  [
    'congestion_loss_ratio',
    'Share of recent packets that were lost because the line was full; 0 without traffic.',
    ({ fresh, congestionLoss }) => (fresh ? congestionLoss : 0),
  ],
  ['full', '1 while the line holds connections back.', ({ full }) => full],
  ['shared', '1 while other traffic keeps a queue on the line.', ({ shared }) => shared],
  ['cpu_bound', '1 while a relay thread of the sending host is saturated.', ({ cpuBound }) => cpuBound],
  ['age_seconds', 'Time since the figures were measured.', ({ ageMs }) => ageMs / 1_000],
];

/** Adds the model of each line to a registry. The direction `out` leads from this host to the peer. */
export function registerLineMetrics(
  registry: Registry,
  engine: { stats(): { readonly lines: Readonly<Record<string, Line>> } },
): void {
  for (const [suffix, help, read] of FIGURES) {
    registerFigures(registry, {
      name: `arctic_line_${suffix}`,
      help,
      labelNames: ['peer', 'direction'],
      read(give) {
        for (const [peer, line] of Object.entries(engine.stats().lines))
          for (const [direction, figures] of Object.entries(line)) {
            const value = read(figures);
            if (value !== null) give({ peer, direction }, Number(value));
          }
      },
    });
  }
}
