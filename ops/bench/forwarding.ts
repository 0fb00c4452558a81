/**
 * Traffic that an entry and an exit only forward, because no route matches it: with the last release and with this tree, in turns.
 * Run as root after `npm run build`: `node --import=tsx ops/bench/forwarding.ts [rounds]`.
 */
import { createCluster, eventually } from '../../test/e2e/scenes/cluster.ts';
import { siteOf } from '../../test/e2e/scenes/routed-site.ts';
import { arcticCommand } from '../lab/agent.ts';
import { compileTool } from '../lab/build-tools.ts';
import type { Lab } from '../lab/lab.ts';
import { LAST_RELEASE, releaseCommand } from '../lab/release.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const ROUNDS = Number(process.argv[2] ?? 11);
const [tcp, udp] = [await compileTool('loadtool'), await compileTool('udptool')];
/** The server. The service routes other networks. */
const FAR = '10.91.3.2';
const WORKS = [
  { name: 'download, Mbit/s', argv: [tcp, 'down', FAR, '80', '1', '0.5'], field: 'mbit' },
  { name: 'connections/s', argv: [tcp, 'crr', FAR, '80', '16', '0.5', '64', '64'], field: 'ops_s' },
  { name: 'datagrams of 64 bytes/s', argv: [udp, 'flood', FAR, '7700', '64', '0.5'], field: 'steady' },
];

const labs: Lab[] = [];
try {
  for (const program of [await releaseCommand(LAST_RELEASE), arcticCommand()]) {
    const { lab, member } = await createCluster({ programOf: async () => program });
    labs.push(lab);
    await siteOf(lab, member(0), member(1)).route(['10.99.0.0/16', 'fd99::/64']);
    // Otherwise the client runs out of ports.
    await lab.exec('client', [
      'sysctl',
      '-w',
      'net.ipv4.ip_local_port_range=10240 60999',
      'net.ipv4.tcp_tw_reuse=1',
    ]);
    lab.spawn('server', [tcp, 'serve', '80']);
    lab.spawn('server', [udp, 'serve', '7700']);
    await eventually('the server answers', () => lab.exec('client', [tcp, 'get', FAR, '80', '1', '1']));
  }
  console.log(`${describeMachine()}\n\n| work | ${LAST_RELEASE} | this tree | ratio |\n|---|---|---|---|`);
  for (const { name, argv, field } of WORKS) {
    const rounds: number[][] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      const rates: number[] = [];
      for (const lab of labs) rates.push(JSON.parse((await lab.exec('client', argv)).stdout)[field]);
      rounds.push(rates);
    }
    const medians = labs.map((_, at) => median(rounds.map((rates) => rates[at] ?? 0)).toFixed(0));
    const ratio = median(rounds.map(([released = 0, current = 0]) => current / released));
    console.log(`| ${name} | ${medians.join(' | ')} | ${ratio.toFixed(2)} |`);
  }
} finally {
  for (const lab of labs) await lab.destroy();
}
