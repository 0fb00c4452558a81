/** One of two lines keeps its connections and passes no new ones, like a NAT whose table is full. The witnesses are the clients. */
import { once } from 'node:events';
import t from 'tap';
import { until } from '../../unit/engines/tproxy/stream-ends.ts';
import { SERVER, startLab } from './lab.ts';

t.setTimeout(400_000);

/** Of both lines. */
const WARM_LINKS = 16;
const NO_NEW_CONNECTIONS = `table inet full {
  chain in { type filter hook input priority -10; iifname n0 tcp flags & syn == syn counter drop; }
}`;

for (const [how, dialsOut, threads] of [
  ['dialed', false, '1'],
  ['dialed', false, '4'],
  ['called for', true, '1'],
  ['called for', true, '4'],
] as const)
  await t.test(`links are ${how}, with ${threads} threads`, { timeout: 100_000 }, async (t) => {
    process.env['RELAY_THREADS'] = threads;
    const lab = await startLab('tcp', dialsOut, true);
    t.teardown(() => lab.stop());
    await lab.serve(4, 5_000, (socket) => socket.pipe(socket));
    const isWarm = async () => ((await lab.entry.stats()).carriers['exit']?.idle ?? 0) >= WARM_LINKS;
    await until(isWarm, 'both lines are warm', 60);
    await lab.spaces.exit.exec('nft', NO_NEW_CONNECTIONS);

    const replies = await Promise.all(
      Array.from({ length: 4 * WARM_LINKS }, () => {
        const socket = lab.dial(SERVER.v4, 5_000);
        socket.write('hello');
        return once(socket, 'data').then(String, String);
      }),
    );
    t.same(
      replies.filter((reply) => reply !== 'hello'),
      [],
      'every client gets its reply',
    );
    t.match(await lab.spaces.exit.exec('nft', 'list table inet full'), /packets [1-9]/, 'the line was tried');
  });
