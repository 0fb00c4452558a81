import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import {
  callerOf,
  createCluster,
  eventually,
  invitationOf,
  type Member,
  obtainToken,
} from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { sit } from '../scenes/terminal.ts';

const post = async (by: Member, path: string, body?: unknown) =>
  JSON.parse(await callerOf(by)('POST', path, body));

t.test('a closed cluster', { timeout: 300_000 }, async (t) => {
  const cluster = await createCluster({
    agents: ['hub', 'visited', 'other', 'clean'],
    join: false,
    env: { HEARTBEAT_SECONDS: '1' },
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [hub, visited, other, clean] = [member(0), member(1), member(2), member(3)];
  const call = callerOf(hub);
  const arctic = operator(cluster, 0);
  const visitor = await post(other, '/v1/credentials', { name: 'visitor' });
  const visit = () => obtainToken(hub.agent, visitor.client_id, visitor.client_secret);
  const atHub = async ({ client_id, client_secret }: Member['identity']) => ({
    ...hub,
    token: await obtainToken(hub.agent, client_id, client_secret),
  });
  const revocations = () => call('GET', '/v1/events?type=invitation.revoked');

  await t.test('refuses the token of a host that a stranger has visited', async (t) => {
    await post(other, '/v1/peers', { address: visited.agent.address });
    await post(other, '/v1/services', { name: 'left-behind', target_peer_id: visited.identity.peer_id });
    await callerOf(other)('DELETE', '/v1/peers/self');
    await eventually('the stranger has left', async () =>
      /"left"/.test(await callerOf(visited)('GET', '/v1/peers')),
    );
    const { token } = await post(hub, '/v1/invitations');
    t.match((await operator(cluster, 1)('peers', 'add', token)).stderr, other.identity.peer_id);
    await t.rejects(visit(), /401/);
  });

  await t.test('admits nobody for the license alone', async (t) => {
    const refusal = /requires an invitation/;
    await t.rejects(post(clean, '/v1/peers', { address: visited.agent.address }), refusal);
    await t.rejects(post(clean, '/v1/peers', { address: visited.agent.address, merge: true }), refusal);
    t.match(await arctic('cluster', 'open'), { code: 2, stderr: /was removed/ });
  });

  await t.test('names the contents of a merge, and asks at a terminal', async (t) => {
    const { token } = await post(visited, '/v1/invitations');
    const { host } = hub.agent;
    const answer = async (word: string) => {
      const argv = [...arcticCommand(), 'peers', 'add', token, '--merge'];
      const person = sit(
        namespacePath(host.namespace),
        argv,
        { ...operatorEnvironment(host), ARCTIC_TOKEN: hub.token },
        host.directory,
      );
      const screen = await person.sees(/\[y\/N\]/);
      for (const name of [other.identity.peer_id, visitor.client_id, 'left-behind']) t.match(screen, name);
      person.type(`${word}\r`);
      return person.leaves();
    };
    const { brings } = await post(hub, '/v1/peers/preview', {
      ...(await invitationOf(visited)),
      merge: true,
    });
    for (const [kind, name] of [
      ['peer', 'other'],
      ['credential', 'visitor'],
      ['service', 'left-behind'],
    ])
      t.ok(
        brings.some((one) => one.kind === kind && one.name === name),
        name,
      );
    t.equal(await answer('n'), 1);
    await t.rejects(visit(), /401/);
    t.notMatch(await callerOf(visited)('GET', '/v1/peers'), hub.identity.peer_id);
    t.equal(await answer('y'), 0);
    await t.resolves(visit());
  });

  await t.test('ends an invitation with its credential', async (t) => {
    const author = await post(hub, '/v1/credentials', { name: 'ann', scopes: ['peers.write'] });
    const { id, token } = await post(await atHub(author), '/v1/invitations');
    await call('DELETE', `/v1/credentials/${author.client_id}`);
    t.not((await operator(cluster, 3)('peers', 'add', token)).code, 0);
    t.notMatch(await call('GET', '/v1/peers'), clean.identity.peer_id);
    const { invitations } = JSON.parse(await call('GET', '/v1/invitations'));
    t.has(
      invitations.find((one) => one.id === id),
      { state: 'revoked', client_name: 'ann' },
    );
    t.match(await revocations(), id);
  });

  await t.test(
    'imports no credential of an added host, and ends the invitations of a removed peer',
    async (t) => {
      const monitor = await post(clean, '/v1/credentials', { name: 'monitor' });
      t.match(await arctic('peers', 'add', clean.agent.address), { code: 0, stderr: monitor.client_id });
      for (const { agent } of [hub, clean])
        await t.rejects(obtainToken(agent, monitor.client_id, monitor.client_secret), /401/);
      await t.resolves(callerOf(clean)('GET', '/v1/peers'), 'root keeps its access');
      const { id } = await post(await atHub(clean.identity), '/v1/invitations');
      await call('DELETE', `/v1/peers/${clean.identity.peer_id}`);
      t.match(await revocations(), id);
    },
  );

  await t.test('revokes an invitation under the cluster lock', async (t) => {
    const { id } = await post(hub, '/v1/invitations');
    await post(hub, '/v1/cluster/lock', {});
    await t.rejects(post(hub, '/v1/invitations'), /CLUSTER_LOCKED/);
    t.match(await call('DELETE', `/v1/invitations/${id}`), '"revoked"');
  });
});
