/** The loss of calls and other datagrams in the tunnel, before and after its repair. A line test and the history share it. */
import { figureText, rounded } from './line-test.ts';

/** Of the datagrams with packets in one direction. */
export interface LoadCounts {
  readonly sent: number;
  /** On the line, whether parity has restored them or not. */
  readonly lost: number;
  readonly repaired: number;
}

export interface CallLoss {
  readonly before_percent: number;
  readonly after_percent: number;
  readonly packets: number;
}

export type CallLosses = Readonly<Record<'download' | 'upload', CallLoss | null>>;

/** Fewer packets give no percentage. */
const MIN_PACKETS = 50;

export function callLossOf({ sent, lost, repaired }: LoadCounts): CallLoss | null {
  if (sent < MIN_PACKETS) return null;
  const percent = (count: number): number => rounded(100 * Math.min(Math.max(count, 0) / sent, 1));
  return { before_percent: percent(lost), after_percent: percent(lost - repaired), packets: sent };
}

/** `2.1 % down (0 % after FEC), 0 % up`; undefined if neither direction is known. */
export function callLossText({ download, upload }: CallLosses): string | undefined {
  const part = (loss: CallLoss | null, direction: string): string[] => {
    if (loss === null) return [];
    const after = loss.before_percent === 0 ? '' : ` (${figureText(loss.after_percent)} % after FEC)`;
    return [`${figureText(loss.before_percent)} % ${direction}${after}`];
  };
  return [...part(download, 'down'), ...part(upload, 'up')].join(', ') || undefined;
}
