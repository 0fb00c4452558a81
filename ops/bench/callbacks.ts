/**
 * An exit that only dials out, beside one that can be dialed, in turns. Needs root and `npm run build`; takes four minutes.
 *
 *   node --import=tsx ops/bench/callbacks.ts [--rounds=5]
 */
import './lab-programs.ts';
import { parseArgs } from 'node:util';
import { eventually } from '../../test/e2e/scenes/cluster.ts';
import { describeMachine } from './machine.ts';
import { median, spread } from './statistics.ts';
import { type Contender, createTcpLab, type TcpLab } from './tcp-lab.ts';

const ROUNDS = Number(parseArgs({ options: { rounds: { type: 'string', default: '5' } } }).values.rounds);
if (!Number.isInteger(ROUNDS) || ROUNDS < 1) throw new Error('--rounds takes a whole number from 1');
const LINKS = { clean: undefined, '60 ms': { rateMbit: 200, delayMs: 30, queueMs: 50 } } as const;
const WORKS: Readonly<Record<string, (lab: TcpLab, way: Contender) => Promise<number>>> = {
  'download, Mbit/s': async (lab, way) => (await lab.load(way, 'down', 1, 2)).mbit,
  'first byte, ms': async (lab, way) => (await lab.load(way, 'get', 100, 9)).p50,
};
const ONLY_OUT = `table inet only_out {
  chain in { type filter hook input priority 0; udp sport 61000 ct direction reply counter;
    iifname wan0 ct direction reply accept; iifname wan0 drop; }
}`;

async function hideExit({ lab, load, contenders }: TcpLab): Promise<void> {
  await lab.exec('exit', ['nft', ONLY_OUT]);
  await lab.exec('exit', ['conntrack', '-F']);
  await lab.exec('exit', ['ss', '-Kt', 'sport', '=', ':61000']);
  const linksIn = async () =>
    (await lab.exec('entry', ['ss', '-Htn', 'sport', '=', ':61000'])).stdout.split('\n').length;
  await eventually('the exit calls back', async () => (await linksIn()) > 8, 60_000);
  const carriesKcp = async () => {
    for (const way of contenders) if (way.name === 'arctic-kcp') await load(way, 'up', 1, 1);
    return /packets \d{4}/.test((await lab.exec('exit', ['nft', 'list table inet only_out'])).stdout);
  };
  await eventually('KCP finds its way', carriesKcp, 60_000);
}

console.log(`${describeMachine()}\n${ROUNDS} rounds\n`);
console.log('| line | way | figure | dialed | dials out | ratio |\n|---|---|---|---|---|---|');
for (const [line, link] of Object.entries(LINKS)) {
  const labs: TcpLab[] = [];
  try {
    for (const hidden of [true, false]) {
      labs.unshift(await createTcpLab([], link, ['tcp', 'kcp']));
      if (hidden && labs[0]) await hideExit(labs[0]);
    }
    for (const name of ['arctic', 'arctic-kcp'])
      for (const [title, work] of Object.entries(WORKS)) {
        const columns = labs.map((lab) => ({ lab, values: [] as number[] }));
        for (let round = 0; round < ROUNDS; round += 1)
          for (const { lab, values } of round % 2 === 0 ? columns : columns.toReversed())
            for (const way of lab.contenders) if (way.name === name) values.push(await work(lab, way));
        const [dialed = [], hidden = []] = columns.map(({ values }) => values);
        const ratio = median(hidden.map((one, round) => one / (dialed[round] ?? Number.NaN)));
        console.log(
          `| ${line} | ${name} | ${title} | ${spread(dialed, 2)} | ${spread(hidden, 2)} | ${ratio.toFixed(2)} |`,
        );
      }
  } finally {
    for (const lab of labs) await lab.destroy();
  }
}
