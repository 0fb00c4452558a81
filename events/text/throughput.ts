/** The model of a line and the limit of a service in words. The CLI and the console share them. */
import { figureText } from '../line-test.ts';

export const LIMITS = ['line', 'bandwidth_limit', 'cpu', 'application', 'idle', 'unknown'] as const;
/** A past period also tells a line that lost packets from a full one. */
export const PAST_LIMITS = [...LIMITS, 'loss'] as const;
export type Limit = (typeof LIMITS)[number];
export type PastLimit = (typeof PAST_LIMITS)[number];

const LIMIT_WORDS: Readonly<Record<Exclude<PastLimit, 'idle'>, string>> = {
  line: 'limited by the path',
  loss: 'limited by packet loss',
  bandwidth_limit: 'limited by its bandwidth limit',
  cpu: 'limited by the CPU',
  application: 'limited by the application',
  unknown: 'bottleneck unknown',
};

export const megabitsText = (mbps: number): string =>
  mbps < 0.1 ? `${figureText(mbps * 1_000)} kbit/s` : `${figureText(mbps)} Mbit/s`;

/** `28 Mbit/s, limited by the path`. A newer agent may name further limits. */
export const paceText = ({
  mbps,
  limited_by,
}: {
  readonly mbps: number;
  readonly limited_by: PastLimit;
}): string =>
  limited_by === 'idle' ? 'idle' : `${megabitsText(mbps)}, ${LIMIT_WORDS[limited_by] ?? LIMIT_WORDS.unknown}`;

interface Figures {
  readonly rate_mbps: number | null;
  readonly limit_found: boolean;
  readonly base_rtt_ms: number;
  readonly queue_ms: number | null;
  readonly own_loss_percent: number | null;
  readonly congestion_loss_percent: number | null;
  readonly full: boolean;
  readonly shared: boolean;
  readonly cpu_bound: boolean;
  readonly age_ms: number;
}

const withUnit = (value: number | null, unit: string): string =>
  value === null ? '-' : `${figureText(value)} ${unit}`;

function stateText({ queue_ms, full, shared, cpu_bound, age_ms }: Figures): string {
  if (queue_ms === null) {
    const seconds = Math.round(age_ms / 1_000);
    return `measured ${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`} ago`;
  }
  return [full ? 'full' : 'has room', shared && 'shared', cpu_bound && 'CPU busy'].filter(Boolean).join(', ');
}

/** The rows of a table whose columns are the two directions. */
export const LINE_ROWS: readonly (readonly [title: string, text: (figures: Figures) => string])[] = [
  [
    'Rate',
    ({ rate_mbps, limit_found }) =>
      rate_mbps === null ? '-' : `${limit_found ? '' : 'at least '}${megabitsText(rate_mbps)}`,
  ],
  ['Base RTT', ({ base_rtt_ms }) => withUnit(base_rtt_ms, 'ms')],
  ['Queue', ({ queue_ms }) => withUnit(queue_ms, 'ms')],
  ['Baseline loss', ({ own_loss_percent }) => withUnit(own_loss_percent, '%')],
  ['Congestion loss', ({ congestion_loss_percent }) => withUnit(congestion_loss_percent, '%')],
  ['State', stateText],
];
