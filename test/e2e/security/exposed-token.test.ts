/** A token of the head office is sent to a limited member in plain HTTP. */
import t from 'tap';
import { callerOf, createCluster, eventually, obtainToken } from '../scenes/cluster.ts';

t.test('a branch revokes it on all members, unless it can only trigger a sync', async (t) => {
  const { lab, member } = await createCluster();
  t.teardown(() => lab.destroy());
  const [hq, branch] = [member(0), member(1)];
  await callerOf(hq)('PUT', `/v1/peers/${branch.identity.peer_id}`, { role: 'limited' });
  const { client_id, client_secret } = hq.identity;
  const sync = async (token: string) => {
    const url = `http://${branch.agent.address}/v1/cluster/sync`;
    return (await lab.exec('entry', ['curl', '-sX', 'POST', url, '-H', `Authorization: Bearer ${token}`]))
      .stdout;
  };
  const body = new URLSearchParams({
    grant_type: 'client_credentials',
    client_id,
    client_secret,
    scope: 'cluster.sync',
  });
  const narrow = (await hq.agent.request('POST', '/v1/oauth/token', { body })).json<{
    access_token: string;
  }>();
  await eventually(
    'the branch knows its role',
    async () => (await branch.agent.request('GET', '/v1/peers', { token: hq.token })).status >= 400,
  );
  t.match(await sync(narrow.access_token), '"triggered":true');

  const token = await obtainToken(hq.agent, client_id, client_secret);
  const answer = await sync(token);
  t.match(answer, 'is now revoked');
  t.notMatch(answer, 'Other members may still accept it');
  await eventually(
    'the head office refuses it',
    async () => (await hq.agent.request('GET', '/v1/peers', { token })).status === 401,
  );
});
