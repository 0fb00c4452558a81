/** What becomes of established connections when the route or the service that carries them changes or goes. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { LabProcess } from '../../../ops/lab/process.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually, type TestCluster } from '../scenes/cluster.ts';

const ECHO = `import { createServer } from 'node:net';
createServer((socket) => { socket.on('error', () => {}); socket.pipe(socket); }).listen(7000, '::', () => console.log('ready'));
`;
/** Says \`echo N\` for each answer, and how it ended. libuv takes data followed by a reset for EOF; the next write gets the error. */
const CLIENT = `import { connect } from 'node:net';
const socket = connect({ port: 7000, host: process.argv[2], allowHalfOpen: true });
let count = 0;
socket.on('connect', () => setInterval(() => socket.write('x'), 20));
socket.on('data', () => console.log('echo ' + ++count));
socket.on('error', (error) => console.log('ended ' + error.code));
socket.on('close', () => { console.log('closed'); process.exit(0); });
`;

function start(
  cluster: TestCluster,
  host: string,
  name: string,
  text: string,
  ...args: string[]
): LabProcess {
  const script = join(cluster.lab.host(host).directory, `${name}.mjs`);
  writeFileSync(script, text);
  return cluster.lab.spawn(host, [process.execPath, script, ...args]);
}

const echoes = (client: LabProcess): number => client.output().split('echo ').length - 1;

/** Waits for ten answers more. */
async function goesOn(client: LabProcess): Promise<void> {
  const before = echoes(client);
  await eventually('more echoes', async () => echoes(client) > before + 10);
}

const cluster = await createCluster();
t.teardown(() => cluster.lab.destroy());
const address = cluster.lab.host('server').address.ipv4;
await start(cluster, 'server', 'echo', ECHO).prints(/ready/);

/** A service without routes from one agent to the other. */
async function addService(name: string, from: 'entry' | 'exit') {
  const [source, target] = from === 'entry' ? [0, 1] : [1, 0];
  const call = callerOf(cluster.member(source));
  const target_peer_id = cluster.member(target).identity.peer_id;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { name, target_peer_id, on_failure: 'direct' }),
  ) as { id: string };
  return { call, id };
}

t.test(
  'established connections are kept, or reset where that is asked for',
  { timeout: 120_000 },
  async (t) => {
    const { call, id } = await addService('echo', 'entry');
    const add = async (dest: string): Promise<number> => {
      const text = await call('POST', `/v1/services/${id}/routes`, {
        routes: [{ priority: 100, dest_cidr: dest }],
      });
      return (JSON.parse(text) as { route_ids: number[] }).route_ids[0] ?? 0;
    };
    let clients = 0;
    /** A client that is turned away tries again. */
    const connect = (): Promise<LabProcess> =>
      eventually('a connection', async () => {
        clients += 1;
        const client = start(cluster, 'client', `client-${clients}`, CLIENT, address);
        await eventually('echo or end', async () => /echo 10\n|closed/.test(client.output()));
        return client.output().includes('closed') ? undefined : client;
      });

    const route = await add(`${address}/32`);
    await applied(cluster.members);
    const kept = await connect();
    await call('DELETE', `/v1/services/${id}/routes/${route}`);
    await goesOn(kept);
    t.notMatch(kept.output(), /ended|closed/, 'a connection outlives its route');

    const again = await add(`${address}/32`);
    const other = await add('203.0.113.0/24');
    await applied(cluster.members);
    await call('DELETE', `/v1/services/${id}/routes/${other}?reset_flows=true`);
    await goesOn(kept);
    t.notMatch(kept.output(), /ended|closed/, 'one of another route is left alone');

    const second = await connect();
    await call('DELETE', `/v1/services/${id}/routes/${again}?reset_flows=true`);
    for (const client of [kept, second]) {
      await eventually('reset', async () => client.output().includes('closed'));
      t.match(client.output(), /ended ECONNRESET/, 'the client is told at once');
    }
    const direct = await connect();
    await goesOn(direct);
    t.notMatch(direct.output(), /ended|closed/, 'whoever comes back goes directly');

    await add(`${address}/32`);
    await applied(cluster.members);
    const last = await connect();
    await call('DELETE', `/v1/services/${id}?reset_flows=true`);
    await eventually('reset', async () => last.output().includes('closed'));
    t.notMatch(direct.output(), /ended|closed/, 'what the service did not carry is left alone');
    await direct.stop();
    const events = await call('GET', '/v1/events?type=service.flows_reset');
    t.match(JSON.parse(events), { events: [{ entity: id }, { entity: id }, { entity: id }] });
  },
);

t.test(
  'a service with source and target in the wrong order does not go round',
  { timeout: 60_000 },
  async (t) => {
    const { call, id } = await addService('wrong', 'exit');
    await call('POST', `/v1/services/${id}/routes`, {
      routes: [{ priority: 100, dest_cidr: `${address}/32` }],
    });
    await applied(cluster.members);
    const taken = async (): Promise<number | undefined> => {
      const { services } = JSON.parse(await call('GET', '/v1/traffic')) as {
        services: { service_id: string; connections: number }[];
      };
      return services.find(({ service_id }) => service_id === id)?.connections;
    };
    // The refusal comes after a second, when the client repeats its SYN. A SYN that crosses it is another connection.
    await cluster.lab.exec('client', [
      'nft',
      'table inet once { chain out { type filter hook output priority 0; tcp dport 7000 numgen inc mod 100 1 drop; }; }',
    ]);
    const client = start(cluster, 'client', 'client', CLIENT, address);
    await eventually('the SYN waits', async () => (await taken()) !== 0);
    // As the tunnel's table does just after a new route, these chains move the one in which the SYN waits.
    const chains = ['a', 'b', 'c'].map((name) => `chain ${name} { type filter hook input priority 0; };`);
    await cluster.lab.exec('exit', ['nft', `table inet host { ${chains.join(' ')} }`]);
    await eventually('end', async () => client.output().includes('closed'));
    t.match(client.output(), /ended ECONNREFUSED/);
    t.equal(await taken(), 2, "the client's, and the one that it led to");
  },
);
