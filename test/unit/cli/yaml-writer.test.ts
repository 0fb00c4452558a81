import t from 'tap';
import { largeToYaml, toYaml } from '../../../cli/output/yaml-writer.ts';
import fc from '../../properties.ts';

t.test('large data is written as the library writes it', async (t) => {
  const { tree } = fc.letrec((tie) => ({
    tree: fc.dictionary(fc.constantFrom('id', 'name', 'dest_cidr'), tie('node')),
    node: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(
        null,
        true,
        0,
        1.5,
        '',
        'no',
        '--- a',
        '2026-01-01',
        '::/0',
        'a: b',
        'a\nb',
        '\r'.repeat(50),
      ),
      fc.string({ unit: 'binary-ascii' }),
      fc.array(tie('node'), { maxLength: 3 }),
      tie('tree'),
    ),
  }));
  const trees = await fc.sample(tree, { numRuns: 300, seed: 1 });
  t.same(trees.map(largeToYaml), trees.map(toYaml));
});
