import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { budgetsFor, threadsFor } from '../../../../src/engines/tproxy/relay-options.ts';
import { usableCpus, usableMemory } from '../../../../src/host/cgroup-limits.ts';

const UNIT = '0::/system.slice/arctic.service';
const v1 = (quota: string) => ({ 'cpu/cpu.cfs_quota_us': quota, 'cpu/cpu.cfs_period_us': '100000' });

function hostWith(t: Test, cgroup: string, files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), 'arctic-cpus-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  };
  write('proc/self/cgroup', cgroup);
  for (const [path, text] of Object.entries(files)) write(join('sys/fs/cgroup', path), text);
  return root;
}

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
    t.equal(usableCpus(hostWith(t, cgroup, files), 64), cpus);
  });
}

t.test('small hosts have one relay thread, large hosts at most 16', async (t) => {
  t.same([0.5, 2, 7, 8, 32, 64, 256].map(threadsFor), [1, 1, 1, 2, 8, 16, 16]);
});

t.test("the relay's budgets follow the smallest limit on memory", async (t) => {
  const [installed, limit] = [2 ** 35, 2 ** 29];
  const unlimited = { 'system.slice/arctic.service/memory.max': 'max' };
  for (const [cgroup, files, memory] of [
    ['', {}, installed],
    [UNIT, unlimited, installed],
    [UNIT, { ...unlimited, 'memory.max': `${limit}` }, limit],
    [UNIT, { 'system.slice/arctic.service/memory.high': `${limit}` }, limit],
    ['4:memory:/docker/abc', { 'memory/memory.limit_in_bytes': `${limit}` }, limit],
    ['4:memory:/', { 'memory/memory.limit_in_bytes': '9223372036854771712' }, installed],
  ] as const)
    t.equal(usableMemory(hostWith(t, cgroup, files), installed), memory, JSON.stringify(files));
  t.same(budgetsFor(limit), { socketBudget: 2 ** 24, resumeBudget: 2 ** 25 });
});
