import t from 'tap';
import { hasOtherSeeds, seeds } from '../seeds.ts';
import { runCrowdLife } from './crowd-life.ts';

/** A life of 1,000 hosts takes 3 GB and minutes. */
const LIVES =
  process.env['ARCTIC_LONG'] === '1'
    ? ([
        [200, seeds('1-2')],
        [1_000, seeds('1')],
      ] as const)
    : ([[50, seeds('1-2')]] as const);
t.setTimeout(14_400_000);

for (const [hosts, lives] of LIVES) {
  t.test(`crowds of ${hosts} hosts end in agreement`, async (t) => {
    let slowest = 0;
    let writes = 0;
    const met = new Map<string, number>();
    for (const seed of lives) {
      const { story, ...outcome } = runCrowdLife(hosts, seed);
      if (hasOtherSeeds) t.comment([...story, `writes ${outcome.writes}`].join('; '));
      slowest = Math.max(slowest, outcome.healedInMs);
      writes += outcome.writes;
      for (const line of story) {
        const kind = line
          .replace(/^\d+ /, '')
          .replace(/^\d+ hosts/, 'hosts')
          .replace(/ before host \d+/, '');
        met.set(kind, (met.get(kind) ?? 0) + 1);
      }
      if (outcome.converged && outcome.wrong.length === 0) continue;
      t.fail(`seed ${seed}`, { ...outcome, story });
    }
    t.comment(
      `${lives.length} lives, ${writes} writes; the slowest healed within ${slowest} ms of virtual time after peace`,
    );
    t.comment([...met].map(([kind, times]) => `${kind}: ${times}`).join(', '));
    t.ok(writes > 0);
  });
}
