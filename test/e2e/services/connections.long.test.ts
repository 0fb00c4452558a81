/** Connections at a full exit, under a flood, without a packet queue, and when the path changes. */
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { compileTool } from '../../../ops/lab/build-tools.ts';
import { ROOT } from '../../../ops/lab/lab.ts';
import { dial } from '../../kernel/tcp-ends.ts';
import { type ClusterOptions, callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

t.setTimeout(900_000);
const [SERVER, EXIT] = ['10.91.3.2', '10.91.3.1'];

async function start(t: Test, options: ClusterOptions = {}) {
  const { lab, member } = await createCluster(options);
  t.teardown(() => lab.destroy());
  const status = (index: number): Promise<string> => callerOf(member(index))('GET', '/v1/cluster/status');
  return { lab, member, status, ...siteOf(lab, member(0), member(1)) };
}

t.test('an exit at its file limit is full, and nothing goes past it', { timeout: 300_000 }, async (t) => {
  const { ask, path, route, serve, status } = await start(t, {
    programOf: async ({ name }) => [
      ...(name === 'exit' ? ['prlimit', '--nofile=1024'] : []),
      ...arcticCommand(),
    ],
  });
  const sources = new Set<string | undefined>();
  await serve('server', 80, (socket) => sources.add(socket.resume().remoteAddress) && socket.write('hello'));
  await route();
  const held = Array.from({ length: 700 }, () => dial(path('client'), SERVER, 80));
  // Three times as long as an exit that is down takes to be bypassed.
  for (let second = 0; second < 15; second += 1) {
    held.push(dial(path('client'), SERVER, 80));
    await sleep(1_000);
  }
  t.same([...sources], [EXIT]);
  t.match(await status(0), /service-full.*its exit has reached/s);
  t.notMatch(await status(0), /service-direct|cannot be reached/);
  t.match(await status(1), /file descriptors/);
  for (const socket of held) socket.destroy();
  await eventually('it recovers', async () => (await ask(SERVER, 80)) === 'hello');
});

for (const forwardRules of [undefined, 'skip'] as const)
  t.test(
    `timeouts are reported, a flood stops nobody, and refusals are remembered without a queue (${forwardRules ?? 'apply'})`,
    { timeout: 300_000 },
    async (t) => {
      const { ask, lab, member, path, route, serve, sh, status } = await start(t, { forwardRules });
      const drop = (host: string, match: string) =>
        sh(host, `nft 'table inet host { chain in { type filter hook input priority 0; ${match} drop; }; }'`);
      await drop('server', 'tcp dport 2000-9000');
      await serve('server', 80);
      await route();
      t.equal(await ask(SERVER, 2_000, 'client', 1_000), 'no answer');
      for (const side of [0, 1])
        await eventually(
          'both ends report it',
          async () => /timed out .* 10.91.3.2 port 2000/.test(await status(side)),
          30_000,
        );
      t.equal(await ask(SERVER, 80), EXIT);
      t.notMatch(await status(0), /service-dials-time-out/);

      await drop('client', 'tcp sport 2000-9000');
      const flood = Array.from({ length: 5_000 }, (_, index) => dial(path('client'), SERVER, 2_000 + index));
      await eventually('the relay leaves the flood to the tunnel', async () =>
        forwardRules === 'skip'
          ? /expires/.test(await sh('entry', 'nft list set inet arctic spilled_ipv4'))
          : /SYN_SENT/.test(await sh('exit', 'conntrack -L -p tcp -s 10.91.1.2 | head')),
      );
      t.match(
        await sh('entry', 'nstat -saz TcpExtSyncookiesSent'),
        /Sent +0/,
        'the entry answers none unchecked',
      );
      t.same(
        [await ask(SERVER, 80), await ask('fd91:3::2', 80), await ask(SERVER, 81, 'entry')],
        [EXIT, 'fd91:3::1', 'ECONNREFUSED'],
      );
      for (const socket of flood) socket.destroy();

      await member(0).agent.stop();
      const addon = join(ROOT, 'src/native/build/Release/arctic_relay.node');
      const takeQueue =
        'require(process.argv[1]).relayBindQueue(61001); console.log("ready"); setInterval(() => 0, 1e6)';
      const holder = lab.spawn('entry', [process.execPath, '-e', takeQueue, addon]);
      await eventually('another program has the queue', async () => holder.output().includes('ready'));
      const agent = await lab.startAgent('entry');
      await eventually('it is carried', async () => (await ask(SERVER, 80)) === EXIT, 60_000);
      await t.resolves(agent.process.prints(/cannot bind the packet queue/));
      for (const server of [SERVER, 'fd91:3::2'])
        for (const host of ['client', 'entry'])
          t.same(
            [await ask(server, 81, host), await ask(server, 81, host)],
            // With forward rules and no queue, a client's SYN takes the tunnel, and gets the server's own answer.
            [host === 'client' && forwardRules !== 'skip' ? 'ECONNREFUSED' : 'ECONNRESET', 'ECONNREFUSED'],
            `${host} to ${server}`,
          );
      t.notMatch(
        await callerOf(member(0))('GET', '/v1/drift'),
        /refusal/,
        'remembered refusals are no drift',
      );
      await serve('server', 81);
      await eventually('a refusal expires', async () => (await ask(SERVER, 81)) === EXIT, 30_000);
    },
  );

t.test('links follow a path that becomes long and lossy', { timeout: 300_000 }, async (t) => {
  const { lab, member, path, route, sh } = await start(t, {
    join: false,
    link: { rateMbit: 50, delayMs: 50, lossPercent: 1 },
  });
  await sh('entry', `ip link add fibre type veth peer name fibre netns ${lab.host('exit').namespace}`);
  for (const [host, own, other] of [
    ['entry', 1, 2],
    ['exit', 2, 1],
  ] as const)
    await sh(host, `ip link set fibre up; ip route add 10.91.2.${other} dev fibre src 10.91.2.${own}`);
  // Only now: the port probe of a join would measure the long path.
  await callerOf(member(0))('POST', '/v1/peers', { address: member(1).agent.address });
  const service = await route();
  const tool = await compileTool('loadtool');
  lab.spawn('server', [tool, 'serve', '80']);
  await eventually('the server starts', async () => {
    const socket = dial(path('client'), SERVER, 80);
    await once(socket, 'connect');
    return socket.destroy();
  });
  const download = lab.spawn('client', [tool, 'down', SERVER, '80', '1', '200']);
  const flow = async () => JSON.parse(await callerOf(member(1))('GET', `${service}/flows`)).flows[0];
  const uses = (name: string) => async () => (await sleep(200).then(flow)).path.congestion_control === name;
  await eventually('the short path has cubic', uses('cubic'));
  await sh('entry', 'ip link delete fibre');
  const since = performance.now();
  // The kernel's own memory of the short path lasts five minutes.
  t.ok(await eventually('the long path has BBR', uses('bbr'), 30_000));
  t.comment(`BBR after ${Math.round(performance.now() - since)} ms`);
  await download.stop();
});
