import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually, type Member, obtainToken } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

const post = async (by: Member, path: string, body?: unknown) =>
  JSON.parse(await callerOf(by)('POST', path, body));

t.test('invitations between v1.5.0 and this agent', { timeout: 1_200_000 }, async (t) => {
  const released = await releaseCommand('1.5.0');
  const cluster = await createCluster({
    agents: ['hub', 'visited', 'other', 'clean', 'late'],
    join: false,
    env: { HEARTBEAT_SECONDS: '1' },
    programOf: async ({ name }) => (['hub', 'late'].includes(name) ? arcticCommand() : released),
  });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [hub, visited, other, clean, late] = [member(0), member(1), member(2), member(3), member(4)];
  const call = callerOf(hub);
  const join = (host: Member, token: string) =>
    operator(cluster, cluster.members.indexOf(host))('peers', 'add', token);
  const digestOf = async (host: Member) =>
    JSON.parse(await callerOf(host)('GET', '/v1/cluster/status')).projection_digest;
  const agree = (host: Member) =>
    eventually('the digests agree', async () => (await digestOf(hub)) === (await digestOf(host)), 60_000);
  await call('PUT', '/v1/cluster/admission', { invitation_required: true });
  await post(other, '/v1/peers', { address: visited.agent.address });
  await callerOf(other)('DELETE', '/v1/peers/self');
  const { token } = await post(hub, '/v1/invitations');

  await join(visited, token);
  t.match(await call('GET', '/v1/events?type=handshake.failed'), other.identity.peer_id);
  await t.rejects(obtainToken(hub.agent, other.identity.client_id, other.identity.client_secret), /401/);
  t.notMatch(await callerOf(visited)('GET', '/v1/credentials'), hub.identity.client_id);

  t.match(await join(clean, token), { code: 0, stderr: /older than v1\.6\.0/ });
  await agree(clean);

  const { client_id, client_secret } = await post(clean, '/v1/credentials', {});
  const orphan = await post(
    { ...clean, token: await obtainToken(clean.agent, client_id, client_secret) },
    '/v1/invitations',
  );
  await eventually('the hub knows the invitation', async () =>
    (await call('GET', '/v1/invitations')).includes(orphan.id),
  );
  const own = await post(
    { ...hub, token: await obtainToken(hub.agent, clean.identity.client_id, clean.identity.client_secret) },
    '/v1/invitations',
  );
  await call('DELETE', `/v1/credentials/${client_id}`);
  await agree(clean);
  t.match((await join(late, orphan.token)).stderr, /was\s+revoked/, 'an older issuer obeys');

  const admin = { ...clean, token: hub.token };
  await callerOf(admin)('DELETE', `/v1/credentials/${clean.identity.client_id}`);
  await agree(admin);
  t.match((await join(late, own.token)).stderr, /was\s+revoked/, 'a revocation on an older member counts');

  t.equal((await join(late, (await post(admin, '/v1/invitations')).token)).code, 0);
  await agree(late);
});
