import t from 'tap';
import { createHarness } from './harness.ts';

t.test('doctor warns of a route of v1.4 that captures a local network', async (t) => {
  const { admin, admit, send } = createHarness(t, {
    networks: [{ interface: 'eth0', address: '10.1.0.5', cidr: '10.1.0.0/24', leads_to: [] }],
  });
  const token = await admin();
  const body = { name: 'web', target_peer_id: admit('paris') };
  const { id } = (await send('POST', '/v1/services', { token, body })).body;
  const found = async (): Promise<readonly string[]> =>
    (await send('GET', '/v1/cluster/status', { token })).body['conditions']
      .filter(({ code }: { code: string }) => code === 'service-takes-neighbours')
      .map(({ text }: { text: string }) => text);
  const add = (route: object) =>
    send('POST', `/v1/services/${id}/routes`, { token, body: { routes: [{ priority: 1, ...route }] } });

  await add({ dest_cidr: '10.1.0.0/25', include_local: null });
  await add({ dest_cidr: '10.1.0.0/16', include_local: true });
  await add({ dest_cidr: '0.0.0.0/0' });
  t.same(await found(), [], 'narrower, intended, and new');
  await add({ dest_cidr: '10.0.0.0/8', include_local: null });
  await add({ dest_cidr: '10.1.0.0/24', include_local: null });
  t.match(
    await found(),
    [': 10.1.0.0/24 on eth0 (route 5), 10.1.0.0/24 on eth0 (route 6).'],
    'wider and equal',
  );
  await send('PUT', `/v1/services/${id}/routes/5`, { token, body: { include_local: false } });
  await send('DELETE', `/v1/services/${id}/routes/6`, { token });
  t.same(await found(), []);
});
