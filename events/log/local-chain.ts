/** Searches in this host's chain of local events. */
import type { StoredEvent } from '../envelope.ts';
import type { LogReader } from './contract.ts';

export type LocalChain = Pick<LogReader, 'origin' | 'chains' | 'chain'>;

export const localSize = (log: LocalChain): number =>
  log.chains().find(({ origin, stream }) => origin === log.origin && stream === 'local')?.seq ?? 0;

export const localEvent = (log: LocalChain, seq: number): StoredEvent | undefined =>
  seq < 1 ? undefined : log.chain(log.origin, 'local', seq, 1)[0];

/** The number of the last event that passes a test, which must hold for the beginning of the chain only; 0 for none. */
export function lastLocal(log: LocalChain, passes: (event: StoredEvent) => boolean): number {
  let [low, high] = [0, localSize(log)];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    const event = localEvent(log, middle);
    if (event !== undefined && passes(event)) low = middle;
    else high = middle - 1;
  }
  return low;
}
