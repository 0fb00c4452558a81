/** The soak's choices, on a virtual clock with one test at a time. */
import t from 'tap';
import { STOPPED } from '../../../ops/test/results.ts';
import { chooseRuns, newSeeds, subjectOf } from '../../../ops/test/soak-choice.ts';
import { parseName } from '../../../ops/test/variants.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';

const MINUTE = 60_000;
const file = (name) => `test/${name}.test.ts`;

function createHost(minutesOf, fails = () => false) {
  const { fraction } = seededRandom(1);
  const record = [];
  let now = 0;
  return function soak(queues, minutes) {
    const end = now + minutes * MINUTE;
    const ended = [];
    for (const name of chooseRuns(queues, {
      random: fraction,
      msLeft: () => end - now,
      record: () => record,
    })) {
      const needed = minutesOf(name) * MINUTE;
      const ms = Math.min(needed, end - now);
      now += ms;
      const [inputs, passed] = ms < needed ? [STOPPED, false] : ['tree', !fails(name)];
      record.push({ name, inputs, passed, ms, at: new Date(now).toISOString() });
      ended.push(ms < needed ? `stopped ${name}` : name);
    }
    return ended;
  };
}

t.test('short soaks take turns, so that every file runs before any runs again', async (t) => {
  const soak = createHost(() => 10);
  const subjects = Array.from({ length: 12 }, (_, at) => file(at));
  const round = () =>
    [1, 2, 3, 4]
      .flatMap(() => soak([{ share: 1, subjects }], 30.001))
      .filter((name) => subjects.includes(name));
  const first = round();
  t.strictSame(first.toSorted(), subjects.toSorted());
  t.strictSame(round(), first, 'the one that has waited longest goes first');
});

t.test('the queues get their shares of the time, and each search gets new seeds', async (t) => {
  const soak = createHost((name) => (name.includes('SEEDS') ? 1 : 5));
  const others = Array.from({ length: 50 }, (_, at) => file(at));
  const ran = soak(
    [
      { share: 2, subjects: others },
      { share: 1, subjects: ['a', 'b'].map(file).map(newSeeds) },
    ],
    150.5,
  );
  const countOf = (name) => ran.filter((one) => subjectOf(one) === newSeeds(file(name))).length;
  t.strictSame(
    [ran.filter((name) => others.includes(name)).length, countOf('a'), countOf('b')],
    [20, 25, 25],
  );
  t.equal(new Set(ran).size, ran.length);
  t.match(parseName(ran.find((name) => name.includes('SEEDS'))).variant.variables, { SEEDS: /^\d+\+$/ });
});

t.test('a search that has failed rests until the next soak', async (t) => {
  const soak = createHost(
    () => 1,
    (name) => name.startsWith(file('a')),
  );
  const queues = [{ share: 1, subjects: ['a', 'b'].map(file).map(newSeeds) }];
  for (const _ of [1, 2]) t.equal(soak(queues, 10).filter((name) => name.startsWith(file('a'))).length, 1);
});

t.test('a file that did not fit waits for a longer soak', async (t) => {
  const soak = createHost(() => 45);
  const queues = [{ share: 1, subjects: [file('day')] }];
  t.strictSame(
    [30, 30, 60].map((minutes) => soak(queues, minutes)),
    [[`stopped ${file('day')}`], [], [file('day')]],
  );
});
