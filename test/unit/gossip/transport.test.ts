import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { PostOutcome } from '../../../src/gossip/machine/core.ts';
import { createHttpTransport } from '../../../src/gossip/transport.ts';

t.test('after a silent endpoint the next one gets a fresh body', async (t) => {
  const listeners: RequestListener[] = [() => {}, (request, answer) => request.pipe(answer)];
  const servers = listeners.map((listener) => createServer(listener).listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const judged: string[] = [];
  const transport = createHttpTransport({ judge: (_, delivery) => judged.push(delivery) === 0 });
  t.teardown(() => transport.close().then(() => servers.map((server) => server.close())));
  const post = {
    endpoints: servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`),
    path: '/',
    contentType: 'text/plain',
    body: Buffer.from('first'),
    renew: () => Buffer.from('fresh'),
    timeoutMs: 2_000,
  };
  const outcome = await new Promise<PostOutcome>((resolve) => transport.post(post, resolve));
  t.equal(outcome.kind === 'answer' && Buffer.from(outcome.body).toString(), 'fresh');
  if (outcome.kind === 'answer') outcome.judge?.(true);
  t.same(judged, ['none', 'peer']);
});

t.test('a restarted agent gets the request soon, although its other addresses are silent', async (t) => {
  let resets = 0;
  const server = createServer((request, answer) => (resets-- > 0 ? request.socket.destroy() : answer.end()));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const dialed: string[] = [];
  let refusals = 1;
  const transport = createHttpTransport({
    connect({ hostname }, callback) {
      dialed.push(hostname);
      if (hostname === 'dead.test') return;
      if (resets <= 0 && refusals-- > 0)
        return callback(Object.assign(new Error(), { code: 'ECONNREFUSED' }), null);
      const socket = connect(port, '127.0.0.1', () => callback(null, socket));
    },
  });
  t.teardown(() => transport.close().then(() => server.close()));
  const post = (timeoutMs: number, ...endpoints: string[]) =>
    new Promise<PostOutcome>((resolve) =>
      transport.post(
        { endpoints, path: '/', contentType: 'text/plain', body: Buffer.of(1), timeoutMs },
        resolve,
      ),
    );
  t.match(await post(10_000, 'http://restarts.test', 'http://dead.test'), {
    endpoint: 'http://restarts.test',
  });
  t.same(dialed.splice(0), ['restarts.test', 'dead.test', 'restarts.test']);

  [resets, refusals] = [1, 1];
  t.match(
    await post(10_000, 'http://restarts.test', 'http://second.test', 'http://dead.test'),
    { endpoint: 'http://second.test' },
    'also after the stopping agent has closed a pooled connection',
  );

  dialed.length = 0;
  refusals = Number.POSITIVE_INFINITY;
  t.same(await post(10_000, 'http://a.test', 'http://b.test'), {
    kind: 'fault',
    fault: 'refused',
    isUnsent: true,
  });
  await sleep(2_500);
  t.same(dialed, ['a.test', 'b.test'], 'without a silent address the request fails at once');
});

t.test(
  'an endpoint that does not connect delays the next one briefly, and never gets the request',
  async (t) => {
    let requests = 0;
    const server = createServer((_, answer) => answer.end(String(++requests))).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    let release = () => {};
    const transport = createHttpTransport({
      connect({ hostname }, callback) {
        const open = () => {
          const socket = connect(port, '127.0.0.1', () => callback(null, socket));
        };
        if (hostname === 'dead.test') release = open;
        else open();
      },
    });
    t.teardown(() => transport.close().then(() => server.close()));
    const post = (...endpoints: string[]) =>
      new Promise<PostOutcome>((resolve) =>
        transport.post(
          { endpoints, path: '/', contentType: 'text/plain', body: Buffer.of(1), timeoutMs: 60_000 },
          resolve,
        ),
      );
    t.match(await post('http://dead.test', 'http://alive.test'), { endpoint: 'http://alive.test' });
    release();
    await once(server, 'connection');
    await post('http://alive.test');
    t.equal(requests, 2);
  },
);

t.test('the next request waits neither for a dead uplink nor for its pooled connections', async (t) => {
  let isCut = false;
  const requests: string[] = [];
  const server = createServer((request, answer) => {
    requests.push(request.headers.host ?? '');
    if (!isCut || request.headers.host === 'wan0.test') answer.end();
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const dialed: string[] = [];
  const transport = createHttpTransport({
    connect({ hostname }, callback) {
      dialed.push(hostname);
      if (isCut && hostname !== 'wan0.test') return;
      const socket = connect(port, '127.0.0.1', () => callback(null, socket));
    },
  });
  t.teardown(() => transport.close().then(() => server.close()));
  const post = (...hosts: string[]) =>
    new Promise<PostOutcome>((resolve) => {
      const endpoints = hosts.map((host) => `http://${host}.test`);
      transport.post(
        { endpoints, path: '/', contentType: 'text/plain', body: Buffer.of(1), timeoutMs: 2_000 },
        resolve,
      );
    });
  await Promise.all([post('wan1'), post('wan1'), post('wan1')]);
  t.equal(dialed.length, 3, 'the pool has three connections');

  isCut = true;
  t.match(await post('wan1', 'wan1-ipv6', 'wan0'), { endpoint: 'http://wan0.test' }, 'a heartbeat');
  [requests.length, dialed.length] = [0, 0];
  t.match(
    await post('wan1', 'wan1-ipv6', 'wan0'),
    { endpoint: 'http://wan0.test' },
    'the handshake after it',
  );
  t.same(requests, ['wan0.test']);
  t.same(
    dialed.filter((host) => host !== 'wan0.test'),
    [],
  );

  isCut = false;
  t.match(await post('wan1'), { kind: 'answer' });
  t.equal(dialed.at(-1), 'wan1.test', 'the old connections are closed');
  t.match(await post('wan1', 'wan0'), { endpoint: 'http://wan1.test' }, 'an answer restores the order');
});

t.test('a new connection gets the round trip of a slow endpoint, until it is fast again', async (t) => {
  const seen: unknown[] = [];
  const transport = createHttpTransport({
    connect(target, callback) {
      seen.push(Reflect.get(target, 'roundTripMs'));
      callback(Object.assign(new Error(), { code: 'EHOSTUNREACH' }), null);
    },
  });
  t.teardown(() => transport.close());
  const request = { path: '/', contentType: 'text/plain', body: Buffer.from('x'), timeoutMs: 2_000 };
  const post = (endpoint: string) =>
    new Promise((resolve) => transport.post({ ...request, endpoints: [endpoint] }, resolve));
  const [slow, other] = ['https://[2001:db8::1]:8080', 'https://other.test:8080'];
  transport.noteRoundTrip?.(slow, 5_600);
  await post(slow);
  await post(other);
  transport.noteRoundTrip?.(slow, 600);
  await post(slow);
  t.same(seen, [5_600, undefined, undefined]);
});
