/** Real KCP bundles on seeded pairs of lines under a virtual clock, beside each line alone. The receiver checks every byte. */
import { execFileSync } from 'node:child_process';
import type { Test } from 'tap';
import { createBuilder } from '../../fuzz/relay/build.ts';
import { seeds } from '../../seeds.ts';

type Load = Record<'both' | 'better' | 'sum' | 'echo' | 'betterEcho', number>;
type Death = Record<'pause' | 'bytesBefore' | 'bytesAfter' | 'activeMbit' | 'leastMbit', number>;
type Barred = Record<'received' | 'echoes' | 'bytesAfter' | 'receivedLater', number>;

const ADDS_UP = {
  'has 0.95 of the better line': ({ both, better }: Load) => both >= 0.95 * better,
  'has 0.9 of the sum': ({ both, sum }: Load) => both >= 0.9 * sum,
};
const TERMINAL = {
  'a terminal is about as fast as on the better line': ({ echo, betterEcho }: Load) =>
    echo <= 1.15 * betterEcho + 10,
};

/** `found`: further seeds by scene, which have shown a fault. */
export function judgePairs(t: Test, usual: string, found: Record<string, number[]> = {}): void {
  t.setTimeout(3_600_000);
  const builder = createBuilder();
  t.teardown(builder.remove);
  const program = builder.overAddon('uplinks', ['../../simulation/uplinks/simulate.cc']);

  function scene<Outcome>(name: string, word: string, promises: Record<string, (one: Outcome) => boolean>) {
    void t.test(name, async (t) => {
      const outcomes = [...seeds(usual), ...(found[word] ?? [])].map((seed) => ({
        seed,
        ...(JSON.parse(execFileSync(program, [word, `${seed}`], { encoding: 'utf8' })) as Outcome),
      }));
      for (const [promise, holds] of Object.entries(promises))
        t.same(
          outcomes.filter((one) => !holds(one)),
          [],
          promise,
        );
    });
  }

  scene('one download', 'one', { ...ADDS_UP, ...TERMINAL });
  scene('eight downloads', 'eight', { ...ADDS_UP, ...TERMINAL });
  scene('a line is throttled under a download', 'throttle', ADDS_UP);
  scene<Load>('both uplinks share one bottleneck', 'shared', {
    'has 0.9 of it': ({ both, better }) => both >= 0.9 * better,
  });
  scene<Load>('short transfers', 'objects', {
    'take at most a tenth longer than on the better line': ({ both, better }) => both <= 1.1 * better,
  });
  scene<Death>('a line under 100 ms dies silently', 'death', {
    'a terminal and a download pause for under a second': ({ pause }) => pause < 1_000,
  });
  scene<Death>('the active line has gaps of 300 ms, dies and returns', 'standby', {
    // The first burst on a line that was never measured fills a throttled SIM for seconds.
    'the standby takes over within a second': ({ pause, leastMbit }) =>
      pause < (leastMbit < 1 ? 4_000 : 1_000),
    'it carries nothing in the gaps': ({ bytesBefore, activeMbit }) => bytesBefore < 2_000 || activeMbit < 1,
    'it is left within 2 s': ({ bytesAfter }) => bytesAfter < 1_000,
  });
  scene<Barred>('the active line dies under a download that avoids the standby', 'barred', {
    'the terminal goes on': ({ echoes }) => echoes > 15,
    'the standby carries only the terminal': ({ received, echoes, bytesAfter }) =>
      received === 0 && bytesAfter < 5_000 + 1_000 * echoes,
    'the download continues when the line returns': ({ receivedLater }) => receivedLater > 100_000,
  });
}
