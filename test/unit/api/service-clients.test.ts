/** The addresses that an entry can state for its clients, and those of them that count. */
import t from 'tap';
import { addressOfClient } from '../../../src/api/auth/service-clients.ts';
import { networkOf } from '../../../src/identity/network.ts';
import { createHarness } from './harness.ts';

t.test('an address counts only if a full member stands behind it', async (t) => {
  const harness = createHarness(t);
  const token = await harness.admin({ nodes: 5 });
  const send = (method: string, path: string, body?: object) => harness.send(method, path, { token, body });
  const [hub, shop] = [harness.admit('hub'), harness.admit('shop')];
  for (const entity of [harness.identity.peerId, hub, shop])
    harness.log.append([{ type: 'peer.updated', entity, data: { version: '1.8.0' } }], {
      actor: { kind: 'system', id: null, address: null },
      correlationId: 'test',
    });
  const create = async (source_peer_id: string, settings: object = {}): Promise<string> => {
    const service = { source_peer_id, target_peer_id: harness.identity.peerId, ...settings };
    const { id } = (await send('POST', '/v1/services', service)).body;
    const route = { priority: 100, source_cidr: '10.1.0.0/16', dest_cidr: '10.2.0.0/16' };
    await send('POST', `/v1/services/${id}/routes`, { routes: [route] });
    return id;
  };
  const judged = (serviceId: string, address: string, hubs = 0) =>
    addressOfClient(harness.views, { serviceId, address, hubs }, ['::ffff:10.1.0.1']);
  const counts = (...client: Parameters<typeof judged>) => judged(...client) === client[1];

  const full = await create(hub);
  t.ok(counts(full, '10.1.0.2', 1), 'through a hub, while all members are full');
  await send('PUT', '/v1/cluster/admission', { invitation_required: true });
  await send('PUT', `/v1/peers/${shop}`, { role: 'limited', reach: ['10.0.0.0/8'] });
  t.same([counts(full, '10.1.0.2'), counts(full, '10.1.0.2', 1)], [true, false]);

  const own = await create(shop);
  t.equal(judged(own, '10.1.0.2'), `10.1.0.2@${shop}`);
  t.equal(networkOf(judged(own, 'fd00::7')), shop, 'all addresses of the site share one budget');
  const locked = await create(shop, { locked: true });
  const transparent = await create(shop, { requires_interface: true, fully_transparent: true });
  for (const service of [locked, transparent])
    t.same([counts(service, '10.1.0.2'), counts(service, '10.9.0.2')], [true, false]);
  for (const service of [full, locked, transparent])
    for (const address of ['127.0.0.1', '::1', '::ffff:127.0.0.1', '0.0.0.0', '10.1.0.1'])
      t.notOk(counts(service, address), address);
  t.equal(judged('', '10.1.0.2'), '10.1.0.2@unknown');
});
