/** A connection attempt that began directly, and whose repeated SYN meets a new route. It must reach the server one way or the other. */

import t from 'tap';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const SERVER = `for (let port = 7000; port < 7010; port += 1)
  require('node:net').createServer((socket) => socket.on('error', () => {}).pipe(socket)).listen(port, '::');
setImmediate(() => console.log('ready'));`;
const CLIENT = `const socket = require('node:net').connect(Number(process.argv[2]), process.argv[1], () => socket.write('x'));
socket.on('data', () => { console.log('result: echo'); socket.end(); });
socket.on('error', (error) => console.log('result: ' + error.code));`;
const SYN = 'tcp flags & (syn | ack) == syn';
const SYN_ACK = 'tcp flags & (syn | ack) == syn | ack';

t.setTimeout(260_000);
t.test('late answers', { timeout: 240_000 }, async (t) => {
  const cluster = await createCluster({ forwardRules: 'skip' });
  const { lab } = cluster;
  t.teardown(() => lab.destroy());
  const server = lab.spawn('server', [process.execPath, '-e', SERVER]);
  await eventually('the server', async () => server.output().includes('ready'));
  const call = callerOf(cluster.member(0));
  const target_peer_id = cluster.member(1).identity.peer_id;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { name: 'echo', target_peer_id, on_failure: 'direct' }),
  );
  const nft = (host: string, command: string) => lab.exec(host, ['nft', command]);
  // As most firewalls do. A connection whose conntrack entry has the server's sequence numbers would hang.
  await nft(
    'entry',
    'table inet host { chain invalid { type filter hook prerouting priority 0; ct state invalid drop; }; }',
  );

  async function setRoutes(networks: readonly string[]): Promise<void> {
    for (const route of JSON.parse(await call('GET', `/v1/services/${id}`)).routes)
      await call('DELETE', `/v1/services/${id}/routes/${route.id}`);
    for (const dest_cidr of networks)
      await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr }] });
    await applied(cluster.members);
  }

  let tables = 0;
  /** Counts the packets that match at a hook, and drops them unless the verdict says otherwise. */
  async function watch(host: string, hook: string, match: string, verdict = 'drop') {
    const table = `inet watch${++tables}`;
    await nft(
      host,
      `table ${table} { chain watch { type filter hook ${hook} priority -450; ${match} counter ${verdict}; }; }`,
    );
    const seen = async () => /packets [1-9]/.test((await nft(host, `list table ${table}`)).stdout);
    return {
      met: () => eventually(`a packet with '${match}' at the ${host}`, seen, 40_000),
      end: () => nft(host, `flush table ${table}`),
    };
  }

  function connect(host: string, address: string, port: number): () => Promise<string> {
    const client = lab.spawn(host, [process.execPath, '-e', CLIENT, address, String(port)]);
    return () => eventually('a result', async () => /result: (\w+)/.exec(client.output())?.[1], 40_000);
  }

  const { ipv4, ipv6 } = lab.host('server').address;
  const networks = [`${ipv4}/32`, `${ipv6}/128`];
  const cases = ['client', 'entry']
    .flatMap((host) => [ipv4, ipv6].map((address) => ({ host, address })))
    .map((one, at) => ({ ...one, port: 7000 + at }));

  await t.test("the server's direct answer comes while the repeated SYN waits for the exit", async (t) => {
    const answers = await watch('exit', 'forward', SYN_ACK);
    const dials = await Promise.all(
      cases.map(({ port }) => watch('exit', 'output', `tcp dport ${port} ${SYN}`)),
    );
    const direct = await Promise.all(
      cases.map(({ port }) => watch('server', 'input', `tcp dport ${port} ${SYN}`, 'accept')),
    );
    const results = cases.map(({ host, address, port }) => connect(host, address, port));
    for (const syn of direct) await syn.met();
    await setRoutes(networks);
    for (const dial of dials) await dial.met();
    const arrived = await Promise.all(
      cases.map(({ port }) => watch('entry', 'prerouting', `tcp sport ${port} ${SYN_ACK}`, 'accept')),
    );
    await answers.end();
    for (const answer of arrived) await answer.met();
    for (const dial of dials) await dial.end();
    for (const [at, { host, address }] of cases.entries())
      t.equal(await results[at]?.(), 'echo', `from the ${host} to ${address}`);
  });

  await t.test("the repeated SYN comes after the server's direct answer has passed", async (t) => {
    await setRoutes([]);
    const answers = await watch('client', 'input', SYN_ACK);
    const results = [ipv4, ipv6].map((address) => connect('client', address, 7008));
    await answers.met();
    await setRoutes(networks);
    await (await watch('entry', 'prerouting', `tcp dport 7008 ${SYN}`, 'accept')).met();
    await answers.end();
    for (const result of results) t.equal(await result(), 'echo');
  });

  await t.test('the direct answer passes once the repeated SYN goes directly again', async (t) => {
    await setRoutes([]);
    const answers = await watch('exit', 'forward', SYN_ACK);
    const dial = await watch('exit', 'output', `tcp dport 7009 ${SYN}`);
    const result = connect('client', ipv4, 7009);
    await answers.met();
    await setRoutes(networks);
    await dial.met();
    await setRoutes([]);
    await (await watch('server', 'input', `tcp dport 7009 ${SYN}`, 'accept')).met();
    await answers.end();
    t.equal(await result(), 'echo');
  });
});
