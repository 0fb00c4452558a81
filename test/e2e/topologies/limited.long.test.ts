/** Limited members among sites behind NAT. */
import t from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { callerOf, createCluster, eventually, type Member } from '../scenes/cluster.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

t.setTimeout(600_000);
const env = { HEARTBEAT_SECONDS: '1' };

const ask = async (by: Member, method: string, path: string, body?: unknown) =>
  JSON.parse(await callerOf(by)(method, path, body));

t.test('a limited host keeps the address in its invitation, and moves no full member there', async (t) => {
  const cluster = await createCluster({ lines: { entry: 'cgnat', exit: 'one-to-one' }, join: false, env });
  const { lab, nat, member } = cluster;
  t.teardown(() => lab.destroy());
  const [branch, hq] = [member(0), member(1)];
  const isCarried = await serveSourceEcho(lab);
  await ask(hq, 'PUT', '/v1/cluster/admission', { invitation_required: true });
  const { token } = await ask(hq, 'POST', '/v1/invitations', {
    role: 'limited',
    reach: [SERVER_NETWORK.ipv4],
  });
  await ask(branch, 'POST', '/v1/peers', {
    address: nat.apiAddressOf('exit'),
    invitation_secret: token.split('@')[0],
  });
  const { id } = await ask(branch, 'POST', '/v1/services', { target_peer_id: hq.identity.peer_id });
  await ask(branch, 'POST', `/v1/services/${id}/routes`, {
    routes: [{ priority: 1, dest_cidr: SERVER_NETWORK.ipv4 }],
  });
  t.ok(await isCarried('tcp'));
  await lab.restartAgent('entry');
  t.ok(await isCarried('tcp'), 'also after a restart');
  t.ok(await isCarried('udp'));
  t.equal((await ask(hq, 'GET', `/v1/peers/${hq.identity.peer_id}`)).address, hq.agent.address);
});

t.test('a request does not pass through a limited member', async (t) => {
  const agents = ['entry', 'exit', 'hub'];
  const cluster = await createCluster({ agents, lines: { entry: 'cgnat', exit: 'cgnat' }, env });
  t.teardown(() => cluster.lab.destroy());
  const [east, west, hub] = [cluster.member(0), cluster.member(1), cluster.member(2)];
  const askWest = () =>
    east.agent.request('GET', '/v1/peers', {
      token: east.token,
      headers: { 'x-arctic-peer': west.identity.peer_id },
    });
  await eventually('a full hub passes it on', async () => (await askWest()).status === 200, 90_000);
  await ask(east, 'PUT', '/v1/cluster/admission', { invitation_required: true });
  await ask(east, 'PUT', `/v1/peers/${hub.identity.peer_id}`, { role: 'limited' });
  t.match(await askWest(), { status: 503, text: /only limited members reach it/ });
  await ask(east, 'POST', '/v1/credentials', { name: 'late' });
  t.ok(
    await eventually(
      'gossip',
      async () => (await callerOf(west)('GET', '/v1/credentials')).includes('late'),
      60_000,
    ),
    'it still passes events on',
  );
});
