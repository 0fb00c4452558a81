/** The state machine of a path (src/native/path/state.h) on seeded lines, ten minutes each. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';

const directory = mkdtempSync(join(tmpdir(), 'arctic-path-'));
t.teardown(() => rmSync(directory, { recursive: true }));
const program = join(directory, 'simulate');
const source = fileURLToPath(new URL('./path/simulate.cc', import.meta.url));
execFileSync('g++', ['-std=c++17', '-O1', '-Wall', '-Wextra', '-Werror', source, '-o', program]);

type Outcome = Record<
  'rtt' | 'links' | 'faults' | 'closed' | 'givenUp' | 'gone' | 'pause' | 'shortestGapDown' | 'longestGapUp',
  number
>;

function scene(name: string, word: string, promises: Record<string, (outcome: Outcome) => boolean>): void {
  t.test(name, async (t) => {
    const outcomes = Array.from({ length: word === 'slow' ? 10 : 60 }, (_, seed) => ({
      seed,
      ...(JSON.parse(execFileSync(program, [word, `${seed}`], { encoding: 'utf8' })) as Outcome),
    }));
    const kept = { 'no flow is given up': (one: Outcome) => one.givenUp + one.gone === 0, ...promises };
    for (const [promise, holds] of Object.entries(kept))
      t.same(
        outcomes.filter((one) => !holds(one)),
        [],
        promise,
      );
  });
}

const OUTAGES: Record<string, (outcome: Outcome) => boolean> = {
  'links are replaced': ({ closed }) => closed > 0,
  'flows move again within 2.5 s and six round trips': ({ pause, rtt }) => pause <= 2_500 + 6 * rtt,
  'a gap under 10 s is not down': ({ shortestGapDown }) => shortestGapDown >= 10_000,
  'one of 13 s is': ({ longestGapUp }) => longestGapUp < 13_000,
};

scene('gaps that TCP gets over', 'blips', {
  'cost no link': ({ closed, faults }) => closed === 0 && faults > 0,
});
scene('gaps of up to a minute', 'gaps', OUTAGES);
scene('a NAT forgets the links, or the peer moves', 'moves', OUTAGES);
scene('hundreds of links on a line that loses up to half', 'slow', {
  'few are taken for dead': ({ closed, links }) => closed < 2 * links,
  'the path is never down': ({ shortestGapDown }) => shortestGapDown > 600_000,
});
