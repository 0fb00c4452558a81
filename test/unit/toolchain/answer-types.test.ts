import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { checkTypes, ROOT } from '../../../ops/test/checks.ts';

/** Schema file, field, and the command file that prints it. */
const PLANTED = [
  ['services', 'carried_by', 'services'],
  ['routes', 'route_ids', 'routes'],
  ['peers', 'last_seen_at', 'peers'],
  ['traffic', 'congestion_control', 'flows'],
] as const;

t.test('a field renamed in a schema does not compile until the CLI follows', async (t) => {
  const root = mkdtempSync(join(tmpdir(), `arctic-${process.pid}-tree-`));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  for (const name of ['events', 'projections', 'src', 'cli', 'package.json'])
    cpSync(join(ROOT, name), join(root, name), {
      recursive: true,
      filter: (path) => !path.endsWith('/native/build'),
    });
  symlinkSync(join(ROOT, 'node_modules'), join(root, 'node_modules'));
  const include = PLANTED.map(([, , command]) => `cli/commands/${command}.ts`);
  writeFileSync(
    join(root, 'tsconfig.json'),
    JSON.stringify({ extends: join(ROOT, 'tsconfig.json'), include }),
  );
  for (const [schema, field] of PLANTED) {
    const path = join(root, `src/api/schemas/${schema}.ts`);
    writeFileSync(path, readFileSync(path, 'utf8').replace(`${field}:`, 'renamed:'));
  }
  const { passed, report } = await checkTypes.run(root);
  t.notOk(passed);
  for (const [, field, command] of PLANTED)
    t.match(report, new RegExp(`^cli/commands/${command}\\.ts.*error.*${field}`, 'm'), field);
});
