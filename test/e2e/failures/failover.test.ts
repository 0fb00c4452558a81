/** What becomes of a service's connections while the agent they lead to is gone, and when it is back. */
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import t from 'tap';
import { dial } from '../../kernel/tcp-ends.ts';
import { raised, read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';
import { serve } from '../scenes/watched-line.ts';

const [CARRIED, DIRECT, SERVER] = ['10.91.3.1', '10.91.1.2', '10.91.3.2'];
/** The server answers once on the first port, and ends the connection. It streams on the second. */
const [ONCE, STREAM] = [7000, 7001];

t.test(
  'on_failure direct: connections go past an exit that is gone, and over it when it is back',
  { timeout: 240_000 },
  async (t) => {
    const { lab, member } = await createCluster();
    t.teardown(() => lab.destroy());
    const [entry, exit] = [member(0), member(1)];
    const { ask, path, route } = siteOf(lab, entry, exit);
    const { gives } = await serve(lab);
    const service = await route(['10.91.3.0/24']);
    const statusIs = (status: string) =>
      eventually(
        `the service is ${status}`,
        async () => {
          const { verdict } = await read(entry, service);
          return verdict.status === status && verdict;
        },
        60_000,
      );
    /** The server ends first, so the client's port is free again at once. */
    async function askFromOnePort(): Promise<string> {
      const socket = dial(path('client'), SERVER, ONCE, { sourcePort: 40_000 });
      const [seen] = await Promise.all([text(socket), once(socket, 'close')]);
      return seen;
    }
    await gives(CARRIED, 'tcp');
    t.match(await statusIs('applied'), { traffic: 'carried' });
    t.equal(await askFromOnePort(), CARRIED);
    await gives(CARRIED, 'udp');

    exit.agent.kill('SIGKILL');
    await gives(DIRECT, 'tcp');
    t.equal(await askFromOnePort(), DIRECT, 'also from a port that was carried a moment ago');
    t.equal(await ask(SERVER, ONCE, 'entry'), '10.91.2.1', "the host's own connections too");
    t.match(await statusIs('direct'), { traffic: 'direct', cause: 'exit_down' });
    t.match(await raised(entry, 'service-direct'), { subject: 'site' });
    await t.resolves(applied([entry]), 'a bypass is no drift');

    await gives(DIRECT, 'udp');
    await t.resolves(gives('10.91.2.1', 'udp', SERVER, 'entry'));
    await t.resolves(applied([entry]));

    const held = dial(path('client'), SERVER, STREAM).resume();
    t.teardown(() => held.destroy());
    await once(held, 'data');
    const again = await lab.startAgent('exit');
    await gives(CARRIED, 'tcp');
    const before = held.bytesRead;
    await eventually('more', async () => held.destroyed || held.bytesRead > before + 100);
    t.notOk(held.destroyed, 'a direct connection continues');
    await gives(CARRIED, 'udp');
    // The service reads `failing` until 10 s after the last reset.
    await statusIs('applied');
    t.equal((await read(entry, '/v1/events?type=service.unreachable')).events.length, 1, 'it did not flap');

    await callerOf(entry)('PUT', service, { on_failure: 'reject' });
    again.kill('SIGKILL');
    t.match(await statusIs('refused'), { traffic: 'refused' });
    t.equal(await ask(SERVER, ONCE), 'ECONNRESET', 'reject: nothing goes past it');
    t.match(await raised(entry, 'service-cut-off'), { subject: 'site' });
  },
);
