/** Emulates many slow cores on a few fast ones: each thread gets a cgroup with a CPU quota. Works with cgroup v1 and v2. */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Short enough that a throttled thread causes no TCP retransmission. The kernel's least quota is 1 ms. */
const PERIOD_US = 40_000;
export const LEAST_SHARE = 1_000 / PERIOD_US;
const PREFIX = 'arctic-bench-';

const words = (path: string): string[] => readFileSync(path, 'utf8').split(/\s+/).filter(Boolean);

/** The ids of a process's threads whose names match. */
export const threadsOf = (pid: number, name: RegExp): number[] =>
  readdirSync(`/proc/${pid}/task`)
    .filter((id) => name.test(readFileSync(`/proc/${pid}/task/${id}/comm`, 'utf8')))
    .map(Number);

export const cpuSecondsOf = (thread: number): number =>
  Number(words(`/proc/${thread}/task/${thread}/schedstat`)[0]) / 1e9;

function findController(): { readonly root: string; readonly v2: boolean } {
  for (const line of readFileSync('/proc/mounts', 'utf8').split('\n')) {
    const [, root = '', type, flags = ''] = line.split(' ');
    if (type === 'cgroup' && flags.split(',').includes('cpu')) return { root, v2: false };
    if (type === 'cgroup2' && words(join(root, 'cgroup.subtree_control')).includes('cpu'))
      return { root, v2: true };
  }
  throw new Error(
    "the cgroup controller 'cpu' is not enabled; run 'echo +cpu > /sys/fs/cgroup/cgroup.subtree_control'",
  );
}

/** Moves the processes of a group to `home`, with all their threads, and removes the group. */
function dissolve(group: string, home: string): void {
  if (!existsSync(group)) return;
  for (const child of readdirSync(group, { withFileTypes: true }))
    if (child.isDirectory()) dissolve(join(group, child.name), home);
  const members = join(group, existsSync(join(group, 'tasks')) ? 'tasks' : 'cgroup.threads');
  for (const thread of words(members)) writeFileSync(join(home, 'cgroup.procs'), thread);
  rmdirSync(group);
}

/** Runs `work` while each of `threads`, which belong to children of this process, has `share` of a core. */
export async function withQuota<T>(
  threads: readonly number[],
  share: number,
  work: () => Promise<T>,
): Promise<T> {
  const { root, v2 } = findController();
  const own = (v2 ? /^0::(.*)$/m : /[:,]cpu(?:,\w+)*:(.*)$/m).exec(readFileSync('/proc/self/cgroup', 'utf8'));
  const home = join(root, own?.[1] ?? '');
  // A run that was killed has left its group.
  for (const name of readdirSync(root))
    if (name.startsWith(PREFIX) && !existsSync(`/proc/${name.slice(PREFIX.length)}`))
      dissolve(join(root, name), home);

  const group = join(root, `${PREFIX}${process.pid}`);
  const set = (file: string, value: string | number): void => writeFileSync(join(group, file), String(value));
  const remove = (): void => dissolve(group, home);
  // The lab's handlers follow these, and end the process.
  const endings = ['exit', 'SIGINT', 'SIGTERM', 'SIGHUP'];
  const emitter: NodeJS.EventEmitter = process;
  for (const ending of endings) emitter.prependOnceListener(ending, remove);
  try {
    for (const thread of threads) {
      mkdirSync(join(group, String(thread)), { recursive: true });
      if (v2) set(`${thread}/cgroup.type`, 'threaded');
    }
    if (v2) set('cgroup.subtree_control', '+cpu');
    // The group weighs as much as its threads would on their own.
    set(v2 ? 'cpu.weight' : 'cpu.shares', Math.min(100, threads.length) * (v2 ? 100 : 1_024));
    // In v2 a thread can only move below the group of its process.
    for (const thread of threads) set('cgroup.procs', thread);
    const quota = Math.round(share * PERIOD_US);
    for (const thread of threads) {
      const files = v2
        ? { 'cpu.max': `${quota} ${PERIOD_US}`, 'cgroup.threads': thread }
        : { 'cpu.cfs_period_us': PERIOD_US, 'cpu.cfs_quota_us': quota, tasks: thread };
      for (const [file, value] of Object.entries(files)) set(`${thread}/${file}`, value);
    }
    return await work();
  } finally {
    for (const ending of endings) emitter.off(ending, remove);
    remove();
  }
}
