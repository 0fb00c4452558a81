import t from 'tap';
import { judge, type Round } from '../../../ops/bench/compare/verdict.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';

/** The fraction of 1,000 comparisons that name a figure. Both programs meet the same load of the machine, and a noise of their own. */
function named(factor, rounds, noise) {
  const { fraction } = seededRandom(1);
  const jitter = () => 1 + noise * (fraction() + fraction() + fraction() - 1.5) * 2;
  const round = (): Round => {
    const machine = 500 + 500 * fraction();
    return [machine * jitter(), machine * factor * jitter()];
  };
  const verdicts = Array.from({ length: 1_000 }, () => judge(Array.from({ length: rounds }, round), 'more'));
  return verdicts.filter(({ fell }) => fell).length / verdicts.length;
}

t.test('a lost tenth is named, and equal programs rarely are', async (t) => {
  t.ok(named(0.9, 13, 0.05) > 0.95);
  t.ok(named(0.9, 3, 0.005) > 0.95);
  for (const rounds of [3, 9, 13]) t.ok(named(1, rounds, 0.1) < 0.04, `${rounds} rounds`);
  t.equal(named(1.1, 9, 0.05), 0, 'a gain is no loss');
});

t.test('a longer time is a loss', async (t) => {
  const rounds: Round[] = Array(3).fill([4, 5]);
  t.match(judge(rounds, 'less'), { ratio: 0.8, fell: true });
  t.match(judge(rounds, 'more'), { ratio: 1.25, fell: false });
});

t.test('a failed work is a loss, unless the release fails too', async (t) => {
  t.ok(judge(Array(3).fill([4, Infinity]), 'less').fell);
  t.ok(judge(Array(3).fill([4, 0]), 'more').fell);
  t.match(judge(Array(3).fill([Infinity, Infinity]), 'less'), { ratio: 1, fell: false });
});
