import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import { threadsFor } from '../../../../src/engines/tproxy/relay-options.ts';
import { usableCpus } from '../../../../src/host/cpus.ts';

const UNIT = '0::/system.slice/arctic.service';
const v1 = (quota: string) => ({ 'cpu/cpu.cfs_quota_us': quota, 'cpu/cpu.cfs_period_us': '100000' });

for (const [name, cgroup, files, cpus] of [
  ['no cgroups', '', {}, 64],
  ['no quota', UNIT, { 'system.slice/arctic.service/cpu.max': 'max 100000' }, 64],
  ['a quota on the unit', UNIT, { 'system.slice/arctic.service/cpu.max': '150000 100000' }, 1.5],
  ['a quota on its slice', UNIT, { 'system.slice/cpu.max': '800000 100000' }, 8],
  ['a quota above the affinity', '0::/', { 'cpu.max': '9900000 100000' }, 64],
  ['a container under cgroup v1', '3:cpuset:/\n2:cpu,cpuacct:/docker/abc', v1('200000'), 2],
  ['cgroup v1 without a quota', '1:cpu:/', v1('-1'), 64],
] as const) {
  t.test(`usable CPUs with ${name}`, async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'arctic-cpus-'));
    t.teardown(() => rmSync(root, { recursive: true }));
    const write = (path: string, text: string): void => {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `${text}\n`);
    };
    write('proc/self/cgroup', cgroup);
    for (const [path, text] of Object.entries(files)) write(join('sys/fs/cgroup', path), text);
    t.equal(usableCpus(root, 64), cpus);
  });
}

t.test('small hosts have one relay thread, large hosts at most 16', async (t) => {
  t.same([0.5, 2, 7, 8, 32, 64, 256].map(threadsFor), [1, 1, 1, 2, 8, 16, 16]);
});
