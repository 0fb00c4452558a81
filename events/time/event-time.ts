import { timeOf } from '../../src/vocabulary/time/hlc.ts';
import type { AnyEvent } from '../envelope.ts';
import type { LogReader } from '../log/contract.ts';

/**
 * When an event happened, ms since the epoch. Its clock reading says so, save for what a host notes of itself: the readings of that
 * never go back, so after a start with the clock ahead they stay ahead until that time has come. Those events never leave their
 * host, and so what its wall clock showed is known.
 */
export const happenedAt = (
  log: Pick<LogReader, 'recordedAt'>,
  { stream, hlc, position }: Pick<AnyEvent, 'stream' | 'hlc' | 'position'>,
): number => (stream === 'local' ? log.recordedAt(position) : undefined) ?? timeOf(hlc);
