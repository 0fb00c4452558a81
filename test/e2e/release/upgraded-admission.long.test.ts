import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { replicated } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';

t.test('the first upgraded member closes an open cluster of 1.11', { timeout: 900_000 }, async (t) => {
  const released = await releaseCommand('1.11.0');
  const { lab, member } = await createCluster({
    agents: ['first', 'second', 'stranger'],
    join: false,
    programOf: async () => released,
  });
  t.teardown(() => lab.destroy());
  const [first, second, stranger] = [member(0), member(1), member(2)];
  await callerOf(second)('POST', '/v1/peers', { address: first.agent.address });
  await replicated([first, second]);
  const isClosed = async () =>
    JSON.parse(await callerOf(second)('GET', '/v1/cluster/admission')).invitation_required;
  t.equal(await isClosed(), false);

  await first.agent.stop();
  const agent = await lab.startAgent('first', { program: arcticCommand() });
  await eventually('the member of 1.11 learns of it', isClosed, 60_000);
  const token = await obtainToken(agent, first.identity.client_id, first.identity.client_secret);
  const ask = async (path: string) => JSON.parse(await callerOf({ ...first, agent, token })('GET', path));
  t.match((await ask('/v1/events?type=admission.closed')).events, {
    length: 1,
    0: { actor: { kind: 'system' } },
  });

  for (const { address } of [agent, second.agent])
    await t.rejects(callerOf(stranger)('POST', '/v1/peers', { address }), /requires an invitation/);
  t.strictSame(
    (await ask('/v1/peers')).peers.map(({ role }) => role),
    ['full', 'full'],
  );
});
