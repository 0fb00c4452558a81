/**
 * A site with two uplinks: Arctic beside each line alone and beside the kernel's MPTCP. Prints Markdown.
 *
 *   node --import=tsx ops/bench/uplinks.ts [--pairs=equal,dsl+geo] [--seeds=1,2] [--ways=first,auto] [--works=one,first-dies]
 *                                          [--seconds=15] [--rounds=3] [--side-by-side=2] [--json=FILE] [--list]
 *
 * Needs root. `--seeds` draws a pair for each number, and replaces the default pairs. README.md has the method.
 */
import './lab-programs.ts';
import { setMaxListeners } from 'node:events';
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { choose, createSlots, measureRound, wholeNumber } from './lines/rounds.ts';
import { type Reference, type Result, table } from './lines/tables.ts';
import { describeMachine } from './machine.ts';
import { drawPair, PAIRS } from './uplinks/pairs.ts';
import { WAYS } from './uplinks/ways.ts';
import { WORKS } from './uplinks/works.ts';

/** The agents open their paths meanwhile. */
const SETTLE_MS = 5_000;

const { values: options } = parseArgs({
  options: {
    pairs: { type: 'string' },
    seeds: { type: 'string' },
    ways: { type: 'string' },
    works: { type: 'string' },
    seconds: { type: 'string', default: '15' },
    rounds: { type: 'string', default: '3' },
    'side-by-side': { type: 'string', default: '2' },
    json: { type: 'string' },
    list: { type: 'boolean', default: false },
  },
});

const count = (option: 'seconds' | 'rounds' | 'side-by-side') => wholeNumber(option, options[option]);
const [seconds, rounds, sideBySide] = [count('seconds'), count('rounds'), count('side-by-side')];
const drawn = (options.seeds?.split(',') ?? []).map(
  (seed) => [`seed ${seed}`, drawPair(wholeNumber('seeds', seed))] as const,
);
const pairs = [
  ...(drawn.length > 0 && options.pairs === undefined ? [] : choose('pairs', options, PAIRS)),
  ...drawn,
];
const works = choose('works', options, WORKS);
const worksOf = (way: string) => works.filter(([, { ways }]) => ways.includes(way));
const ways = choose('ways', options, WAYS).filter(([way]) => worksOf(way).length > 0);
if (options.list) process.exit();
if (ways.length === 0) throw new Error('nothing to run: none of these works applies to these ways');

const RATES: readonly Reference[] = [
  { name: 'the better line', ways: ['first', 'second'], of: Math.max },
  { name: 'the sum', ways: ['first', 'second'], of: (first, second) => first + second },
  { name: 'MPTCP', ways: ['mptcp'], of: Math.max },
];

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
// Each lab listens for the end of this process.
setMaxListeners(0, process);
const results: Result[] = [];
const slot = createSlots(sideBySide);
for (const [line, pair] of pairs) {
  process.stderr.write(`${line}: ${JSON.stringify(pair)}\n`);
  const labs = await Promise.all(ways.map(async ([way, create]) => ({ way, sites: await create(pair) })));
  await sleep(SETTLE_MS);
  await Promise.all(
    labs.map(async ({ way, sites }) => {
      const rows = worksOf(way).map(([work, { run }]) => ({
        run,
        result: { line, way, work, rounds: [] } as Result,
      }));
      results.push(...rows.map(({ result }) => result));
      for (let round = 0; round < rounds; round += 1)
        for (const { run, result } of rows) {
          await sites.drain();
          await slot(() => measureRound(result, () => run(sites, seconds)));
          if (options.json !== undefined) writeFileSync(options.json, JSON.stringify({ seconds, results }));
        }
    }),
  );
  await Promise.all(labs.map(({ sites }) => sites.lab.destroy()));
}

console.log(`${describeMachine()}\n${rounds} rounds of ${seconds} s, ${sideBySide} side by side`);
for (const [name, { title }] of works) {
  const rows = results.filter(({ work }) => work === name);
  if (rows.length > 0)
    console.log(`\n### ${title}\n\n${table(rows, { 'down, Mbit/s': RATES, 'up, Mbit/s': RATES })}`);
}
