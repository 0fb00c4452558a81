import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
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
