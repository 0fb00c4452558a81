/** Paths that drop long datagrams without a word let a handshake through: flows have to get through, too. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import t from 'tap';
import { failure, readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { LARGE, pour } from '../engines/compliance-stalls.ts';
import { type Lab, SERVER, SERVICES, startLab } from '../engines/lab.ts';

const run = promisify(execFile);

/** UDP with its header: less than a datagram of full size, more than what every path carries. */
const LONGEST = 1_300;

/** Has the link drop what is longer, in both directions. */
async function narrow({ entry, exit }: Lab['spaces']): Promise<void> {
  for (const [space, device] of [[entry, 'x0'] as const, [exit, 'n0'] as const]) {
    // Or several datagrams cross the link as one packet, and count as that.
    await run('ip', ['-n', space.name, 'link', 'set', device, 'gso_max_segs', '1']);
    await run('ip', [
      ...space.prefix,
      'nft',
      'add table inet narrow; add chain inet narrow in { type filter hook input priority -300; }; ' +
        `add rule inet narrow in udp dport 61000 udp length > ${LONGEST} drop`,
    ]);
  }
}

/** Whether a megabyte there and back over KCP is whole. */
async function echo(lab: Lab, attempts = 5): Promise<boolean> {
  const kcp = async () => (await lab.entry.stats()).kcp['exit'];
  await until(async () => (await kcp())?.state === 'up', 'the exit answers over KCP');
  const body = randomBytes(1_000_000);
  const client = lab.dial(SERVER.v4, 5_000);
  client.end(body);
  const whole = body.equals(await readAll(client));
  try {
    await until(async () => ((await kcp())?.sentBytes ?? 0) > body.length, 'it went over KCP', 4);
    return whole;
  } catch (error) {
    // A flow takes TCP while the association is in doubt, although it still reads as up.
    if (attempts === 1) throw error;
    return whole && echo(lab, attempts - 1);
  }
}

t.setTimeout(60_000);
t.test('a path that drops long datagrams carries flows both ways', async (t) => {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  await narrow(lab.spaces);
  // Associations that know nothing of the path yet.
  await lab.restart('exit', {});
  await lab.restart('entry', {});
  const listener = await lab.serve(4, 5_000, (socket) => void socket.pipe(socket));
  t.teardown(() => listener.close());
  t.ok(await echo(lab), 'with shorter ones');
});

t.test('a link for shorter packets carries flows without fragments', async (t) => {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  const { entry, exit } = lab.spaces;
  // As that of WireGuard.
  for (const [space, device] of [[entry, 'x0'] as const, [exit, 'n0'] as const]) {
    await run('ip', ['-n', space.name, 'link', 'set', device, 'mtu', '1420']);
  }
  await lab.restart('exit', {});
  await lab.restart('entry', {});
  const listener = await lab.serve(4, 5_000, (socket) => void socket.pipe(socket));
  t.teardown(() => listener.close());
  t.ok(await echo(lab));
  for (const space of [entry, exit]) {
    const [names = '', values = ''] = (await space.exec('grep', '^Ip:', '/proc/net/snmp')).split('\n');
    t.equal(values.split(' ')[names.split(' ').indexOf('FragCreates')], '0');
  }
});

t.test(
  'on a path that comes to drop them, the side that sends tells the other, and the flow resumes',
  async (t) => {
    const lab = await startLab('kcp');
    t.teardown(() => lab.stop());
    const listener = await lab.serve(4, 5_000, (socket) => void socket.pipe(socket));
    t.teardown(() => listener.close());
    t.ok(await echo(lab), 'datagrams of full size are in use');
    const source = await lab.serve(4, 5_001, (socket) => {
      socket.on('error', () => undefined);
      pour(socket, Buffer.alloc(2 ** 20), 100 * LARGE);
    });
    t.teardown(() => source.close());
    const client = lab.dial(SERVER.v4, 5_001);
    void failure(client);
    await until(() => client.bytesRead > 2 ** 20, 'it comes');
    await narrow(lab.spaces);
    const resumed = async () => (await lab.entry.stats()).services[SERVICES.plain.id]?.entry.detail?.resumed;
    await until(async () => (await resumed()) !== 0, 'it has another link', 20);
    // More than the buffers on the way hold.
    const far = client.bytesRead + 2 ** 25;
    await t.resolves(until(() => client.bytesRead > far, 'it moves', 30));
  },
);
