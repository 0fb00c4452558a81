/**
 * The rates of a branch with a mapped network, as a share of its rates without the mapping. The rounds alternate, on one branch and a plain wire.
 *
 *   node --import=tsx ops/bench/mapping.ts [rounds [seconds]]
 */
import './lab-programs.ts';
import { applied } from '../../test/e2e/scenes/barrier.ts';
import { callerOf, createCluster } from '../../test/e2e/scenes/cluster.ts';
import { compileTool } from '../lab/build-tools.ts';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../lab/topology.ts';
import { describeMachine } from './machine.ts';
import { spread } from './statistics.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const [ROUNDS, SECONDS] = [Number(process.argv[2] ?? 9), process.argv[3] ?? '2'];
const NETWORKS = { plain: CLIENT_NETWORK.ipv4, mapped: `${CLIENT_NETWORK.ipv4}=10.201.1.0/24` };
const [tcp, udp] = [await compileTool('loadtool'), await compileTool('udptool')];

const cluster = await createCluster({ agents: ['shop', 'hq'], lines: { shop: 'public', hq: 'public' } });
try {
  console.log(describeMachine());
  const { lab, members } = cluster;
  const server = lab.host('server').address.ipv4;
  /** Each with the field of its result. */
  const works = {
    'download, Mbit/s': ['mbit', tcp, 'down', server, '7000', '4', SECONDS],
    'upload, Mbit/s': ['mbit', tcp, 'up', server, '7000', '4', SECONDS],
    'new connections a second': ['ops_s', tcp, 'crr', server, '7000', '16', SECONDS, '100', '100'],
    'datagrams of 64 bytes received': ['received', udp, 'flood', server, '7700', '64', SECONDS],
  };
  lab.spawn('server', [tcp, 'serve', '7000']);
  lab.spawn('server', [udp, 'serve', '7700']);
  const call = callerOf(cluster.member(1));
  const create = async (name: string, at: number, network: string) =>
    JSON.parse(
      await call('POST', '/v1/sites', {
        name,
        gateway_ids: [cluster.member(at).identity.peer_id],
        networks: [network],
      }),
    );
  await create('hq', 1, SERVER_NETWORK.ipv4);
  const { id } = await create('shop', 0, NETWORKS.plain);
  await call('POST', '/v1/sites/connect');

  const rates = new Map<string, number[]>();
  for (let round = 0; round < ROUNDS; round += 1)
    for (const kind of round % 2 ? (['mapped', 'plain'] as const) : (['plain', 'mapped'] as const)) {
      await call('PUT', `/v1/sites/${id}`, { networks: [NETWORKS[kind]] });
      await applied(members);
      // New tunnel rules hold back some packets for 3 s.
      await lab.exec('client', [tcp, 'rr', server, '7000', '1', '3', '100', '100']);
      for (const [name, [field = '', ...argv]] of Object.entries(works))
        rates
          .getOrInsert(`${name} ${kind}`, [])
          .push(JSON.parse((await lab.exec('client', argv)).stdout)[field]);
    }
  for (const name of Object.keys(works)) {
    const [plain = [], mapped = []] = ['plain', 'mapped'].map((kind) => rates.get(`${name} ${kind}`));
    const shares = mapped.map((rate, round) => rate / (plain[round] ?? Number.NaN));
    console.log(
      `${name}: plain ${spread(plain, 0)}, mapped ${spread(mapped, 0)}, share ${spread(shares, 3)}`,
    );
  }
} finally {
  await cluster.lab.destroy();
}
