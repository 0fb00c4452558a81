import t from 'tap';
import { parseSeeds } from '../../seeds.ts';

t.test('SEEDS takes lists, ranges, and a start for the usual count', async (t) => {
  t.strictSame(parseSeeds('0'), [0]);
  t.strictSame(parseSeeds('7,8', 5), [7, 8]);
  t.strictSame(parseSeeds('7,20-22'), [7, 20, 21, 22]);
  t.strictSame(parseSeeds('100+', 3), [100, 101, 102]);
});

t.test('a mistyped list is refused, because it would test nothing', async (t) => {
  for (const text of ['x', '7,', '9-3', '-1', '1.5', '1-999999999', '1 2'])
    t.throws(() => parseSeeds(text), /is not a list of seeds/, text);
});
