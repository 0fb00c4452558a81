import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/test/checks.ts';

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

t.test('an audit of the production dependencies sees every library in the bundle', async (t) => {
  const bundled: string[] = JSON.parse(read('dist/build.json')).packages;
  const locked = JSON.parse(read('package-lock.json')).packages;
  t.ok(bundled.includes('node_modules/fastify'));
  t.strictSame(
    bundled.filter((path) => locked[path].dev),
    [],
  );
});

t.test('LICENSE holds the license that package.json names', async (t) => {
  t.equal(JSON.parse(read('package.json')).license, 'Apache-2.0');
  t.match(read('LICENSE'), /^\s*Apache License\s+Version 2\.0/);
});
