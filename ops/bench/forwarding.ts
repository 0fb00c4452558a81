/**
 * Measures the cost of the rules. Two gateways have a plain firewall, and a service with `reject` and `keep_source` in each direction.
 *
 *   node --import=tsx ops/bench/forwarding.ts [--part=unrouted|carried|access|forward] [--rounds=21] [--seconds=0.5]
 *
 * `unrouted` compares the kernel's time for a packet that no route matches with that of a gateway without Arctic. `carried` compares the
 * relay and the tunnel with the last release. `access` compares them with and without 1,000 access rules, and `forward` with and without
 * `--forward-rules apply`. Run it as root after `npm run build`.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { applied } from '../../test/e2e/scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../../test/e2e/scenes/cluster.ts';
import { arcticCommand } from '../lab/agent.ts';
import { compileTool } from '../lab/build-tools.ts';
import { CLIENT_NETWORK, createLab, type Lab, SERVER_NETWORK } from '../lab/lab.ts';
import { LAST_RELEASE, optimizedRelease } from '../lab/release.ts';
import { record } from './figures/record.ts';
import { describeMachine } from './machine.ts';
import { median } from './statistics.ts';

const { values: options } = parseArgs({
  options: {
    part: { type: 'string' },
    rounds: { type: 'string', default: '21' },
    seconds: { type: 'string', default: '0.5' },
  },
});
const { part, seconds } = options;
if (part !== undefined && !['unrouted', 'carried', 'access', 'forward'].includes(part))
  throw new Error('--part takes unrouted, carried, access or forward');
const [tcp, udp] = [await compileTool('loadtool'), await compileTool('udptool')];
/** The server behind the exit, and its second address on a link to the entry alone. */
const [ROUTED, UNROUTED] = ['10.91.3.2', '192.0.2.9'];
const FIREWALL = `table inet host { chain through { type filter hook forward priority 0; policy drop;
  ct state established,related accept; iifname lan0 accept; iifname "arctun*" accept; oifname lan0 accept; }; }`;
const SINK =
  'table ip sink { chain in { type filter hook prerouting priority -300; iifname net0 ip length 64 counter drop; }; }';
const ECHO = `import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('${UNROUTED}', 80))
while True: s.sendto(*s.recvfrom(9))`;

async function prepare(lab: Lab): Promise<void> {
  const sh = (host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);
  await sh(
    'entry',
    `ip link add net0 up type veth peer name net0 netns ${lab.host('server').namespace}; ip address add 192.0.2.1/24 dev net0`,
  );
  await sh(
    'server',
    `ip link set net0 up; ip address add ${UNROUTED}/24 dev net0
    ip rule add from ${UNROUTED} lookup 9; ip route add default via 192.0.2.1 table 9`,
  );
  await lab.exec('server', ['nft', SINK]);
  for (const host of ['entry', 'exit']) await lab.exec(host, ['nft', FIREWALL]);
  // Otherwise the client runs out of ports.
  await sh('client', "sysctl -w net.ipv4.ip_local_port_range='10240 60999' net.ipv4.tcp_tw_reuse=1");
  for (const argv of [
    [tcp, 'serve', '80'],
    [udp, 'serve', '7700'],
    ['python3', '-Sc', ECHO],
  ])
    lab.spawn('server', argv);
  await eventually('the server answers', () => lab.exec('client', [tcp, 'get', ROUTED, '80', '1', '1']));
}

/** They have many prefix lengths and kinds of port range. The rule that allows the benchmark's traffic is the last one. */
const ACCESS_RULES = [
  { action: 'deny', from: ['all'], to: ['all'] },
  ...Array.from({ length: 998 }, (_, at) => ({
    action: 'allow',
    from: [`10.${100 + (at % 100)}.0.0/${[16, 24, 25, 32][at % 4]}`],
    to: [`10.91.${at % 7}.0/${[24, 28, 32][at % 3]}`],
    ports: at % 5 === 0 ? `${1_000 + at}-${3_000 + at}` : String(1_000 + at),
  })),
  { action: 'allow', from: [CLIENT_NETWORK.ipv4], to: [`${ROUTED}/31`], ports: '80,7700' },
];

