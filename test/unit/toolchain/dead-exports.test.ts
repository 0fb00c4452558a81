import t from 'tap';
import { deadExports } from '../../../ops/test/dead-exports.ts';

t.test('an export is dead unless its module or an importer uses it', async (t) => {
  const names = ['imported', 'lazy', 'local', 'tested', 'commented', 'namesake'];
  const sources = {
    'src/a.ts': `${names.map((name) => `export const ${name} = 1;\n`).join('')}use(local);`,
    'src/b.ts': "import { imported } from './a.ts';\n/** commented */",
    'cli/c.ts': "(await import('../src/a.ts')).lazy;",
    'cli/d.ts': 'const namesake = 2;',
    'test/a.test.ts': "import { tested } from '../src/a.ts';\nimport { lab } from './lab.ts';",
    'test/lab.ts': 'export function lab() {}\nexport type Spare = 1;',
  };
  t.same(deadExports(new Map(Object.entries(sources))), [
    'src/a.ts: tested is not used outside tests',
    'src/a.ts: commented is not used outside tests',
    'src/a.ts: namesake is not used outside tests',
    'test/lab.ts: Spare is not used',
  ]);
});
