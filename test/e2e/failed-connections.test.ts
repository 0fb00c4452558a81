/** Connections that fail behind the entry are reported and recorded, and the network's own answers are not. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { callerOf, createCluster, eventually } from './cluster.ts';
import { operator } from './operator.ts';
import { SERVER_ROUTES, serve } from './watched-line.ts';

const CARRIED = '10.91.3.1';
/** Closed ports, filtered ports and absent hosts. It outlasts the exit's 10 s for a dial. */
const SCAN = `
import socket, time
targets = [('10.91.3.2', port) for port in range(100, 300)] + [('10.91.3.%d' % host, 7000) for host in range(100, 130)]
held = [socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) for _ in targets]
for s, target in zip(held, targets): s.connect_ex(target)
time.sleep(14)`;
const HOLD = `
import socket
held = [socket.create_connection(('10.91.3.2', 7001)) for _ in range(5)]
for s in held: s.recv(1)
print('open', flush=True)
for s in held:
    try:
        while s.recv(999): pass
    except ConnectionResetError: print('reset', flush=True)`;

const cluster = await createCluster();
const { lab, member } = cluster;
t.teardown(() => lab.destroy());
const call = callerOf(member(0));
const { id } = JSON.parse(
  await call('POST', '/v1/services', { name: 'web', target_peer_id: member(1).identity.peer_id }),
);
await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
const { ask, gives } = await serve(lab);
await gives(CARRIED, 'tcp');
const arctic = operator(cluster, 0);
const json = async (...argv: string[]) => JSON.parse((await arctic(...argv, '--json')).stdout);
const get = async (side: number, path: string) => JSON.parse(await callerOf(member(side))('GET', path));
const failures = async (side: number, since = '1h') =>
  (await get(side, `/v1/history?of=web&since=${since}`)).periods.filter(
    ({ cause }: { cause: string }) => cause === 'failed',
  );
const now = () => new Date().toISOString();

t.test('a scan raises no alarm and adds no event', { timeout: 120_000 }, async (t) => {
  await lab.exec('server', [
    'nft',
    'table inet host { chain in { type filter hook input priority 0; tcp dport 200-300 drop; }; }',
  ]);
  const since = now();
  await lab.exec('client', ['python3', '-Sc', SCAN], { timeout: 60_000 });
  for (const side of [0, 1]) {
    t.match(
      await callerOf(member(side))('GET', '/metrics'),
      /arctic_tproxy_failed_total.* [1-9]\d\d\n/,
      'the dials failed',
    );
    t.notMatch(
      JSON.stringify((await get(side, '/v1/cluster/status')).conditions),
      /"code":"(traffic|service-dials)-/,
    );
    const { events } = await get(side, `/v1/events?since=${since}`);
    t.same(
      events.filter(({ entity }: { entity: string }) => entity === id),
      [],
    );
  }
});

t.test(
  'an exit without its route is drift at both ends, and stays in the history',
  { timeout: 120_000 },
  async (t) => {
    await lab.exec('exit', ['ip', 'route', 'add', 'unreachable', '10.91.3.2/32']);
    const begun = now();
    const fates: string[] = [];
    const tryOnce = async () => {
      fates.push(await ask('tcp'));
      await sleep(300);
    };
    await tryOnce();
    const middle = now();
    await eventually(
      'both ends record it',
      async () => {
        await tryOnce();
        return (await failures(0)).length > 0 && (await failures(1)).length > 0;
      },
      60_000,
    );
    t.match(fates.join(' '), /^(E[A-Z]+ ?)+$/, 'the client saw every connection fail');
    t.match(await arctic('drift'), {
      code: 7,
      stdout: /connections fail.*10.91.1.2 -> 10.91.3.2 port 7000.*no route/s,
    });
    await lab.exec('exit', ['ip', 'route', 'del', 'unreachable', '10.91.3.2/32']);
    await gives(CARRIED, 'tcp');
    const isOver = async (side: number) => (await failures(side))[0].until !== null;
    await eventually(
      'it ends',
      async () => (await sleep(300, true)) && (await isOver(0)) && (await isOver(1)),
      60_000,
    );

    const { periods } = await json('history', 'web', '--since', begun);
    for (const side of ['entry', 'exit'])
      t.match(
        periods.find(({ entry }: { entry: string }) => entry === side),
        { traffic: 'failed', counted: { side, count: fates.length } },
      );
    t.match((await arctic('which', '10.91.3.2', '--at', middle)).stdout, /Then: failed/);
    t.match(
      (await arctic('status', '--all', '--at', middle)).stdout,
      /^entry at .*connections fail.*\nexit at .*connections fail/s,
    );
    t.equal((await arctic('drift')).code, 0);
  },
);

t.test(
  'a crash of the exit is in the history, with the connections that it reset',
  { timeout: 120_000 },
  async (t) => {
    const client = lab.spawn('client', ['python3', '-Sc', HOLD]);
    await eventually('the client connects', async () => client.output().includes('open'));
    const since = now();
    member(1).agent.kill('SIGKILL');
    await member(1).agent.stop();
    await lab.startAgent('exit');
    await eventually(
      'the client sees the resets',
      async () => client.output().match(/reset/g)?.length === 5,
      60_000,
    );
    await eventually(
      'the entry counts them',
      async () => (await get(0, '/v1/drift')).traffic[0]?.count === 5,
      30_000,
    );
    await eventually('and records them', async () => (await failures(0, since)).length > 0, 30_000);
    const history = await eventually(
      'the exit answers',
      async () => {
        const { stdout } = await arctic('history', 'web', '--since', since);
        return /ended uncleanly.* on exit/.test(stdout) && stdout;
      },
      60_000,
    );
    t.match(history, /failed: .* at the entry, such as tcp 10.91.1.2 -> 10.91.3.2 port 7001; reset: /);
    t.comment(history);
  },
);
