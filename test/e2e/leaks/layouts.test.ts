import t from 'tap';
import { seeds } from '../../seeds.ts';
import { findLeaksInLayout, inventLayout } from './layouts.ts';

for (const seed of seeds('1'))
  t.test(`seed ${seed}: ${JSON.stringify(inventLayout(seed).shape)}`, { timeout: 900_000 }, async (t) => {
    t.strictSame(await findLeaksInLayout(t, seed), {});
  });
