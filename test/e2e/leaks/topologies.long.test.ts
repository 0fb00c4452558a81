import t from 'tap';
import { TOPOLOGIES } from '../topologies/table.ts';
import { findLeaks } from './invented.ts';

t.jobs = 2;
for (const [at, [name, topology]] of Object.entries(TOPOLOGIES).entries())
  t.test(name, { timeout: 900_000 }, async (t) => {
    t.strictSame(await findLeaks(t, 30 + at, undefined, topology), {});
  });
