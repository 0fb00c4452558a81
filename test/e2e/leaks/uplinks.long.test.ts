import t from 'tap';
import { findLeaks } from './invented.ts';

t.jobs = 2;
t.setTimeout(1_800_000);
for (const [seed, entry] of [
  [42, 'public'],
  [44, 'cgnat'],
] as const)
  t.test(`two uplinks at each end, the entry's ${entry}`, { timeout: 900_000 }, async (t) => {
    t.strictSame(
      await findLeaks(t, seed, undefined, { lines: { entry, exit: 'public' }, uplinks: true }),
      {},
    );
  });
