/** A site's requests about a locked service, as the full member that decides them sees them. */
import t, { type Test } from 'tap';
import { type Change, decideChanges } from '../../../src/commands/changes.ts';
import { decideLeave } from '../../../src/commands/peers.ts';
import type { ServiceId } from '../../../src/vocabulary/brand.ts';
import { createHarness } from './harness.ts';

const BY = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

async function cluster(t: Test) {
  const harness = createHarness(t);
  const token = await harness.admin({ nodes: 5 });
  const send = (method: string, path: string, body?: object) => harness.send(method, path, { token, body });
  const [hq, shop] = [harness.identity.peerId, harness.admit('shop')];
  await send('PUT', '/v1/cluster/admission', { invitation_required: true });
  await send('PUT', `/v1/peers/${shop}`, { role: 'limited', reach: ['10.0.0.0/8'] });
  const ends = { source_peer_id: shop, target_peer_id: hq };
  const create = async (settings: object, route: object): Promise<ServiceId> => {
    const { id } = (await send('POST', '/v1/services', { ...ends, on_failure: 'direct', ...settings })).body;
    await send('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, ...route }] });
    return id;
  };
  const till = await create(
    { name: 'till', locked: true, on_failure: 'reject', bandwidth_limit_mbps: 5 },
    { dest_cidr: '10.2.0.0/16', protocol: 'tcp', ports: '443', except_cidrs: ['10.2.9.0/24'] },
  );
  const own = await create({ name: 'own' }, { dest_cidr: '10.3.0.0/16' });
  const asSite = (...changes: Change[]) =>
    harness.executor.executeInSlices({ ...BY, site: { id: shop, spend: () => {} } }, (views, at) =>
      decideChanges(views, changes, at),
    );
  return { harness, send, shop, ends, till, own, asSite };
}

t.test('a site can neither change a locked service nor take its traffic', async (t) => {
  const { harness, ends, till, own, asSite } = await cluster(t);
  const route = (more: object) => ({ priority: 1, dest_cidr: '10.2.1.0/24', ...more });
  const attempts: Change[] = [
    { kind: 'update_service', id: till, settings: { on_failure: 'direct' } },
    { kind: 'update_service', id: till, settings: { bandwidth_limit_mbps: 0 } },
    { kind: 'update_service', id: till, settings: { locked: false } },
    { kind: 'update_service', id: own, settings: { locked: true } },
    { kind: 'create_service', settings: { ...ends, locked: true }, routes: [] },
    { kind: 'delete_service', id: till },
    { kind: 'add_routes', service: till, routes: [route({ dest_cidr: '10.4.0.0/16' })] },
    { kind: 'update_route', service: till, number: 1, settings: { ports: '1' } },
    { kind: 'update_route', service: till, number: 1, settings: { include_local: true } },
    { kind: 'delete_route', service: till, number: 1 },
    { kind: 'add_routes', service: own, routes: [route({})] },
    { kind: 'add_routes', service: own, routes: [route({ dest_cidr: '10.2.0.0/16', ports: '400-500' })] },
    {
      kind: 'add_routes',
      service: own,
      routes: [route({ dest_cidr: '10.0.0.0/8', source_cidr: '0.0.0.0/0' })],
    },
    { kind: 'update_route', service: own, number: 1, settings: { dest_cidr: '10.2.0.0/17' } },
    { kind: 'create_service', settings: ends, routes: [route({})] },
  ];
  const { head } = harness.log;
  for (const change of attempts)
    await t.rejects(asSite(change), { code: 'FORBIDDEN', message: /lock/ }, JSON.stringify(change));
  t.equal(harness.log.head, head);

  for (const more of [
    { dest_cidr: '10.0.0.0/8' },
    { dest_cidr: '10.2.9.0/25' },
    { protocol: 'udp' },
    { ports: '80' },
  ])
    await t.resolves(
      asSite({ kind: 'add_routes', service: own, routes: [route(more)] }),
      JSON.stringify(more),
    );
  await t.resolves(asSite({ kind: 'delete_service', id: own }));
});

t.test('a full member changes and unlocks it', async (t) => {
  const { harness, send, shop, till, asSite } = await cluster(t);
  const leave = () =>
    harness.executor.execute(BY, (views, at) => ({
      ...decideLeave(views, { ...at, localPeer: shop }),
      events: [],
    }));
  t.throws(leave, { message: /may not leave.*till/ });
  t.match((await send('PUT', `/v1/services/${till}`, { bandwidth_limit_mbps: 9 })).body, { locked: true });
  t.equal((await send('PUT', `/v1/services/${till}`, { locked: false })).body.locked, undefined);
  t.doesNotThrow(leave);
  await t.resolves(asSite({ kind: 'delete_service', id: till }));
});

t.test('one transaction changes a role and a service', async (t) => {
  const { send, shop, own } = await cluster(t);
  const change = (peer: object, service: object) =>
    send('POST', '/v1/changes', {
      changes: [
        { kind: 'update_peer', id: shop, ...peer },
        { kind: 'update_service', id: own, ...service },
      ],
    });
  t.match(await change({ reach: ['10.9.0.0/16'] }, { locked: true }), { status: 200 });
  t.same((await send('GET', `/v1/peers/${shop}`)).body.reach, ['10.9.0.0/16']);
  t.match(await change({ role: 'full' }, { locked: false }), { status: 200 });
  t.equal((await send('GET', `/v1/peers/${shop}`)).body.role, 'full');
});

t.test("a site's own service cannot pass for its locked one", async (t) => {
  const { own, asSite } = await cluster(t);
  await t.rejects(asSite({ kind: 'update_service', id: own, settings: { name: 'TILL' } }), /looks like/);
});
