/** The network's own answers and an operator's routine are no failure. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { callerOf, eventually } from '../scenes/cluster.ts';
import { CARRIED, createScene } from './scene.ts';

/** Closed ports, filtered ports and absent hosts. It outlasts the exit's 10 s for a dial. */
const SCAN = `
import socket, time
targets = [('10.91.3.2', port) for port in range(100, 300)] + [('10.91.3.%d' % host, 7000) for host in range(100, 130)]
held = [socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) for _ in targets]
for s, target in zip(held, targets): s.connect_ex(target)
time.sleep(14)`;

const { lab, member, id, call, gives, get, now, hold, agentOf, arctic, json } = await createScene(t);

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

t.test('restarts and a change of the route raise no alarm', { timeout: 200_000 }, async (t) => {
  const client = await hold();
  for (const host of ['entry', 'exit']) {
    await lab.restartAgent(host);
    await gives(CARRIED, 'tcp');
  }
  for (const priority of [7, 100]) await call('PUT', `/v1/services/${id}/routes/1`, { priority });
  await sleep(3_000);
  t.notMatch(client.output(), /reset/);
  for (const side of [0, 1])
    t.match(await get(side, '/v1/drift'), { traffic: { length: 0 }, ended_traffic_count: 0 });
  await client.stop();
});

t.test(
  'a download that began during a restart is no alarm, but is told until it ends',
  { timeout: 200_000 },
  async (t) => {
    await agentOf('entry').stop();
    const client = await hold();
    await lab.restartAgent('entry');
    await gives(CARRIED, 'tcp');
    const lingering = async () => {
      await sleep(300);
      return (await get(0, '/v1/history?of=web')).periods.findLast(
        ({ cause }: { cause: string }) => cause === 'lingering',
      );
    };
    t.match(await eventually('it is recorded', lingering, 30_000), {
      until: null,
      counted: { sample: { port: 7001 } },
    });
    t.match(
      (await arctic('status')).stdout,
      /routes, partly bypassed and NOT encrypted since .*: older direct connections/,
    );
    t.equal((await arctic('drift')).code, 0);

    const { findings } = await json('doctor');
    const { remedy } = findings.find(({ code }: { code: string }) => code === 'traffic-lingering');
    t.equal((await arctic(...(/'arctic ([^']+)'/.exec(remedy)?.[1] ?? '').split(' '))).code, 0);
    await t.resolves(
      eventually('the remedy ends it', async () => (await lingering()).until !== null, 60_000),
    );
    await client.stop();
  },
);
