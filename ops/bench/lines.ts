/**
 * Arctic beside direct connections, WireGuard and kcptun, on emulated lines of the kinds that sites have. Prints Markdown.
 *
 *   node --import=tsx ops/bench/lines.ts [--lines=dsl,geo] [--ways=bbr,auto] [--works=one,eight] [--seconds=15] [--rounds=3]
 *                                        [--side-by-side=4] [--json=FILE] [--program=ANOTHER/dist/cli/main.js] [--list]
 *                                        [--capacity=DOWN,UP] [--seed=1] [--rtt=60] [--queue=800] [--jitter=0] [--loss=0]
 *   node --import=tsx ops/bench/lines.ts --overview
 *
 * Needs root. `--list` names the lines, ways and works; all run by default. `--overview` has other defaults: it runs real programs on
 * three lines, and prints one table for each line. README.md has the method.
 */
import './lab-programs.ts';
import { setMaxListeners } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import type { LinkOptions } from '../lab/lab.ts';
import { parseCapacity } from './lines/capacity.ts';
import { CLASS_LOADS } from './lines/classes.ts';
import { LINES, playing, runsAlone, vehicle } from './lines/kinds.ts';
import { PROGRAMS } from './lines/programs.ts';
import { choose, createSlots, measureRound, wholeNumber } from './lines/rounds.ts';
import { installPrograms } from './lines/servers.ts';
import { createSites, WAYS } from './lines/sites.ts';
import { overview, type Result, table } from './lines/tables.ts';
import { LOADS } from './lines/works.ts';
import { describeMachine } from './machine.ts';

/** The agents open their links and choose a transport meanwhile. */
const SETTLE_MS = 5_000;
const SET_UPS_AT_ONCE = 8;

const DEFAULTS = { seconds: '15', 'side-by-side': '4' };
const OVERVIEW = {
  lines: 'clean,long,leo',
  ways: 'cubic,bbr,wireguard,auto',
  works: 'page,short,rsync,queries,scp,git,http3,keys,call',
  seconds: '5',
  // With more, two slow cores become the bottleneck.
  'side-by-side': '1',
};

const { values } = parseArgs({
  options: {
    lines: { type: 'string' },
    ways: { type: 'string' },
    works: { type: 'string' },
    seconds: { type: 'string' },
    rounds: { type: 'string', default: '3' },
    'side-by-side': { type: 'string' },
    json: { type: 'string' },
    program: { type: 'string' },
    capacity: { type: 'string' },
    seed: { type: 'string', default: '1' },
    rtt: { type: 'string', default: '60' },
    queue: { type: 'string', default: '800' },
    jitter: { type: 'string', default: '0' },
    loss: { type: 'string', default: '0' },
    list: { type: 'boolean', default: false },
    overview: { type: 'boolean', default: false },
  },
});
const options = { ...(values.overview ? OVERVIEW : DEFAULTS), ...values };

function count(option: 'seconds' | 'rounds' | 'side-by-side' | 'seed' | 'rtt' | 'queue'): number {
  return wholeNumber(option, options[option]);
}

function amount(option: 'jitter' | 'loss'): number {
  if (!/^\d+(\.\d+)?$/.test(options[option])) throw new Error(`--${option} takes a number from 0`);
  return Number(options[option]);
}

/** Capacity files replace all other lines. */
function knownLines(): Readonly<Record<string, LinkOptions>> {
  const rest = {
    delayMs: count('rtt') / 2,
    queueMs: count('queue'),
    jitterMs: amount('jitter'),
    lossPercent: amount('loss'),
  };
  if (options.capacity === undefined) return { ...LINES, vehicle: vehicle(count('seed'), rest) };
  const [down, up, ...more] = options.capacity.split(',');
  if (!down || !up || more.length > 0) throw new Error('--capacity takes two files: DOWN,UP');
  const read = (file: string): number[] => parseCapacity(readFileSync(file, 'utf8'), file);
  return { file: playing({ down: read(down), up: read(up) }, rest) };
}

const [seconds, rounds, sideBySide] = [count('seconds'), count('rounds'), count('side-by-side')];
const ways = choose('ways', options, Object.fromEntries(WAYS.map((way) => [way, way]))).map(([way]) => way);
const works = choose('works', options, { ...LOADS, ...CLASS_LOADS, ...PROGRAMS });
const namesBoth = values.overview || (values.lines !== undefined && values.works !== undefined);
/** Unless the options name both lines and works, real programs run on the line `programs`, and loads on the others. */
const worksOn = (line: string) =>
  works.filter(([work]) => namesBoth || work in PROGRAMS === (line === 'programs'));
const lines = choose('lines', options, knownLines()).filter(([line]) => worksOn(line).length > 0);
if (options.list) process.exit();
if (lines.length === 0) throw new Error('nothing to run: name both --lines and --works');

const results: Result[] = [];

/** Builds all labs first, because starting agents would disturb a measurement. A lab drains while another has its slot. */
async function play(group: typeof lines, width: number): Promise<void> {
  const [setUp, measure] = [createSlots(SET_UPS_AT_ONCE), createSlots(width)];
  const program = options.program && resolve(options.program);
  const labs = await Promise.all(
    group.flatMap(([line, link]) =>
      ways.map(async (way) => {
        const rows = worksOn(line)
          .filter(([, { skips }]) => !skips?.includes(way))
          .map(([name, work]) => ({ work, result: { line, way, work: name, rounds: [] } as Result }));
        results.push(...rows.map(({ result }) => result));
        return setUp(async () => {
          const sites = await createSites(way, link, program);
          for (const prepare of new Set(rows.map(({ work }) => work.prepare))) await prepare?.(sites);
          return { rows, sites };
        });
      }),
    ),
  );
  if (labs.some(({ sites }) => sites.lab.agents.length > 0)) await sleep(SETTLE_MS);
  await Promise.all(
    labs.map(async ({ rows, sites }) => {
      for (let round = 0; round < rounds; round += 1) {
        for (const { work, result } of rows) {
          if (result.work === 'idle' && round > 0) continue;
          await sites.drain();
          const job = async (): Promise<void> => {
            sites.lab.rewindLink();
            await measureRound(result, () => work.run(sites, seconds));
            if (options.json !== undefined) writeFileSync(options.json, JSON.stringify({ seconds, results }));
          };
          await measure(job, work.weight?.(sites));
        }
      }
    }),
  );
  await Promise.all(labs.map(({ sites }) => sites.lab.destroy()));
}

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
// Each lab listens for the end of this process.
setMaxListeners(0, process);
installPrograms({
  ...(ways.includes('kcptun') && { 'kcptun-server': 'kcptun' }),
  ...(ways.includes('wireguard') && { wg: 'wireguard-tools', 'wireguard-go': 'wireguard-go' }),
  ...Object.assign({}, ...lines.flatMap(([line]) => worksOn(line).map(([, work]) => work.packages))),
});
await play(
  lines.filter(([, link]) => !runsAlone(link)),
  sideBySide,
);
await play(
  lines.filter(([, link]) => runsAlone(link)),
  1,
);

console.log(`${describeMachine()}\n${rounds} rounds of ${seconds} s, ${sideBySide} side by side`);
const titles = new Map(works.map(([name, { title }]) => [name, title]));
if (options.overview) {
  for (const [name] of lines)
    console.log(
      `\n${overview(
        name,
        results.filter(({ line }) => line === name),
        titles,
      )}`,
    );
} else {
  for (const [name, title] of titles) {
    const rows = results.filter(({ work }) => work === name);
    if (rows.length > 0) console.log(`\n### ${title}\n\n${table(rows)}`);
  }
}
