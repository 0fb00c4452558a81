import { join } from 'node:path';
import t from 'tap';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Position } from '../../../src/vocabulary/brand.ts';
import { openHost, operator, temporaryDirectory } from '../events/given-log.ts';

const HOUR = 3_600_000;

t.test('a repair under a clock that was ahead is marked, also after its date has passed', async (t) => {
  let now = Date.UTC(2026, 0, 1);
  const clock = { now: () => now, monotonic: () => 0, after: () => () => {} };
  const log = openHost({ path: join(temporaryDirectory(t), 'a.db'), clock });
  t.teardown(() => log.close());
  const [entity, reconciler] = ['reconciler:firewall', 'firewall'] as const;
  const repair = (item: string) => {
    const differences = [{ item, desired: 'x', observed: null }];
    log.append(
      [
        { type: 'drift.found', entity, data: { reconciler, differences, total: 1, pid: 1, program: 'nft' } },
        { type: 'drift.repaired', entity, data: { reconciler, digest: 'a'.repeat(64), total: 1 } },
      ],
      operator,
    );
  };
  const marked = () =>
    atOnce(recentRepairs(log, { after: 0 as Position }, now))
      .repaired.filter(({ clock_ahead }) => clock_ahead)
      .map(({ item }) => item);

  repair('before');
  now += 3 * HOUR;
  repair('ahead');
  t.same(marked(), []);
  now -= 3 * HOUR;
  t.same(marked(), ['ahead']);
  repair('after');
  now += 4 * HOUR;
  t.same(marked(), ['ahead']);
});
