/**
 * Measures every figure of ops/docs/performance.md, and rewrites its tables and its chart.
 *
 *   node --import=tsx ops/bench/figures.ts [--only=links,clean]
 *
 * Needs root and an idle machine. A section that fails keeps its old figures, and the exit code is 1.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ROOT } from '../lab/lab.ts';
import type { Round } from './figures/record.ts';
import { type Read, SECTIONS, type Section } from './figures/sections.ts';
import { choose } from './lines/rounds.ts';
import { describeMachine } from './machine.ts';

const PAGE = join(ROOT, 'ops/docs/performance.md');
const { values: options } = parseArgs({
  options: { only: { type: 'string' }, list: { type: 'boolean', default: false } },
});
const sections = choose('only', options, SECTIONS);
if (options.list) process.exit();

function run(file: string, argv: readonly string[], env = {}): void {
  const { status } = spawnSync(process.execPath, ['--import=tsx', file, ...argv], {
    cwd: ROOT,
    env: { ...process.env, ...env },
    stdio: 'inherit',
  });
  if (status !== 0) throw new Error(`${file} ended with ${status}`);
}

function measure({ command }: Section): Read {
  const directory = mkdtempSync(join(tmpdir(), 'arctic-figures-'));
  try {
    const [file = '', ...argv] = command.split(' ');
    const records = join(directory, 'rounds');
    run(`ops/bench/${file}`, argv, { ARCTIC_FIGURES: records });
    const lines = readFileSync(records, 'utf8').trim().split('\n');
    const rounds = lines.map((line): Round => JSON.parse(line));
    return (row, by, figure) => {
      const found = rounds.filter((one) => one.row === row && one.by === by && figure in one.figures);
      if (found.length === 0) throw new Error(`${file} has no figure "${figure}" of ${by} in "${row}"`);
      return found.map(({ figures }) => figures[figure] ?? Number.POSITIVE_INFINITY);
    };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/** The page has each part between `<!-- NAME -->` and `<!-- end -->`. */
function replacePart(name: string, text: string): void {
  const part = new RegExp(`(<!-- ${name} -->\n)[^]*?(<!-- end -->)`);
  const page = readFileSync(PAGE, 'utf8');
  if (!part.test(page)) throw new Error(`performance.md has no part "${name}"`);
  writeFileSync(
    PAGE,
    page.replace(part, (_, start, end) => `${start}\n${text}\n\n${end}`),
  );
}

const minutesSince = (ms: number): string => ((performance.now() - ms) / 60_000).toFixed(1);
const outcomes: string[] = [];
for (const [name, section] of sections) {
  const begun = performance.now();
  try {
    const text = section.write(measure(section));
    if (section.file === undefined) replacePart(name, text);
    else writeFileSync(join(ROOT, 'ops/docs', section.file), text);
    outcomes.push(`${name}: ${minutesSince(begun)} minutes`);
  } catch (error) {
    outcomes.push(`${name} failed: ${(error as Error).message}`);
    process.exitCode = 1;
  }
}
if (options.only === undefined) {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  replacePart('machine', `\`\`\`\nArctic ${version}\n${describeMachine()}\n\`\`\``);
}
spawnSync(join(ROOT, 'node_modules/.bin/biome'), ['format', '--write', 'ops/docs/throughput.json'], {
  cwd: ROOT,
});
run('ops/docs/generate.ts', []);
console.log(`${outcomes.join('\n')}\nall: ${minutesSince(0)} minutes`);
