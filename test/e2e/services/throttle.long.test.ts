/** Real agents on a line that throttles UDP. `auto` moves open transfers to TCP, and says why. */
import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { dial } from '../../kernel/tcp-ends.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { siteOf } from '../scenes/routed-site.ts';

const PORT = 9000;
const PATIENCE = 120_000;
const BLOCK = randomBytes(65_521);
const THROTTLE = `table inet provider { chain in { type filter hook input priority -300;
  meta l4proto udp limit rate over 125 kbytes/second burst 30 kbytes drop; }; }`;

const flowsOverKcp = async (call: ReturnType<typeof callerOf>): Promise<number> =>
  Number(/^arctic_kcp_flows\S* (\d+)$/m.exec(await call('GET', '/metrics'))?.[1]);

t.setTimeout(1_300_000);
for (const [way, receiver] of [
  ['downloads', 'entry'],
  ['uploads', 'exit'],
] as const) {
  t.test(way, { timeout: 420_000 }, async (t) => {
    const cluster = await createCluster({
      link: { rateMbit: 30, delayMs: 20, queueMs: 100 },
      env: { RELAY_THREADS: '2' },
    });
    const { lab, member } = cluster;
    t.teardown(() => lab.destroy());
    const site = siteOf(lab, member(0), member(1));
    const call = callerOf(member(0));
    const service = await site.route();
    const carriage = async () => JSON.parse(await call('GET', service)).carried_by;

    const [sent, received] = [createHash('sha256'), createHash('sha256')];
    const ends: Promise<unknown>[] = [];
    let sending = true;
    function send(socket: Socket): void {
      const fill = (): void => {
        while (sending) {
          sent.update(BLOCK);
          if (!socket.write(BLOCK)) return;
        }
        socket.end();
      };
      socket.on('drain', fill).resume();
      fill();
    }
    const receive = (socket: Socket) =>
      ends.push(
        once(
          socket.on('data', (data) => received.update(data)),
          'end',
        ),
      );
    t.teardown(await site.serve('server', PORT, way === 'downloads' ? send : receive));

    await lab.exec(receiver, ['nft', THROTTLE]);
    await call('PUT', service, { transport_type: 'auto' });
    await eventually('auto takes KCP', async () => (await carriage()).transport === 'kcp', PATIENCE);
    const client = dial(site.path('client'), lab.host('server').address.ipv4, PORT);
    t.teardown(() => void client.destroy());
    (way === 'downloads' ? receive : send)(client);

    const said = new RegExp(`throttled: ${way} had [\\d.]+ Mbit/s over KCP and [\\d.]+ Mbit/s over TCP`);
    await eventually(
      'the service names the throttle',
      async () => said.test((await carriage()).reason),
      PATIENCE,
    );
    await eventually('the open transfer is on TCP', async () => (await flowsOverKcp(call)) === 0, PATIENCE);
    t.match((await operator(cluster, 0)('doctor')).stdout.replace(/\s+/g, ' '), said);

    await lab.exec(receiver, ['nft', 'delete table inet provider']);
    await call('PUT', service, { transport_type: 'kcp' });
    await eventually(
      'the open transfer follows its service to KCP',
      async () => (await flowsOverKcp(call)) === 1,
      PATIENCE,
    );
    sending = false;
    await Promise.all(ends);
    t.equal(received.digest('hex'), sent.digest('hex'), 'every byte has arrived');
  });
}

t.test(
  'active connections of every thread follow the transport, and an idle one stays',
  { timeout: 420_000 },
  async (t) => {
    const { lab, member } = await createCluster({
      link: { rateMbit: 30, delayMs: 20 },
      env: { RELAY_THREADS: '4' },
    });
    t.teardown(() => lab.destroy());
    const site = siteOf(lab, member(0), member(1));
    const call = callerOf(member(0));
    const service = await site.route();
    t.teardown(await site.serve('server', PORT, (socket) => socket.on('error', () => {}).pipe(socket)));
    const clients = Array.from({ length: 9 }, () =>
      dial(site.path('client'), lab.host('server').address.ipv4, PORT),
    );
    t.teardown(() => clients.map((client) => client.destroy()));
    await Promise.all(
      clients.map((client) =>
        once(
          client.on('connect', () => client.write('.')),
          'data',
        ),
      ),
    );
    for (const client of clients.slice(1)) client.on('data', () => client.write('.')).write('.');
    await sleep(2_000);

    await call('PUT', service, { transport_type: 'kcp' });
    await eventually('eight are on KCP', async () => (await flowsOverKcp(call)) >= 8, PATIENCE);
    await sleep(2_000);
    t.ok((await flowsOverKcp(call)) <= 8, 'the idle one has not moved');
    clients[0]?.on('data', () => clients[0]?.write('.')).write('.');
    await eventually('it moves with its first data', async () => (await flowsOverKcp(call)) === 9, PATIENCE);
  },
);
