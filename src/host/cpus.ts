/** The CPUs that this process may use. */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';

/** Most of these files exist under only one version of cgroups. */
function read(...path: string[]): string {
  try {
    return readFileSync(join(...path), 'utf8');
  } catch {
    return '';
  }
}

/** Without a quota, cgroup v2 says `max` and v1 says -1. */
function quotaOf(group: string): number {
  const text =
    read(group, 'cpu.max') || `${read(group, 'cpu.cfs_quota_us')} ${read(group, 'cpu.cfs_period_us')}`;
  const [quota = 0, period = 0] = text.split(' ').map(Number);
  return quota > 0 && period > 0 ? quota / period : Number.POSITIVE_INFINITY;
}

/** The CPUs of the affinity mask, or the smallest quota of the process's cgroup and its ancestors. May be a fraction. */
export function usableCpus(root = '/', affinity = availableParallelism()): number {
  let cpus = affinity;
  for (const [, controllers = '', path = ''] of read(root, 'proc/self/cgroup').matchAll(
    /^\d+:(.*?):(.*)$/gm,
  )) {
    if (controllers !== '' && !controllers.split(',').includes('cpu')) continue;
    // A container sees its own cgroup at the top.
    let group = join(root, 'sys/fs/cgroup', controllers === '' ? '' : 'cpu');
    for (const name of path.split('/')) {
      group = join(group, name);
      cpus = Math.min(cpus, quotaOf(group));
    }
  }
  return cpus;
}
