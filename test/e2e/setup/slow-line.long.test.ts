/** A branch on a throttled mobile plan: 64 kbit/s, 600 ms, and a modem that buffers five seconds. The kernel counts what the line is offered. */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { watchLine } from '../../../ops/lab/line-counters.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { dial, serve } from '../../kernel/tcp-ends.ts';
import { bareHosts } from '../scenes/bare-hosts.ts';

const KBIT = 64;
/** The pair is idle after a minute, and has closed its spare carrier connections after two. */
const SETTLE_MS = 120_000;
const IDLE_MS = 60_000;
const DOWNLOAD_BYTES = 600_000;
const PORT = 9000;

t.setTimeout(900_000);

t.test('a branch joins, idles and downloads on a very slow line', async (t) => {
  const link = { rateMbit: KBIT / 1_000, delayMs: 300, queueMs: 5_000 };
  const { lab, entry: hub, exit: branch } = await bareHosts(t, undefined, { sites: true, link });
  const run = async (name: 'entry' | 'exit', words: string) => {
    const { env } = name === 'entry' ? hub : branch;
    return (await lab.cli(name, words.split(' '), { env, timeout: 280_000 })).stdout;
  };
  await run('entry', 'setup --unattended --no-unit --name hq --connect-sites');
  const { token } = JSON.parse(await run('entry', 'peers invite --json'));
  await run('exit', `setup --unattended --no-unit --name paris --join ${token}`);
  t.pass('setup succeeds');

  const counters = await watchLine(lab, 'exit');
  await sleep(SETTLE_MS);
  const before = counters();
  await sleep(IDLE_MS);
  const idle = ((counters().sent - before.sent) * 8) / IDLE_MS;
  t.ok(idle <= 1, `the idle branch sends ${idle.toFixed(2)} kbit/s`);

  // The lab's `client` is behind the head office, and its `server` is behind the branch.
  const path = (host: string) => namespacePath(lab.host(host).namespace);
  const server = await serve(path('client'), '0.0.0.0', PORT, (socket: Socket) =>
    socket.end(Buffer.alloc(DOWNLOAD_BYTES)),
  );
  t.teardown(() => void server.close());
  const [begun, startedAt] = [counters(), performance.now()];
  let bytes = 0;
  for await (const data of dial(path('server'), lab.host('client').address.ipv4, PORT)) bytes += data.length;
  t.equal(bytes, DOWNLOAD_BYTES);
  t.comment(`${((bytes * 8) / (performance.now() - startedAt)).toFixed(1)} kbit/s`);
  const onLine = counters().received - begun.received;
  // A direct download has 1,500 bytes on the line for 1,448 of payload.
  t.ok(onLine <= (bytes * 1_500) / 1_448 / 0.85, `${onLine} bytes have crossed the line`);
});
