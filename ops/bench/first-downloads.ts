/**
 * The first download of agents that have just started, many times over, on a lossy link. Shows a rare bad start.
 *
 *   node --import=tsx ops/bench/first-downloads.ts [--count=30] [--seconds=4] [--transport=tcp] [--mbit=200] [--rtt=100] [--loss=5]
 *                                                  [--side-by-side=1] [--seed=1] [--program=ANOTHER/dist/cli/main.js]
 *
 * Needs root. README.md has the method.
 */
import './lab-programs.ts';
import { setMaxListeners } from 'node:events';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { eventually } from '../../test/e2e/scenes/cluster.ts';
import { measureRound, wholeNumber } from './lines/rounds.ts';
import { createSites, type Sites, TRANSPORTS } from './lines/sites.ts';
import type { Result } from './lines/tables.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

/** The agents finish their start meanwhile. */
const SETTLE_MS = 1_000;

const option = (value: number | string) => ({ type: 'string', default: String(value) }) as const;
const { values: options } = parseArgs({
  options: {
    count: option(30),
    seconds: option(4),
    transport: option('tcp'),
    mbit: option(200),
    rtt: option(100),
    loss: option(5),
    'side-by-side': option(1),
    seed: option(1),
    program: { type: 'string' },
  },
});
const number = (name: Exclude<keyof typeof options, 'transport' | 'program'>): number =>
  wholeNumber(name, options[name]);
const [count, seconds, way] = [number('count'), number('seconds'), options.transport];
const link = {
  rateMbit: number('mbit'),
  delayMs: number('rtt') / 2,
  lossPercent: number('loss'),
  queueMs: 50,
};
if (!TRANSPORTS.includes(way)) throw new Error(`--transport has no ${way}; choose from ${TRANSPORTS}`);

/** An agent keeps its model of a link only in memory. The kernel's TCP metrics outlive it. */
async function restart({ lab }: Sites): Promise<void> {
  const flush = () =>
    Promise.all(lab.hosts.map(({ name }) => lab.exec(name, ['ip', 'tcp_metrics', 'flush', 'all'])));
  await Promise.all(lab.agents.map((agent) => agent.stop()));
  await flush();
  await Promise.all(['entry', 'exit'].map((host) => lab.restartAgent(host)));
}

const untilCarried = (sites: Sites): Promise<boolean> =>
  eventually(
    'the service carries one byte',
    async () => (await sites.load('get', 1, 1)).errors === 0,
    60_000,
  );

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';
// Each lab listens for the end of this process.
setMaxListeners(0, process);
const labs = await Promise.all(
  Array.from({ length: Math.min(count, number('side-by-side')) }, (_, index) =>
    createSites(way, { ...link, seed: number('seed') + index }, options.program && resolve(options.program)),
  ),
);
const line = `${link.rateMbit} Mbit/s, ${options.rtt} ms, ${link.lossPercent} % loss`;
const result: Result = { line, way, work: 'first download', rounds: [] };
// The labs move in step, because starting agents would disturb a download.
while (result.rounds.length < count) {
  const batch = labs.slice(0, count - result.rounds.length);
  if (result.rounds.length > 0) await Promise.all(batch.map(restart));
  await Promise.all(batch.map(untilCarried));
  await sleep(SETTLE_MS);
  await Promise.all(
    batch.map((sites) =>
      measureRound(result, async () => {
        const { mbit, errors } = await sites.load('down', 1, seconds);
        return { mbit, errors };
      }),
    ),
  );
}
await Promise.all(labs.map(({ lab }) => lab.destroy()));

const column = (name: string): number[] => result.rounds.map((figures) => figures[name] ?? Number.NaN);
const rates = column('mbit');
const [slowest, middle] = [Math.min(...rates), median(rates)];
console.log(`${describeMachine()}\n${count} first downloads of ${seconds} s over ${way}; ${line}\n`);
console.log(`Mbit/s: ${rates.map((rate) => rate.toFixed(1)).join(' ')}`);
console.log(
  `median ${middle.toFixed(1)}, slowest ${slowest.toFixed(1)}, slowest to median ${(slowest / middle).toFixed(2)}`,
);
console.log(
  `${column('errors').filter(Boolean).length} failed; machine ${median(column('machine busy, %')).toFixed(0)} % busy`,
);
