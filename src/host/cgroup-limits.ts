/** The CPUs and the memory that this process may use. */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { join } from 'node:path';

/** Most of these files exist under only one version of cgroups. */
function read(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'utf8');
  } catch {
    return '';
  }
}

/** The directories of the process's cgroup and its ancestors. Each of them may set a limit. */
function* groupsOf(root: string, controller: string): Generator<string> {
  for (const [, controllers = '', path = ''] of read(root, 'proc/self/cgroup').matchAll(
    /^\d+:(.*?):(.*)$/gm,
  )) {
    if (controllers !== '' && !controllers.split(',').includes(controller)) continue;
    // A container sees its own cgroup at the top.
    let group = join(root, 'sys/fs/cgroup', controllers === '' ? '' : controller);
    for (const name of path.split('/')) {
      group = join(group, name);
      yield group;
    }
  }
}

/** Without a quota, cgroup v2 says `max` and v1 says -1. */
function quotaOf(group: string): number {
  const text =
    read(group, 'cpu.max') || `${read(group, 'cpu.cfs_quota_us')} ${read(group, 'cpu.cfs_period_us')}`;
  const [quota = 0, period = 0] = text.split(' ').map(Number);
  return quota > 0 && period > 0 ? quota / period : Number.POSITIVE_INFINITY;
}

/** The CPUs of the affinity mask, or the smallest quota. May be a fraction. */
export const usableCpus = (root = '/', affinity = availableParallelism()): number =>
  Math.min(affinity, ...[...groupsOf(root, 'cpu')].map(quotaOf));

/** Bytes. `process.constrainedMemory()` reads only the process's own cgroup, and misses the limit of a container around its unit. */
export const usableMemory = (root = '/', installed = totalmem()): number =>
  Math.min(
    installed,
    ...[...groupsOf(root, 'memory')].flatMap((group) =>
      ['memory.max', 'memory.high', 'memory.limit_in_bytes'].map(
        (file) => Number(read(group, file)) || installed,
      ),
    ),
  );
