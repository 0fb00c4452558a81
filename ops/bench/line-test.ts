/**
 * The download rates of `arctic services test` beside those of an independent download, from the server to the client, on three
 * emulated lines at once. Run as root after `npm run build`: `node --import=tsx ops/bench/line-test.ts [rounds, default 3]`.
 * A round takes 80 s.
 */
import './lab-programs.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import type { LineTest } from '../../cli/text/line-test.ts';
import { WAYS } from '../../events/line-test.ts';
import { callerOf, createCluster } from '../../test/e2e/scenes/cluster.ts';
import { siteOf } from '../../test/e2e/scenes/routed-site.ts';
import { compileTool, preloadTool } from '../lab/build-tools.ts';
import type { LinkOptions } from '../lab/lab.ts';
import { describeMachine } from './machine.ts';
import { median, spread } from './statistics.ts';

const LINES: readonly (LinkOptions & { readonly transport: string })[] = [
  { rateMbit: 20, delayMs: 15, lossPercent: 0, queueMs: 150, transport: 'tcp' },
  { rateMbit: 50, delayMs: 50, lossPercent: 1, transport: 'tcp' },
  { rateMbit: 20, delayMs: 25, lossPercent: 3, transport: 'kcp' },
];
/** The server has both; a route covers only the second. */
const ADDRESSES = { ordinary: '10.91.3.3', arctic: '10.91.3.2' } as const;
const [WARM_UP_SECONDS, SECONDS] = [3, 12];
/** An aborted transfer leaves data on the line for up to 2 s. */
const PAUSE_MS = 2_500;

const rounds = Number(process.argv[2] ?? 3);
if (!Number.isInteger(rounds) || rounds < 1) throw new Error('the number of rounds must be 1 or more');
const tool = await compileTool('loadtool');

async function measure({ transport, ...link }: (typeof LINES)[number]): Promise<readonly string[]> {
  const { lab, member } = await createCluster({ link });
  try {
    const { route, sh } = siteOf(lab, member(0), member(1));
    const cubic = { LD_PRELOAD: await preloadTool('congestion', lab.directory), TCP_CC: 'cubic' };
    await sh('server', `ip address add ${ADDRESSES.ordinary}/24 dev eth0`);
    lab.spawn('server', [tool, 'serve', '80'], cubic);
    const service = await route([`${ADDRESSES.arctic}/32`]);
    await callerOf(member(0))('PUT', service, { transport_type: transport });

    const tests: LineTest[] = [];
    const downloads = { ordinary: [] as number[], arctic: [] as number[] };
    for (let round = 0; round < rounds; round += 1) {
      for (const way of WAYS) {
        const argv = [tool, 'down', ADDRESSES[way], '80', '1', `${SECONDS}`, `${WARM_UP_SECONDS}`];
        downloads[way].push(JSON.parse((await lab.exec('client', argv, { env: cubic })).stdout).mbit);
      }
      await sleep(PAUSE_MS);
      const { agent, token } = member(0);
      const argv = ['services', 'test', 'site', '--json', '--url', agent.url, '--token', token];
      tests.push(JSON.parse((await lab.cli('entry', argv, { timeout: 120_000 })).stdout));
    }

    const name = `${link.rateMbit} Mbit/s, ${2 * link.delayMs} ms, ${link.lossPercent} % loss`;
    const roundTrip = median(tests.map((one) => one.round_trip_ms ?? Number.NaN)).toFixed(0);
    const loss = median(tests.map((one) => one.loss?.download_percent ?? Number.NaN)).toFixed(1);
    return WAYS.map((way) => {
      const rates = tests.map(({ download }) => ('mbps' in download[way] ? download[way].mbps : Number.NaN));
      const off = (100 * (median(rates) / median(downloads[way]) - 1)).toFixed(0);
      const line =
        way === 'ordinary'
          ? `${name} | ${roundTrip} ms, ${loss} % | ordinary TCP`
          : `| | Arctic, ${transport}`;
      return `| ${line} | ${spread(rates, 2)} | ${spread(downloads[way], 2)} | ${off} % |`;
    });
  } finally {
    await lab.destroy();
  }
}

console.log(`${describeMachine()}\n\nMbit/s, medians of ${rounds} rounds\n`);
console.log('| line | measured | by | `services test` | independent download | difference |');
console.log(`|${'---|'.repeat(6)}`);
console.log((await Promise.all(LINES.map(measure))).flat().join('\n'));
