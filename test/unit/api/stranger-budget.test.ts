/** The time and the memory of connections without a credential, and the networks of operators. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { writeHop } from '../../../src/api/auth/hop.ts';
import { BodyBuffer } from '../../../src/api/limits/body-buffer.ts';
import { limitStrangers } from '../../../src/api/limits/strangers.ts';
import { OPERATIONS } from '../../../src/api/schemas/operations.ts';
import { newIdentity } from '../local-peer.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';
import { createHarness } from './harness.ts';

const get = (path: string) => `GET ${path} HTTP/1.1\r\nhost: x\r\n\r\n`;

/** 100 ms of CPU at once, which are 100 kB. `/N` is answered with N bytes. */
async function limitedServer(t: Test, openBytes = 10_000_000) {
  const clock = new VirtualClock();
  const server = createServer((request, response) => {
    if (request.url === '/member') strangers.vouch(request.socket);
    response.end(Buffer.alloc(Number(request.url?.slice(1)) || 1));
  });
  const warnings: string[] = [];
  const strangers = limitStrangers(
    server,
    {
      clock,
      warn: (_, text) => warnings.push(text),
      isExempt: (socket) => socket.remoteAddress === '127.0.0.1',
    },
    { share: 0.1, burstMs: 100, openBytes },
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  /** The server's end, once it has read all that was sent. */
  async function open(host: number, sent = ''): Promise<Socket> {
    const socket = connect({ port, host: '127.0.0.1', localAddress: `127.0.0.${host}` }).on(
      'error',
      () => {},
    );
    t.teardown(() => void socket.destroy());
    const [accepted] = (await once(server, 'connection')) as [Socket];
    socket.resume().write(sent);
    while (!accepted.destroyed && accepted.bytesRead < sent.length) await clock.advance(0);
    await clock.advance(0);
    return accepted;
  }
  return { clock, open, warnings };
}

t.test('every kind of work ends the budget of its network, and of no other', async (t) => {
  const chunked = 'POST / HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\r\n';
  const works = {
    'a discarded body in pieces': [chunked + '1\r\na\r\n'.repeat(30_000)],
    'large answers': [get('/150000')],
    requests: [get('/1').repeat(120)],
    connections: Array.from({ length: 130 }, () => ''),
  };
  for (const [name, connections] of Object.entries(works)) {
    const { clock, open, warnings } = await limitedServer(t);
    const [other, own] = [await open(3, get('/1')), await open(1, get('/150000'))];
    const sockets: Socket[] = [];
    for (const sent of connections) sockets.push(await open(2, sent));
    await clock.advance(100);
    if (name !== 'connections') t.ok((await open(2)).destroyed, `${name}: no new connection`);
    t.ok(sockets.at(-1)?.destroyed, name);
    t.same([other.destroyed, own.destroyed, warnings.length], [false, false, 1]);
    await clock.advance(31_000);
    t.notOk((await open(2, get('/1'))).destroyed, 'the network is served again');
  }
});

t.test('a probe each second never ends it', async (t) => {
  const { clock, open } = await limitedServer(t);
  for (let second = 0; second < 200; second += 1) {
    const socket = await open(2, get('/200'));
    await clock.advance(1_000);
    if (socket.destroyed) t.fail(`closed after ${second} s`);
    socket.destroy();
  }
  t.pass();
});

t.test("a member's network has no budget for a while", async (t) => {
  const { clock, open } = await limitedServer(t);
  const [stream] = [await open(2, get('/member')), await open(2, get('/900000'))];
  await clock.advance(500);
  t.notOk((await open(2, get('/900000'))).destroyed);
  await clock.advance(600_000);
  const late = await open(2, get('/900000'));
  await clock.advance(100);
  t.same([late.destroyed, stream.destroyed], [true, false]);
});

t.test('many networks together hold a bounded amount', async (t) => {
  const { clock, open } = await limitedServer(t, 200_000);
  const sockets: Socket[] = [];
  for (let host = 2; host < 7; host += 1) sockets.push(await open(host, get('/60000')));
  await clock.advance(100);
  t.same(
    sockets.map(({ destroyed }) => destroyed),
    [true, true, false, false, false],
  );
});

t.test('a body in pieces of one byte takes at most half more than its size', async (t) => {
  const body = new BodyBuffer();
  const sent = Buffer.from(Array.from({ length: 50_000 }, (_, at) => at % 251));
  for (let at = 0; at < sent.length; at += 1) body.append(sent.subarray(at, at + 1));
  t.ok(body.bytes.equals(sent));
  t.ok(body.bytes.buffer.byteLength <= 75_000);
});

t.test('outside API_OPERATOR_NETWORKS only peers and probes are served', async (t) => {
  const harness = createHarness(t, {
    operatorNetworks: ['10.1.0.0/24', 'fd00::1'],
    trustedProxies: ['10.1.0.80'],
  });
  const token = await harness.admin();
  const identity = newIdentity();
  const far = harness.admit('far', { identity });
  const isRefused = async (remoteAddress: string, operation: string, headers = {}) => {
    const [method = '', path = ''] = operation.replace(/:\w+|\*/g, 'x').split(' ');
    const { status, text } = await harness.send(method, path, { token, remoteAddress, headers });
    return status === 403 && text.includes('API_OPERATOR_NETWORKS');
  };
  const served: string[] = [];
  for (const operation of Object.keys(OPERATIONS))
    if (!(await isRefused('203.0.113.9', operation))) served.push(operation);
  t.same(served.sort(), [
    'GET /.well-known/jwks.json',
    'GET /.well-known/oauth-authorization-server',
    'GET /.well-known/openid-configuration',
    'GET /livez',
    'GET /readyz',
    'GET /v1/cluster/identity',
    'GET /v1/peer/*',
    'GET /v1/welcome',
    'POST /v1/peer/*',
    'POST /v1/welcome',
  ]);
  t.ok(await isRefused('203.0.113.9', 'GET /livez', { 'x-arctic-peer': far }), 'nothing is forwarded');
  const SERVICES = 'GET /v1/services';
  for (const address of ['10.1.0.7', '::ffff:10.1.0.7', 'fd00::1', '127.0.0.1'])
    t.notOk(await isRefused(address, SERVICES), address);
  t.ok(await isRefused('fd00::2', SERVICES));
  const from = (client: string) => ({ 'x-forwarded-for': client });
  t.notOk(await isRefused('10.1.0.80', SERVICES, from('10.1.0.7')), 'through a trusted proxy');
  t.ok(await isRefused('10.1.0.80', SERVICES, from('203.0.113.9')), 'a stranger through it');
  for (const proxy of ['127.0.0.1', '10.1.0.81', '203.0.113.9'])
    t.ok(await isRefused(proxy, SERVICES, from('10.1.0.7')), `through ${proxy}`);

  const hop = {
    to: harness.identity.peerId,
    at: harness.clock.now(),
    address: '192.0.2.7',
    method: 'GET',
    url: '/v1/services',
    requestId: 'a',
  };
  const forwarded = async (signer: typeof identity) => {
    const headers = { 'x-arctic-hop': writeHop(signer, hop), 'x-request-id': 'a' };
    return (await harness.send('GET', '/v1/services', { token, remoteAddress: '203.0.113.9', headers }))
      .status;
  };
  t.same([await forwarded(identity), await forwarded(newIdentity())], [200, 401], 'only a member forwards');
});