async function connectSites(
  labs: Lab[],
  program: readonly string[],
  rules: readonly object[] = [],
  appliesForwardRules = false,
): Promise<void> {
  const { lab, member, members } = await createCluster({
    programOf: async () => program,
    forwardRules: 'skip',
  });
  labs.push(lab);
  for (const [at, { ipv4 }] of [SERVER_NETWORK, CLIENT_NETWORK].entries()) {
    const call = callerOf(member(at));
    const service = {
      target_peer_id: member(1 - at).identity.peer_id,
      on_failure: 'reject',
      keep_source: true,
    };
    const { id } = JSON.parse(await call('POST', '/v1/services', service));
    await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 1, dest_cidr: ipv4 }] });
    await applied(members);
  }
  for (const rule of rules) await callerOf(member(0))('POST', '/v1/access-rules', rule);
  for (const { identity } of appliesForwardRules ? members : [])
    await callerOf(member(0))('PUT', `/v1/peers/${identity.peer_id}`, { forward_rules: 'apply' });
  await applied(members);
}

async function timePerPacket(lab: Lab, protocol: string): Promise<number> {
  const arrived = async () =>
    Number(/packets (\d+)/.exec((await lab.exec('server', ['nft', 'list table ip sink'])).stdout)?.[1]);
  const before = await arrived();
  const argv = [
    'python3',
    '-S',
    join(import.meta.dirname, 'forwarding.py'),
    protocol,
    UNROUTED,
    '80',
    seconds,
  ];
  const { us, sent } = JSON.parse((await lab.exec('client', argv)).stdout);
  if ((await arrived()) - before < 0.99 * sent)
    throw new Error(`the gateway has lost packets of ${protocol}`);
  return us;
}

const rate =
  (field: string, ...argv: string[]) =>
  async (lab: Lab): Promise<number> =>
    JSON.parse((await lab.exec('client', argv)).stdout)[field];

type Works = Record<string, (lab: Lab) => Promise<number>>;
const UNROUTED_WORKS: Works = {
  'TCP, µs a packet': (lab) => timePerPacket(lab, 'tcp'),
  'UDP, µs a packet': (lab) => timePerPacket(lab, 'udp'),
};
const CARRIED_WORKS: Works = {
  'relay: download, Mbit/s': rate('mbit', tcp, 'down', ROUTED, '80', '1', seconds),
  'relay: requests/s': rate('ops_s', tcp, 'rr', ROUTED, '80', '16', seconds, '64', '64'),
  'relay: connections/s': rate('ops_s', tcp, 'crr', ROUTED, '80', '16', seconds, '64', '64'),
  'tunnel: datagrams of 64 bytes/s': rate('steady', udp, 'flood', ROUTED, '7700', '64', seconds),
  'tunnel: datagrams of 1,372 bytes/s': rate('steady', udp, 'flood', ROUTED, '7700', '1372', seconds),
};

/** The labs take turns. Each ratio is to the first of them. */
async function compare(works: Works, labs: readonly Lab[], names: readonly string[]): Promise<void> {
  console.log(`\n| work | ${names.join(' | ')} |\n|${'---|'.repeat(names.length + 1)}`);
  for (const [name, measure] of Object.entries(works)) {
    const rounds: number[][] = [];
    for (let round = 0; round < Number(options.rounds); round += 1) {
      const values: number[] = [];
      for (const lab of labs) values.push(await measure(lab));
      for (const [at, value] of values.entries()) record(name, names[at] ?? '', { value });
      rounds.push(values);
    }
    const cells = labs.map((_, at) => {
      const value = median(rounds.map((values) => values[at] ?? 0));
      const ratio = median(rounds.map((values) => (values[at] ?? 0) / (values[0] ?? 1)));
      return `${value.toFixed(value < 100 ? 2 : 0)}${at === 0 ? '' : ` (${ratio.toFixed(2)}×)`}`;
    });
    console.log(`| ${name} | ${cells.join(' | ')} |`);
  }
}

const labs = [await createLab()];
try {
  for (const program of [await optimizedRelease(LAST_RELEASE), arcticCommand()])
    await connectSites(labs, program);
  if (part === 'access') await connectSites(labs, arcticCommand(), ACCESS_RULES);
  if (part === 'forward') await connectSites(labs, arcticCommand(), [], true);
  for (const lab of labs) await prepare(lab);
  // A new table tests the openers of flows for 3 s.
  await sleep(3_000);
  console.log(describeMachine());
  const names = [
    'without Arctic',
    LAST_RELEASE,
    'this tree',
    ...(part === 'access' ? ['with 1,000 rules'] : []),
    ...(part === 'forward' ? ['with forward rules'] : []),
  ];
  if ((part ?? 'unrouted') === 'unrouted') await compare(UNROUTED_WORKS, labs, names);
  if (part !== 'unrouted') await compare(CARRIED_WORKS, labs.slice(1), names.slice(1));
} finally {
  for (const lab of labs) await lab.destroy();
}
