/**
 * The cost of one more access rule among 2,000, for a branch: the time from the request at the hub until the branch's client is
 * refused, the agent's CPU time, and its peak memory.
 *
 *   node --import=tsx ops/bench/access.ts [changes]
 */
import './lab-programs.ts';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { applied } from '../../test/e2e/scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../../test/e2e/scenes/cluster.ts';
import { lanHostOf } from '../lab/topology.ts';
import { describeMachine } from './machine.ts';
import { spread } from './statistics.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const CHANGES = Number(process.argv[2] ?? 7);
const [RULES, FIRST_PORT] = [2_000, 40_000];
const NAMES = ['hq', 'paris'];

/** Tries each port in turn until the branch's gateway refuses it, and prints the time. Nothing listens there. */
const CLIENT = `
import errno, socket, sys, time
for port in range(int(sys.argv[2]), 65536):
    while True:
        with socket.socket(type=socket.SOCK_DGRAM) as s:
            s.connect((sys.argv[1], port)); s.send(b'x'); time.sleep(.02)
            if s.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.EHOSTUNREACH: break
    print(port, time.time() * 1000, flush=True)`;

const cluster = await createCluster({ agents: NAMES, lines: { hq: 'public', paris: 'public' } });
try {
  console.log(describeMachine());
  const { lab, members } = cluster;
  const call = callerOf(cluster.member(0));
  const addressOf = (site: string): string => lab.host(lanHostOf(NAMES, site)).address.ipv4;
  for (const [at, name] of NAMES.entries())
    await call('POST', '/v1/sites', {
      name,
      gateway_ids: [cluster.member(at).identity.peer_id],
      networks: [addressOf(name).replace(/\d+$/, '0/24')],
    });
  await call('POST', '/v1/sites/connect');
  const ends = [['paris'], ['branches'], ['all']];
  const changes = Array.from({ length: RULES - CHANGES }, (_, at) => ({
    kind: 'add_access_rule',
    action: at % 2 ? 'allow' : 'deny',
    from: at % 5 ? [`10.200.${at % 250}.${at % 7 ? '0/24' : '9'}`] : ends[at % 3],
    to: at % 4 ? [`10.201.${at >> 3}.${at % 8}`] : ['hq'],
    ports: at % 3 ? String(1_000 + at) : `${4 * at + 5_000}-${4 * at + 5_003}`,
  }));
  for (let at = 0; at < changes.length; at += 500)
    await call('POST', '/v1/changes', { changes: changes.slice(at, at + 500) });
  await applied(members);

  await lab.exec('paris', ['sysctl', '-qw', 'net.ipv4.icmp_ratemask=0']);
  const client = lab.spawn(lanHostOf(NAMES, 'paris'), [
    'python3',
    '-Sc',
    CLIENT,
    addressOf('hq'),
    String(FIRST_PORT),
  ]);
  const read = (file: string): string =>
    readFileSync(`/proc/${cluster.member(1).agent.process.pid}/${file}`, 'utf8');
  const cpuMs = (): number =>
    10 *
    read('stat')
      .replace(/^.*\) /, '')
      .split(' ')
      .slice(11, 13)
      .reduce((sum, ticks) => sum + Number(ticks), 0);
  const [delays, costs]: [number[], number[]] = [[], []];
  for (let port = FIRST_PORT; port < FIRST_PORT + CHANGES; port += 1) {
    await sleep(1_000);
    const [sent, used] = [Date.now(), cpuMs()];
    await call('POST', '/v1/access-rules', {
      action: 'deny',
      from: ['paris'],
      to: ['hq'],
      ports: String(port),
    });
    const refused = await eventually(
      'the client is refused',
      async () => client.output().match(`${port} (.*)\n`)?.[1],
    );
    await applied(members);
    delays.push(Number(refused) - sent);
    costs.push(cpuMs() - used);
  }
  const peak = Number(/VmHWM:\s*(\d+)/.exec(read('status'))?.[1]) / 1_024;
  console.log(
    `ms until one more rule holds ${spread(delays)}; ms of the branch's CPU ${spread(costs)}; its peak memory ${peak.toFixed(0)} MiB`,
  );
} finally {
  await cluster.lab.destroy();
}
