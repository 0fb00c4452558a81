import type { Registry } from 'prom-client';
import { registerFigures } from '../metric-family.ts';
import type { Line, LineDirection } from './contract.ts';

/** A figure that is not known has no series. */
type Read = (line: LineDirection) => number | boolean | null;

const FIGURES: readonly (readonly [suffix: string, help: string, read: Read])[] = [
  [
    'rate_bytes_per_second',
    'Bandwidth available to Arctic on the path; 0 before the first transfer.',
    ({ rateBits }) => rateBits / 8,
  ],
  [
    'limit_found',
    '1 if the measured bandwidth is the full capacity of the link, 0 if it is only a lower bound.',
    (line) => line.limitFound,
  ],
  ['base_rtt_seconds', 'RTT of the path without queuing delay.', ({ baseRttMs }) => baseRttMs / 1_000],
  [
    'queue_seconds',
    'Current queuing delay on the path; 0 without traffic.',
    ({ fresh, queueMs }) => (fresh ? queueMs / 1_000 : 0),
  ],
  [
    'own_loss_ratio',
    'Baseline packet loss: the fraction of packets that the path loses at any load.',
    ({ ownLoss }) => ownLoss,
  ],
  [
    'congestion_loss_ratio',
    'Fraction of recent packets lost to congestion on the path; 0 without traffic.',
    ({ fresh, congestionLoss }) => (fresh ? congestionLoss : 0),
  ],
  ['full', '1 while the path is the bottleneck, otherwise 0.', ({ full }) => full],
  ['shared', '1 while other traffic is causing queuing on the path, otherwise 0.', ({ shared }) => shared],
  [
    'cpu_bound',
    '1 while a TCP relay thread on the sending host is saturated, otherwise 0.',
    ({ cpuBound }) => cpuBound,
  ],
  ['age_seconds', 'Time since the path was last measured.', ({ ageMs }) => ageMs / 1_000],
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
