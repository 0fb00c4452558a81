import t from 'tap';
import { isOlder } from '../../../src/vocabulary/version.ts';

t.test('versions are compared as numbers', async (t) => {
  for (const version of ['1.5.0', 'v1.10.0', 'v2.0.0', 'v1.5.1+build'])
    t.notOk(isOlder(version, '1.5.0'), version);
  for (const version of ['', 'next', 'v1.5', 'v1.4.99', 'v0.50.0']) t.ok(isOlder(version, '1.5.0'), version);
});
