/** What becomes of a service's connections while the agent they lead to is gone, and when it is back. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { callerOf, createCluster, eventually, type TestCluster } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

/** Says to each word who spoke it. */
const SERVER = `import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
const datagrams = createSocket('udp4').bind(8000);
datagrams.on('message', (_, from) => datagrams.send('seen ' + from.address, from.port, from.address));
createServer((socket) => {
  socket.on('error', () => {});
  socket.on('data', (word) => {
    socket.write('seen ' + socket.remoteAddress + ';');
    if (String(word) === 'bye') socket.end();
  });
}).listen(8000, '::', () => console.log('ready'));
`;

/** Whom the server saw, or the error. */
async function ask(cluster: TestCluster, from: string): Promise<string> {
  const { ipv4 } = cluster.lab.host('server').address;
  const code = `const s = require('node:net').connect(8000, '${ipv4}', () => s.write('x'));
s.setTimeout(8000, () => s.destroy(new Error('timeout')));
s.on('error', (e) => console.log(e.code ?? e.message)); s.on('data', (d) => { process.stdout.write(d); s.destroy(); });`;
  const run = await cluster.lab.exec(from, [process.execPath, '-e', code]);
  return run.stdout.trim().replace(/::ffff:|;/g, '');
}

/** The same from a port of the client's choice, of a connection that the server ends first. */
async function askFrom(cluster: TestCluster, port: number): Promise<string> {
  const { ipv4 } = cluster.lab.host('server').address;
  const code = `const s = require('node:net').connect({ host: '${ipv4}', port: 8000, localPort: ${port} }, () => s.write('bye'));
s.setTimeout(3000, () => s.destroy(new Error('timeout'))); s.on('error', (e) => console.log(e.message)); s.pipe(process.stdout);`;
  const run = await cluster.lab.exec('client', [process.execPath, '-e', code]);
  return run.stdout.trim().replace(/::ffff:|;/g, '');
}

/** The same of a datagram. */
async function askByUdp(cluster: TestCluster, from: string): Promise<string> {
  const { ipv4 } = cluster.lab.host('server').address;
  const code = `const s = require('node:dgram').createSocket('udp4'); s.send('x', 8000, '${ipv4}');
s.on('message', (d) => { console.log(String(d)); s.close(); }); setTimeout(() => process.exit(), 1000).unref();`;
  return (await cluster.lab.exec(from, [process.execPath, '-e', code])).stdout.trim();
}

t.test(
  'on_failure direct: connections go past an exit that is gone, and over it when it is back',
  { timeout: 240_000 },
  async (t) => {
    const cluster = await createCluster();
    t.teardown(() => cluster.lab.destroy());
    const run = operator(cluster, 0);
    const [entry, exit] = [cluster.member(0), cluster.member(1)];
    const script = join(cluster.lab.host('server').directory, 'who.mjs');
    writeFileSync(script, SERVER);
    const server = cluster.lab.spawn('server', [process.execPath, script]);
    await eventually('server', async () => server.output().includes('ready'));
    const call = callerOf(entry);
    const { id } = JSON.parse(
      await call('POST', '/v1/services', { name: 'web', target_peer_id: exit.identity.peer_id }),
    ) as { id: string };
    await call('POST', `/v1/services/${id}/routes`, {
      routes: [{ priority: 100, dest_cidr: '10.91.3.0/24' }],
    });
    const carried = `seen ${cluster.lab.host('exit').interfaces.find((one) => one.name === 'lan0')?.ipv4}`;
    const direct = `seen ${cluster.lab.host('client').address.ipv4}`;
    await eventually('carried', async () => (await ask(cluster, 'client')) === carried);
    t.match((await run('services', 'list')).stdout, /web .* applied/);
    t.equal(await askFrom(cluster, 40_000), carried);
    await eventually('tunnelled', async () => (await askByUdp(cluster, 'client')) === carried);

    exit.agent.kill('SIGKILL');
    const gone = Date.now();
    await eventually('past it', async () => (await ask(cluster, 'client')) === direct, 30_000);
    t.comment(`directly after ${Date.now() - gone} ms`);
    t.equal(await askFrom(cluster, 40_000), direct, 'also from a port that was carried a moment ago');
    t.match(await ask(cluster, 'entry'), /^seen 10\./, "the host's own connections too");
    t.match((await run('services', 'list')).stdout, /web .* bypassed/);
    t.match(
      (await run('services', 'get', 'web')).stdout,
      /Traffic: +bypassed and NOT encrypted since .*cannot be reached/s,
    );
    t.match((await run('doctor')).stdout, /\[service-direct\]: service web /);
    t.match((await run('drift')).stdout, /no difference/i, 'that is as it should be');

    await eventually('UDP past it', async () => (await askByUdp(cluster, 'client')) === direct, 60_000);
    t.comment(`UDP directly after ${Date.now() - gone} ms`);
    t.match(await askByUdp(cluster, 'entry'), /^seen 10\./);
    t.match((await run('drift')).stdout, /no difference/i);

    const { ipv4 } = cluster.lab.host('server').address;
    const held = cluster.lab.spawn('client', [
      process.execPath,
      '-e',
      `const s = require('node:net').connect(8000, '${ipv4}', () => setInterval(() => s.write('x'), 50));
s.on('data', (d) => process.stdout.write(d)); s.on('close', () => { console.log('closed'); process.exit(); });`,
    ]);
    await eventually('a connection directly', async () => held.output().includes('seen'));
    const again = await cluster.lab.startAgent('exit');
    await eventually('over it again', async () => (await ask(cluster, 'client')) === carried, 40_000);
    const before = held.output().length;
    await eventually('more', async () => held.output().length > before + 100);
    t.notMatch(held.output(), /closed/, 'what went directly goes on');
    await eventually('UDP over it again', async () => (await askByUdp(cluster, 'client')) === carried);
    // The service reads `failing` until 10 s after the last reset.
    await eventually('applied again', async () =>
      /web .* applied/.test((await run('services', 'list')).stdout),
    );

    const found = await call('GET', '/v1/events?type=service.unreachable');
    t.equal((JSON.parse(found) as { events: unknown[] }).events.length, 1, 'it did not flap');

    await call('PUT', `/v1/services/${id}`, { on_failure: 'reject' });
    again.kill('SIGKILL');
    await eventually(
      'seen',
      async () => /web .* rejected/.test((await run('services', 'list')).stdout),
      30_000,
    );
    t.equal(await ask(cluster, 'client'), 'ECONNRESET', 'reject: nothing goes past it');
    t.match((await run('doctor')).stdout, /\[service-cut-off\]: service web /);
  },
);
