import t from 'tap';
import { read } from '../scenes/answers.ts';
import { replicated } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';

const env = { HEARTBEAT_SECONDS: '1' };
const { lab, members } = await createCluster({ env, join: false });
t.teardown(() => lab.destroy());
const [entry, exit] = members;

t.test('an address that an operator has set stands when another peer joins', async (t) => {
  const path = `/v1/peers/${entry.identity.peer_id}`;
  const address = 'entry.example:8080';
  await callerOf(entry)('PUT', path, { address });
  await callerOf(entry)('POST', '/v1/peers', { address: exit.agent.address });
  await replicated(members);
  for (const one of members) t.match(await read(one, path), { address });
  await callerOf(entry)('PUT', path, { address: entry.agent.address });
  await replicated(members);
});

t.test(
  'an agent that is started with another ADVERTISE_ADDRESS, or with a certificate, tells the others',
  { timeout: 120_000 },
  async (t) => {
    const { peer_id } = exit.identity;
    const row = async () =>
      (await entry.agent.request('GET', `/v1/peers/${peer_id}`, { token: entry.token })).json<{
        address: string;
        endpoints: string[];
        state: string;
        version: number;
      }>();
    const before = await row();
    await exit.agent.stop();
    const again = await lab.startAgent('exit', { env });
    await eventually('it is back', async () => (await row()).state === 'active');
    await again.stop();
    await lab.startAgent('exit', { env: { ...env, ADVERTISE_ADDRESS: 'exit.example:8080' } });
    const after = await eventually(
      'entry has it',
      async () => {
        const now = await row();
        return now.address === 'exit.example:8080' && now;
      },
      60_000,
    );
    t.equal(after.version, before.version + 1, 'a start with nothing new tells nothing');
    t.same(after.endpoints, ['https://exit.example:8080', `https://${exit.agent.address}`]);
    const through = await entry.agent.request('GET', '/v1/cluster/identity', {
      headers: { 'x-arctic-peer': peer_id },
    });
    t.match(
      through.json(),
      { peer_id },
      'by the way it was reached before, and with a certificate that no authority signed',
    );
  },
);
