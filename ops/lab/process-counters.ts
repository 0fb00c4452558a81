/** The kernel's counts of a process's work. */
import { readdirSync, readFileSync } from 'node:fs';

/** How often the threads whose name begins so have gone to sleep, and so have woken. */
export function wakeUps(pid: number, name = ''): number {
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => {
    const status = readFileSync(`/proc/${pid}/task/${thread}/status`, 'utf8');
    const count = /^voluntary_ctxt_switches:\s*(\d+)/m.exec(status)?.[1];
    return status.startsWith(`Name:\t${name}`) ? sum + Number(count) : sum;
  }, 0);
}
