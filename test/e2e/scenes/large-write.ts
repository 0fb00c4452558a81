import { readdirSync, readlinkSync } from 'node:fs';
import type { LabAgent } from '../../../ops/lab/agent.ts';
import { until } from '../../../ops/lab/until.ts';

export const manyRoutes = (length: number, priority: number) =>
  Array.from({ length }, (_, n) => ({ priority, dest_cidr: `20.${n >> 8}.${n & 255}.0/24` }));

/** Waits until the write thread has opened the log. Each connection has its own descriptor of the WAL. */
export function writeThreadOf({ process: { pid } }: LabAgent): Promise<void> {
  function isWal(fd: string): boolean {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`).endsWith('arctic.db-wal');
    } catch {
      // The agent has closed it meanwhile.
      return false;
    }
  }
  // `eventually` pauses too long for a signal that must hit the write.
  return until('the write thread', 60_000, () => readdirSync(`/proc/${pid}/fd`).filter(isWal).length > 1);
}
