import t from 'tap';
import { createCluster, obtainToken } from '../scenes/cluster.ts';

t.test('who was root on a removed host has no way back through the API', { timeout: 120_000 }, async (t) => {
  const { lab, member } = await createCluster({ env: { HEARTBEAT_SECONDS: '1' } });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const { client_id, client_secret, peer_id } = exit.identity;
  const remembered = await obtainToken(entry.agent, client_id, client_secret);
  t.equal((await entry.agent.request('GET', '/v1/events', { token: remembered })).status, 200);

  const removed = await entry.agent.request('DELETE', `/v1/peers/${peer_id}`, { token: entry.token });
  t.match(removed.json(), { deleted: peer_id, revoked_credentials: [client_id], kept_credential: null });

  await t.rejects(obtainToken(entry.agent, client_id, client_secret), /401.*was revoked/);
  const back = await entry.agent.request('POST', '/v1/peers', {
    token: remembered,
    body: { address: exit.agent.address },
  });
  t.equal(back.status, 401, back.text);
  const row = await entry.agent.request('GET', `/v1/peers/${peer_id}`, { token: entry.token });
  t.match(row.json(), { state: 'removed' });
});
