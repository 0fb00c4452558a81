/** The processes of a test run. Each has a process group of its own, so that a stop reaches everything that it has started. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { childrenCpuMs } from './pool.ts';

export interface Ended {
  readonly end: number | NodeJS.Signals;
  readonly cpuMs: number;
}

const STOP_GRACE_MS = 15_000;

function signalGroup({ pid }: ChildProcess, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal);
  } catch {
    // It ended by itself meanwhile.
  }
}

export function createChildren(cwd: string) {
  const running = new Set<ChildProcess>();
  const pids = new Set<number>();
  /** The CPU time of the children that have ended. */
  let accountedMs = childrenCpuMs();
  let stopped = false;

  /** Runs a script of Node's, and passes on each line of its output. */
  async function runNode(
    argv: readonly string[],
    env: NodeJS.ProcessEnv,
    take: (line: string) => void,
    limitSeconds?: number,
  ): Promise<Ended> {
    if (stopped) return { end: 'SIGTERM', cpuMs: 0 };
    const child = spawn(process.execPath, argv, {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
      detached: true,
    });
    running.add(child);
    if (child.pid !== undefined) pids.add(child.pid);
    let cpuMs = 0;
    child.once('exit', () => {
      cpuMs = childrenCpuMs() - accountedMs;
      accountedMs += cpuMs;
    });
    const ended = new Promise<Ended['end']>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code, signal) => resolve(code ?? signal ?? 'SIGKILL'));
    });
    const limit = limitSeconds && setTimeout(() => signalGroup(child, 'SIGKILL'), limitSeconds * 1_000);
    for await (const line of createInterface({ input: child.stdout })) take(line);
    const end = await ended;
    clearTimeout(limit);
    running.delete(child);
    return { end, cpuMs };
  }

  /** Ends the running processes, and starts no more. */
  function stop(): void {
    stopped = true;
    for (const child of running) signalGroup(child, 'SIGTERM');
    // A search that never yields cannot handle the signal.
    setTimeout(() => {
      for (const child of running) signalGroup(child, 'SIGKILL');
    }, STOP_GRACE_MS).unref();
  }

  return { runNode, stop, pids, isStopped: () => stopped, cpuMs: () => accountedMs };
}
