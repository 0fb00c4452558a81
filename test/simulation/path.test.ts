/** The state machine of a path (src/native/path/state.h) on seeded lines, over TCP and over KCP. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { compileProgram } from '../../ops/lab/compiler.ts';

const directory = mkdtempSync(join(tmpdir(), 'arctic-path-'));
t.teardown(() => rmSync(directory, { recursive: true }));

type Promises<Outcome> = Record<string, (outcome: Outcome) => boolean>;

/** Builds a simulator. Its scenes all keep the promises `always`. */
function scenesOf<Outcome>(file: string, seeds: number, always: Promises<Outcome>) {
  const program = join(directory, file);
  const source = fileURLToPath(new URL(`./path/${file}.cc`, import.meta.url));
  compileProgram('g++', ['-std=c++17', '-O1', '-Wall', '-Wextra', '-Werror'], [source], program);
  return (name: string, word: string, promises: Promises<Outcome>): void =>
    void t.test(name, async (t) => {
      const outcomes = Array.from({ length: word === 'slow' ? 10 : seeds }, (_, seed) => ({
        seed,
        ...(JSON.parse(execFileSync(program, [word, `${seed}`], { encoding: 'utf8' })) as Outcome),
      }));
      for (const [promise, holds] of Object.entries({ ...always, ...promises }))
        t.same(
          outcomes.filter((one) => !holds(one)),
          [],
          promise,
        );
    });
}

type Shared = 'rtt' | 'faults' | 'pause' | 'shortestGapDown' | 'longestGapUp';
type OverTcp = Record<
  Shared | 'links' | 'closed' | 'givenUp' | 'gone' | 'shortestGapShown' | 'longestGapHidden',
  number
>;
type OverKcp = Record<Shared | 'left' | 'away', number>;

const scene = scenesOf<OverTcp>('simulate', 60, {
  'no flow is given up': (one) => one.givenUp + one.gone === 0,
});

const OUTAGES: Promises<OverTcp> = {
  'links are replaced': ({ closed }) => closed > 0,
  'flows move again within 2.5 s and six round trips': ({ pause, rtt }) => pause <= 2_500 + 6 * rtt,
  'a gap under 10 s is not down': ({ shortestGapDown }) => shortestGapDown >= 10_000,
  'one of 13 s is': ({ longestGapUp }) => longestGapUp < 13_000,
  'operators see no gap under 1.5 s': ({ shortestGapShown }) => shortestGapShown >= 1_500,
  'they see one of 5 s': ({ longestGapHidden }) => longestGapHidden < 5_000,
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

const kcpScene = scenesOf<OverKcp>('kcp', 15, {
  'the flow pauses for 2.5 s at most': ({ pause, faults }) => pause <= 2_500 && faults > 0,
  'a gap under 12 s is not down': ({ shortestGapDown }) => shortestGapDown >= 12_000,
});
const STAYS: Promises<OverKcp> = { 'the flow stays on KCP': ({ left }) => left === 0 };

kcpScene('gaps that KCP gets over', 'blips', STAYS);
kcpScene('a throttle drops four of five datagrams', 'throttle', STAYS);
kcpScene('UDP has gaps of up to a minute', 'gaps', {
  'the flow is back on KCP within 5.5 s and a round trip': ({ away, rtt }) => away <= 5_500 + rtt,
  'a gap of 15 s is down': ({ longestGapUp }) => longestGapUp < 15_000,
});
kcpScene('a NAT forgets the association, or the peer moves', 'moves', {
  'the flow is back on KCP within 11 s': ({ away, left, faults }) => away <= 11_000 && left >= faults - 1,
});
kcpScene('UDP has a gap every few seconds', 'flaps', {
  'the flow moves ever less often': ({ left, faults }) => left <= 20 && faults > 200,
});

type Sizes = Record<'rtt' | 'rounds' | 'tooWide' | 'tooNarrow' | 'unshut' | 'named' | 'shut', number>;
const sizeScene = scenesOf<Sizes>('size', 20, {});
sizeScene('the narrowest hop changes', 'hops', {
  'segments fit within 3 s and 14 round trips': ({ tooWide, rtt }) => tooWide <= 3_000 + 14 * rtt,
  'they grow again within 17 minutes': ({ tooNarrow }) => tooNarrow <= 17 * 60_000,
  'a path for handshakes alone is down within 30 s': ({ unshut }) => unshut <= 30_000,
});
sizeScene('a wide line loses up to 15 %, and raises doubts all the time', 'lossy', {
  'it is hardly ever called narrow': ({ named }) => named < 0.01,
  'it is never down': ({ shut }) => shut === 0,
  'it gets a round of probes in 16 s at most': ({ rounds }) => rounds <= (6 * 3_600) / 16 + 5,
});

type AtRest = Record<'sharers' | 'bytes' | 'gap' | 'linked', number>;
const restScene = scenesOf<AtRest>('rest', 8, {
  'the line costs 2.5 MB a day at most': ({ bytes }) => bytes <= 2_500_000,
});
restScene('up to 200 paths share a standby', 'works', {
  'one of up to 16 is probed every two minutes': ({ gap, sharers }) => sharers > 16 || gap <= 120,
  'up to four always have a link': ({ linked, sharers }) => sharers > 4 || linked > 0.99,
});
restScene('the standby is dead', 'dead', {
  'one of up to 16 is tried every two minutes': ({ gap, sharers }) => sharers > 16 || gap <= 120,
});
restScene('a portal takes every dial', 'portal', {});
restScene('a NAT forgets every link', 'forgets', {});

type Spread = Record<'flows' | 'moves' | 'detourMs' | 'ofBest' | 'ofSum' | 'slowest', number>;
const spreadScene = scenesOf<Spread>('choice', 150, {
  'a first flow has at most 20 ms more than the least delay': ({ detourMs }) => detourMs <= 20,
  'the moves end': ({ moves, flows }) => moves <= 2 * flows + 6,
  'the flows have most of the best line': ({ ofBest }) => ofBest >= 0.75,
  'sixteen have 0.9 of the sum': ({ ofSum, flows }) => flows < 16 || ofSum >= 0.9,
  'no flow has under 0.45 of its share of the best line alone': ({ slowest }) => slowest >= 0.45,
});
spreadScene('busy flows spread over lines of known rates', 'known', {});
spreadScene('they find the rates out', 'unknown', {});
