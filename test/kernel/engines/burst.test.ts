/** More connections at once than a satellite line can give links in five seconds. */
import { once } from 'node:events';
import t from 'tap';
import { failure, resetSocket } from '../../unit/engines/tproxy/stream-ends.ts';
import { SERVER, startLab } from './lab.ts';
import { lengthen } from './line.ts';
import { whenWarm } from './quiet.ts';

const lab = await startLab();
t.teardown(() => lab.stop());
await lengthen(t, lab, 100, 300);
await whenWarm(lab);
await lab.serve(4, 5_000, (socket) => socket.pipe(socket));

t.test('a connection waits for its turn while new links keep coming', async (t) => {
  const clients = Array.from({ length: 500 }, () => lab.dial(SERVER.v4, 5_000));
  for (const client of clients) client.write('hello');
  const answers = await Promise.allSettled(clients.map((client) => once(client, 'data')));
  t.equal(answers.filter(({ status }) => status === 'rejected').length, 0, 'none is reset');
  for (const client of clients) resetSocket(client);
});

t.test('the queue ends when no more links come', async (t) => {
  await lab.spaces.exit.exec(
    'nft',
    'table inet shut { chain input { type filter hook input priority 0; tcp flags syn drop; }; }',
  );
  await lab.restart('entry', {});
  const clients = Array.from({ length: 100 }, () => lab.dial(SERVER.v4, 5_000));
  t.same(new Set(await Promise.all(clients.map(failure))), new Set(['ECONNRESET']));
});
