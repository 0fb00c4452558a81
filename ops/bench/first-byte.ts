/**
 * Time from connect(2) to the first byte of a small answer: directly, through the last release and through this tree, in turns.
 * Run as root after `npm run build`: `node --import=tsx ops/bench/first-byte.ts`.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { callerOf, createCluster, eventually } from '../../test/e2e/scenes/cluster.ts';
import { siteOf } from '../../test/e2e/scenes/routed-site.ts';
import { arcticCommand } from '../lab/agent.ts';
import { compileTool } from '../lab/build-tools.ts';
import type { Lab, LabOptions } from '../lab/lab.ts';
import { LAST_RELEASE, optimizedRelease } from '../lab/release.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const ROUNDS = 21;
const LINKS: readonly (LabOptions & { readonly name: string; readonly fetches: number })[] = [
  { name: 'veth', fetches: 200 },
  { name: '10 ms', fetches: 5, link: { rateMbit: 200, delayMs: 5 } },
  { name: '100 ms', fetches: 1, link: { rateMbit: 200, delayMs: 50 } },
];
/** The server has every address of both networks, so each round meets a new destination. A route covers only the first. */
const [ROUTED, DIRECT] = ['10.94.0', '10.94.1'];

const tool = await compileTool('loadtool');
/** The third has `--forward-rules apply`. */
const programs = [await optimizedRelease(LAST_RELEASE), arcticCommand(), arcticCommand()];

/** The median, in milliseconds. */
async function fetch(lab: Lab, address: string, count: number): Promise<number> {
  const { stdout } = await lab.exec('client', [tool, 'get', address, '80', '100', `${count}`]);
  return JSON.parse(stdout).p50_us / 1_000;
}

console.log(`${describeMachine()}\n\nMilliseconds, medians of ${ROUNDS} rounds\n`);
console.log(
  '| round trip | destination | direct | release | this tree | with forward rules |\n|---|---|---|---|---|---|',
);
for (const { name, fetches, ...options } of LINKS) {
  const labs: Lab[] = [];
  try {
    for (const program of programs) {
      const { lab, member, members } = await createCluster({
        ...options,
        programOf: async () => program,
        forwardRules: 'skip',
      });
      labs.push(lab);
      for (const { identity } of labs.length === 3 ? members : [])
        await callerOf(member(0))('PUT', `/v1/peers/${identity.peer_id}`, { forward_rules: 'apply' });
      const { route, sh } = siteOf(lab, member(0), member(1));
      await sh('server', `ip route add local ${ROUTED}.0/23 dev lo`);
      await sh('exit', `ip route add ${ROUTED}.0/23 via ${lab.host('server').address.ipv4}`);
      lab.spawn('server', [tool, 'serve', '80']);
      await route([`${ROUTED}.0/24`]);
      await eventually('the server answers', () => fetch(lab, `${ROUTED}.200`, 1));
    }
    // The links finish their training.
    await sleep(3_000);
    const columns = labs
      .flatMap((lab, index) =>
        (index === 0 ? [DIRECT, ROUTED] : [ROUTED]).map((network) => ({ lab, network })),
      )
      .map((column) => ({ ...column, new: [] as number[], known: [] as number[], rates: [] as number[] }));
    for (let round = 1; round <= ROUNDS; round += 1) {
      for (const column of columns) {
        column.new.push(await fetch(column.lab, `${column.network}.${round}`, 1));
        column.known.push(await fetch(column.lab, `${column.network}.${round}`, fetches));
        if (options.link !== undefined) continue;
        const argv = [tool, 'crr', `${column.network}.${round}`, '80', '16', '0.3', '64', '64'];
        column.rates.push(JSON.parse((await column.lab.exec('client', argv)).stdout).ops_s);
      }
    }
    for (const kind of ['known', 'new'] as const)
      console.log(
        `| ${name} | ${kind} | ${columns.map((column) => median(column[kind]).toFixed(2)).join(' | ')} |`,
      );
    if (options.link === undefined)
      console.log(
        `| ${name} | known: connections/s, 16 at a time | ${columns.map(({ rates }) => median(rates).toFixed(0)).join(' | ')} |`,
      );
  } finally {
    for (const lab of labs) await lab.destroy();
  }
}
