import t from 'tap';
import { star } from './plans.ts';
import { shrink, simulate } from './seeds.ts';

t.test('a seed repeats exactly', async (t) => {
  const schedule = [{ name: 'restore a backup on a new machine', target: 'hq', at: 0, seconds: 3, seed: 1 }];
  async function lived(seed: number) {
    const { life, output } = await simulate(star(1), seed, schedule);
    // 'arctic restore' runs outside the agent and draws its own IDs, which change the hashes in the report.
    const record = JSON.stringify(life)?.replaceAll(/\b[\da-f]{64}\b/g, '');
    return {
      life: record && JSON.parse(record),
      output: output.map((line) => line.replaceAll(/arctic-cluster-\w+/g, '')),
    };
  }
  const first = await lived(1);
  t.ok(first.life, 'the life has ended');
  t.strictSame(await lived(1), first);
});

t.test('a schedule shrinks to the steps that its failure needs', async (t) => {
  const schedule = [...'abcdef'].map((name) => ({ name }));
  const needed = schedule.filter(({ name }) => 'be'.includes(name));
  t.strictSame(await shrink(schedule, async (some) => needed.every((one) => some.includes(one))), needed);
});
