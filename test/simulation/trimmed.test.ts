/** The model of a line under TCP links, on seeded lines that change during a long transfer. */
import { execFileSync } from 'node:child_process';
import t from 'tap';
import { createBuilder } from '../fuzz/relay/build.ts';
import { seededRandom } from './virtual-clock.ts';

const builder = createBuilder();
t.teardown(() => builder.remove());
const program = builder.overAddon('trimmed', ['../../simulation/line/trimmed.cc']);

type Between = (least: number, most: number) => number;

function* cases(change: (between: Between, line: { rtt: number }) => object) {
  for (let seed = 1; seed <= 60; seed += 1) {
    const chance = seededRandom(seed).fraction;
    const between: Between = (least, most) => least * (most / least) ** chance();
    const line = {
      megabits: between(10, 300),
      rtt: between(20, 300),
      before: 0,
      after: 0,
      longer: 0,
      policed: 1,
    };
    const { megabits, rtt, before, after, longer, policed } = { ...line, ...change(between, line) };
    const input = [seed, megabits, rtt, before, after, longer, policed].join(' ');
    yield { input, after, ...JSON.parse(execFileSync(program, { input, encoding: 'utf8' })) };
  }
}

t.test('a line that begins to lose packets stays full', async (t) => {
  for (const { input, use } of cases((between) => ({ after: between(0.002, 0.15) })))
    t.ok(use > 0.8, input, { use });
});

t.test('a path that becomes a little longer does not starve the links', async (t) => {
  for (const { input, use } of cases((between, { rtt }) => ({
    longer: between(1, 2.5) * Math.max(16, rtt / 8),
  })))
    t.ok(use > 0.7, input, { use });
});

t.test("a policer's loss does not pass for the line's own when its rate falls", async (t) => {
  const policed = (between: Between) => ({ megabits: between(30, 900), policed: between(0.1, 0.9) });
  for (const { input, use, refused } of cases(policed))
    t.ok(use > 0.8 && refused < 0.12, input, { use, refused });
});

t.test('the first round trip of a transfer does not erase the known loss', async (t) => {
  const lossy = (between: Between) => {
    const loss = between(0.02, 0.15);
    return { before: loss, after: loss };
  };
  for (const { input, after, ownLoss } of cases(lossy)) t.ok(ownLoss > after / 3, input, { ownLoss });
});

t.test('throttled datagrams do not slow the links down while either host keeps them apart', async (t) => {
  const output = execFileSync(builder.overAddon('apart', ['../../simulation/line/apart.cc']), {
    encoding: 'utf8',
  });
  const [shared, own, again, peers] = output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  for (const phase of [shared, again]) t.ok(phase.tcp < 25, 'one model holds TCP back', phase);
  for (const phase of [own, peers]) t.ok(phase.tcp > 40 && phase.udp < 4, 'each has its own rate', phase);
  t.same([own.asks, peers.asks], [1, 0], "the peer's wish is not sent back");
});
