/**
 * Compares this tree with the last release, and names each figure that has become worse by more than its noise. It then exits with 1.
 *
 *   node --import=tsx ops/bench/compare.ts [--scenes=clean,dsl] [--with=1.8.0] [--list]
 *
 * `--with` takes the `dist/cli/main.js` of another build. Needs root and `npm run build`. README.md has the method.
 */
import './lab-programs.ts';
import { setMaxListeners } from 'node:events';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ROOT } from '../lab/lab.ts';
import { LAST_RELEASE, optimizedRelease } from '../lab/release.ts';
import { type Row, SCENES, type Scene } from './compare/scenes.ts';
import { judge, type Round, type Verdict } from './compare/verdict.ts';
import { choose, createSlots } from './lines/rounds.ts';
import { installPrograms } from './lines/servers.ts';
import type { Sites } from './lines/sites.ts';
import { markdown, show } from './lines/tables.ts';
import type { Figures } from './lines/works.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

/** The agents open their links and choose a transport meanwhile. */
const SETTLE_MS = 5_000;
/** A row with a lower ratio gets further rounds, which tell a loss from chance. */
const SUSPECT_RATIO = 0.95;
const MAX_FURTHER_ROUNDS = 6;
/** Of the whole machine, for all further rounds. The first rounds take about eleven minutes. */
const FURTHER_MS = 180_000;

const { values: options } = parseArgs({
  options: {
    scenes: { type: 'string' },
    with: { type: 'string', default: LAST_RELEASE },
    list: { type: 'boolean', default: false },
  },
});
const scenes = choose('scenes', options, SCENES);
if (options.list) process.exit();

type Both<T> = readonly [release: T, tree: T];
interface Finding extends Verdict {
  readonly name: string;
  readonly rounds: readonly Round[];
}

async function runRound(
  scene: Scene,
  { work }: Row,
  labs: Both<Sites>,
  round: number,
): Promise<Both<Figures>> {
  const run = (sites: Sites): Promise<Figures> => {
    sites.lab.rewindLink();
    return work.run(sites, scene.seconds);
  };
  await Promise.all(labs.map((sites) => sites.drain()));
  const [release, tree] = labs;
  if (scene.share < 1) return Promise.all([run(release), run(tree)]);
  if (round % 2 === 0) return [await run(release), await run(tree)];
  const first = await run(tree);
  return [await run(release), first];
}

function findingsOf(name: string, { figures }: Row, results: readonly Both<Figures>[]): Finding[] {
  return Object.entries(figures).map(([figure, better]) => {
    const read = (one: Figures): number => {
      const value = one[figure] ?? Number.NaN;
      if (Number.isNaN(value)) throw new Error(`${name} gave no "${figure}": ${JSON.stringify(one)}`);
      return value;
    };
    const rounds = results.map(([release, tree]): Round => [read(release), read(tree)]);
    return { name: `${name}: ${figure}`, rounds, ...judge(rounds, better) };
  });
}

let furtherMs = FURTHER_MS;

async function measure(name: string, scene: Scene, row: Row, labs: Both<Sites>): Promise<Finding[]> {
  const results: Both<Figures>[] = [];
  for (let round = 0; ; round += 1) {
    const begun = performance.now();
    results.push(await runRound(scene, row, labs, round));
    if (round >= scene.rounds) furtherMs -= (performance.now() - begun) * Math.max(scene.share, 0.5);
    const findings = findingsOf(name, row, results);
    const further = results.length - scene.rounds;
    const isSuspect = findings.some(({ ratio, fell }) => fell || ratio < SUSPECT_RATIO);
    if (further >= 0 && (!isSuspect || further === MAX_FURTHER_ROUNDS || furtherMs <= 0)) return findings;
  }
}

async function play(name: string, scene: Scene, programs: Both<string>): Promise<Finding[]> {
  const begun = performance.now();
  const labs = await Promise.all([scene.create(programs[0]), scene.create(programs[1])]);
  try {
    for (const prepare of new Set(scene.rows.map(({ work }) => work.prepare)))
      await Promise.all(labs.map((sites) => prepare?.(sites)));
    await sleep(SETTLE_MS);
    const findings: Finding[] = [];
    for (const row of scene.rows) findings.push(...(await measure(`${name}, ${row.name}`, scene, row, labs)));
    process.stderr.write(`${name}: ${((performance.now() - begun) / 1_000).toFixed(0)} s\n`);
    return findings;
  } finally {
    await Promise.all(labs.map(({ lab }) => lab.destroy()));
  }
}

const percent = (fraction: number): string => `${(100 * fraction).toFixed(0)} %`;

const cellsOf = ({ name, rounds, ratio, noise, fell }: Finding): string[] => [
  name,
  show(median(rounds.map(([release]) => release))),
  show(median(rounds.map(([, tree]) => tree))),
  fell ? `**${ratio.toFixed(2)}**` : ratio.toFixed(2),
  percent(noise),
  String(rounds.length),
];

const release = options.with === LAST_RELEASE ? LAST_RELEASE : undefined;
const [other = ''] = release === undefined ? [resolve(options.with)] : await optimizedRelease(release);
installPrograms(
  Object.assign({}, ...scenes.flatMap(([, { rows }]) => rows.map(({ work }) => work.packages))),
);
// Each lab listens for the end of this process.
setMaxListeners(0, process);
const [slot, begun] = [createSlots(1), performance.now()];
const played = scenes.map(([name, scene]) =>
  slot(() => play(name, scene, [other, resolve(ROOT, 'dist/cli/main.js')]), scene.share),
);
const findings = (await Promise.all(played)).flat();
const fallen = findings.filter(({ fell }) => fell);

console.log(`${describeMachine()}\n${((performance.now() - begun) / 60_000).toFixed(1)} minutes\n`);
console.log(
  markdown(['figure', options.with, 'this tree', 'ratio', 'noise', 'rounds'], findings.map(cellsOf)),
);
console.log(
  `\nBelow a ratio of 1, this tree is worse. Fell by more than the noise: ${fallen.length} of ${findings.length}.`,
);
for (const { name, ratio, noise } of fallen)
  console.log(`- ${name}: ${ratio.toFixed(2)}, noise ${percent(noise)}`);
process.exitCode = fallen.length > 0 ? 1 : 0;
