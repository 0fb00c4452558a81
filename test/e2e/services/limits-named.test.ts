/** Real agents on a slow line name the limit of a download. The test itself sets each limit, so it knows the answer. */
import { createReadStream } from 'node:fs';
import type { Socket } from 'node:net';
import { pipeline } from 'node:stream';
import t from 'tap';
import { dial } from '../../kernel/tcp-ends.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

const [ENDLESS, TRICKLE] = [9000, 9001];

t.test('the limit of a download', { timeout: 300_000 }, async (t) => {
  const cluster = await createCluster({ link: { rateMbit: 10, delayMs: 15, queueMs: 100 } });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const site = siteOf(lab, member(0), member(1));
  const call = callerOf(member(0));
  const service = await site.route();
  await call('PUT', service, { transport_type: 'auto' });
  const carriage = async () => JSON.parse(await call('GET', service)).carried_by;
  await eventually('auto takes KCP on this line', async () => (await carriage()).transport === 'kcp', 60_000);
  const limitedBy = (limit: string) =>
    eventually(
      limit,
      async () => {
        const { download } = await carriage();
        if (download.limited_by !== limit) throw new Error(JSON.stringify(download));
        return download;
      },
      60_000,
    );

  t.teardown(
    await site.serve('server', ENDLESS, (socket) =>
      pipeline(createReadStream('/dev/zero'), socket, () => {}),
    ),
  );
  t.teardown(
    await site.serve('server', TRICKLE, (socket) => {
      const timer = setInterval(() => socket.write(Buffer.alloc(2_000)), 50);
      socket.on('error', () => {}).on('close', () => clearInterval(timer));
    }),
  );
  const download = (port: number): Socket => {
    const socket = dial(site.path('client'), lab.host('server').address.ipv4, port).resume();
    t.teardown(() => void socket.destroy());
    return socket;
  };

  const slow = download(TRICKLE);
  await limitedBy('application');
  slow.resetAndDestroy();

  download(ENDLESS);
  await limitedBy('line');
  const { line } = JSON.parse(await call('GET', `/v1/peers/${member(1).identity.peer_id}`));
  t.ok(line.in.base_rtt_ms > 2 && line.in.rate_mbps > 0, JSON.stringify(line.in));
  t.type(line.out.base_rtt_ms, 'number', 'both directions have a model');

  await call('PUT', service, { bandwidth_limit_mbps: 2 });
  await limitedBy('bandwidth_limit');
  await eventually('the upload is idle', async () => (await carriage()).upload.limited_by === 'idle');
  await eventually('the exit agrees', async () => {
    const { text } = await member(1).agent.request('GET', '/metrics');
    return /^arctic_service_limited\{.*direction="download",by="bandwidth_limit"\} 1$/m.test(text);
  });
});
