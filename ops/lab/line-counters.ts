/** The kernel's count of the bytes on a gateway's line. */
import { readFileSync } from 'node:fs';
import { type Lab, until } from './lab.ts';

const ETHERNET_HEADER = 14;

/** Bytes with IP headers, and without Ethernet's. `sent` includes those that the line drops. */
export interface LineCounters {
  readonly received: number;
  readonly sent: number;
}

/** The result reads the counters without starting a process, so its moment is exact. */
export async function watchLine(lab: Lab, host: string, device = 'wan0'): Promise<() => LineCounters> {
  // A process shows the counters of its host only after it has entered the namespace.
  const { pid, output } = lab.spawn(host, ['sh', '-c', 'echo ready; exec sleep 1000000']);
  await until(`a reader of the counters on ${host}`, 10_000, () => output().includes('ready'));
  const { stdout } = await lab.exec(host, ['ip', 'link', 'show', device]);
  const header = stdout.includes('link/ether') ? ETHERNET_HEADER : 0;
  return () => {
    const row = new RegExp(`${device}:(.*)`).exec(readFileSync(`/proc/${pid}/net/dev`, 'utf8'))?.[1] ?? '';
    // proc(5): eight figures for each direction, the first two being bytes and packets.
    const figures = row.trim().split(/\s+/);
    const bytesAt = (at: number): number => Number(figures[at]) - header * Number(figures[at + 1]);
    return { received: bytesAt(0), sent: bytesAt(8) };
  };
}
