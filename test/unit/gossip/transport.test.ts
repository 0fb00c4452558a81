import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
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
