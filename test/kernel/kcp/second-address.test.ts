import t from 'tap';
import { readAll, until } from '../../unit/engines/tproxy/stream-ends.ts';
import { SERVER, startLab } from '../engines/lab.ts';

t.test('an exit answers from the address that was dialed, not from the one its route prefers', async (t) => {
  const lab = await startLab('kcp');
  t.teardown(() => lab.stop());
  const listener = await lab.serve(4, 5_000, (socket) => socket.end(Buffer.alloc(100_000)));
  t.teardown(() => listener.close());
  const { entry, exit } = lab.spaces;
  const device = /dev (\S+)/.exec(await exit.exec('ip', 'route', 'get', '10.71.2.1'))?.[1];
  await exit.exec(
    'sh',
    '-ec',
    `ip address add 10.71.2.9/24 dev ${device}; ip route add 10.71.2.1 dev ${device} src 10.71.2.9`,
  );
  await entry.exec(
    'nft',
    'table ip strict { chain in { type filter hook input priority 0; ip saddr 10.71.2.9 drop; }; }',
  );
  await lab.restart('entry', {});
  await until(async () => (await lab.entry.stats()).kcp['exit']?.state === 'up', 'the exit answers over KCP');
  t.equal((await readAll(lab.dial(SERVER.v4, 5_000).end())).length, 100_000);
  t.equal((await lab.entry.stats()).carriers['exit']?.reused, 0, 'no TCP carrier was needed');
});
