import { readdirSync, readlinkSync } from 'node:fs';
import type { LabAgent } from '../../../ops/lab/agent.ts';
import { eventually } from './cluster.ts';

export const manyRoutes = (length: number, priority: number) =>
  Array.from({ length }, (_, n) => ({ priority, dest_cidr: `20.${n >> 8}.${n & 255}.0/24` }));

/** Waits until the write thread has opened the log. Each connection has its own descriptor of the WAL. */
export function writeThreadOf({ process: { pid } }: LabAgent): Promise<boolean> {
  const isWal = (fd: string) => readlinkSync(`/proc/${pid}/fd/${fd}`).endsWith('arctic.db-wal');
  const isOpen = async () => readdirSync(`/proc/${pid}/fd`).filter(isWal).length > 1;
  return eventually('the write thread', isOpen, 60_000);
}
