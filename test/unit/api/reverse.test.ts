import { BlockList } from 'node:net';
import t, { type Test } from 'tap';
import type { LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { checkNetwork, withoutNetworks } from '../../../src/vocabulary/net/cidr.ts';
import fc from '../../properties.ts';
import { createHarness } from './harness.ts';

/** `own`: the entry's networks, by interface. The exit lies behind wan0. */
async function site(t: Test, own: Record<string, readonly string[]>) {
  const networks: LocalNetwork[] = [];
  const harness = createHarness(t, { networks });
  const token = await harness.admin();
  const exit = harness.admit('exit');
  const versions = [exit, harness.identity.peerId].map((entity) => ({
    type: 'peer.updated' as const,
    entity,
    data: { version: '1.6.0' },
  }));
  harness.log.append(versions, {
    actor: { kind: 'system', id: null, address: null },
    correlationId: 'test',
  });
  for (const [name, cidrs] of Object.entries(own))
    for (const cidr of cidrs)
      networks.push({ interface: name, address: '', cidr, leads_to: name === 'wan0' ? [exit] : [] });
  const post = (path: string, body?: object, headers = {}) =>
    harness.send('POST', path, { token, body, headers });
  const addRoutes = (id: string, ...routes: object[]) =>
    post(`/v1/services/${id}/routes`, { routes: routes.map((route) => ({ priority: 100, ...route })) });
  const create = async (settings: object, ...routes: object[]): Promise<string> => {
    const { id } = (await post('/v1/services', { target_peer_id: exit, ...settings })).body;
    if (routes.length > 0) await addRoutes(id, ...routes);
    return id;
  };
  const reverse = (id: string, body?: object, headers = {}) =>
    post(`/v1/services/${id}/reverse`, body, headers);
  return { ...harness, token, exit, create, addRoutes, reverse };
}

const routesOf = ({ body }: { body: { service: { routes: Record<string, unknown>[] } } }) =>
  body.service.routes.map((route) =>
    [route['source_cidr'] ?? 'any', route['dest_cidr'], route['protocol'], route['ports']].join(' ').trim(),
  );

const GATEWAY = {
  wan0: ['10.20.0.0/24'],
  lan0: ['10.1.0.0/24', '2001:db8:1::/64'],
  docker0: ['172.17.0.0/16'],
};

t.test('the reverse has the settings and mirrored routes, in one transaction, once', async (t) => {
  const { create, addRoutes, reverse, log, exit, identity } = await site(t, GATEWAY);
  const settings = { transport_type: 'auto', on_failure: 'reject', bandwidth_limit_mbps: 20 };
  const id = await create(
    { name: 'first-exit', ...settings },
    { dest_cidr: '10.2.0.0/16' },
    { dest_cidr: '2001:db8:2::/48' },
    { source_cidr: '10.7.0.0/16' },
    { source_cidr: '10.8.0.0/16', dest_cidr: '10.3.0.0/22', ports: '5060', except_cidrs: ['10.3.1.0/24'] },
  );
  const before = log.head;
  const key = { 'idempotency-key': 'one' };
  const made = await reverse(id, undefined, key);
  t.match(made.body, {
    created: true,
    routes_added: 7,
    service: { name: 'exit-first', source_peer_id: exit, target_peer_id: identity.peerId, ...settings },
  });
  t.strictSame(routesOf(made), [
    '10.2.0.0/16 10.1.0.0/24',
    '2001:db8:2::/48 2001:db8:1::/64',
    'any 10.7.0.0/16',
    '10.3.0.0/24 10.8.0.0/16 tcp',
    '10.3.0.0/24 10.8.0.0/16 udp',
    '10.3.2.0/23 10.8.0.0/16 tcp',
    '10.3.2.0/23 10.8.0.0/16 udp',
  ]);
  t.equal(log.read({ after: before }).filter(({ signature }) => signature).length, 1, 'one signature');

  const { head } = log;
  t.same((await reverse(id, undefined, key)).body, made.body, 'a retry gets the same answer');
  t.match((await reverse(id)).body, { created: false, routes_added: 0 });
  t.equal(log.head, head);

  await addRoutes(id, { dest_cidr: '10.4.0.0/16' });
  const grown = await reverse(id);
  t.match(grown.body, { created: false, routes_added: 1, service: { id: made.body.service.id } });
  t.equal(routesOf(grown).at(-1), '10.4.0.0/16 10.1.0.0/24');
});

t.test('a service that takes the traffic already is the reverse, whatever its name', async (t) => {
  const { create, reverse, exit, identity } = await site(t, GATEWAY);
  const id = await create({ name: 'web' }, { dest_cidr: '10.2.0.0/16' });
  const ends = { source_peer_id: exit, target_peer_id: identity.peerId };
  await create({ name: 'other', ...ends }, { dest_cidr: '10.1.0.0/24', ports: '22' });
  const back = await create({ name: 'back', ...ends }, { dest_cidr: '10.1.0.0/16' });
  t.match((await reverse(id)).body, { service: { id: back }, created: false, routes_added: 0 });
  const named = await reverse(id, { client_cidrs: ['10.9.0.0/16', 'fd09::/64'] });
  t.equal(named.body.service.name, 'web-reverse');
  t.strictSame(routesOf(named), ['10.2.0.0/16 10.9.0.0/16']);
  t.match((await reverse(named.body.service.id)).body, { service: { id }, routes_added: 0 }, 'and back');
});

t.test("the clients' networks are never guessed from a public uplink or another host", async (t) => {
  const { create, reverse, exit, identity, log } = await site(t, { wan0: ['203.0.113.0/24'] });
  const route = { dest_cidr: '10.2.0.0/16' };
  const id = await create({ name: 'web' }, route);
  const far = await create({ source_peer_id: exit, target_peer_id: identity.peerId }, route);
  const empty = await create({});
  const { head } = log;
  for (const [service, body, status, says] of [
    [id, {}, 400, /route 1 has no source network.*--client-cidr/],
    [far, {}, 400, /--client-cidr/],
    [empty, {}, 400, /has no route/],
    [id, { client_cidrs: ['fd01::/64'] }, 400, /none of its routes matches traffic from fd01::\/64/],
    [id, { client_cidrs: ['10.1.0.1/24'] }, 400, /host bits/],
    [id, { client_cidrs: ['10.1.0.0/24'], name: 'web' }, 409, /the name "web" is already used/],
  ] as const)
    t.match(await reverse(service, body), { status, body: { error: says } });
  t.equal(log.head, head);
});

t.test('an entry beside its router has its clients in its only network', async (t) => {
  const { create, reverse } = await site(t, { wan0: ['192.168.1.0/24'] });
  const id = await create({ requires_interface: true, fully_transparent: true }, { dest_cidr: '0.0.0.0/0' });
  const made = await reverse(id);
  t.strictSame(routesOf(made), ['any 192.168.1.0/24']);
  t.match(made.body.service, { fully_transparent: true });
});

t.test('a network without its parts has every other address exactly once', async (t) => {
  const listOf = (cidr: string) => {
    const list = new BlockList();
    list.addSubnet(cidr.split('/')[0] ?? '', Number(cidr.split('/')[1]));
    return list;
  };
  const part = fc
    .tuple(fc.nat(255), fc.integer({ min: 25, max: 32 }))
    .map(([last, length]) => `10.0.0.${last & (0xff << (32 - length))}/${length}`);
  await fc.assert(
    fc.property(fc.array(part, { maxLength: 5 }), (parts) => {
      const pieces = withoutNetworks('10.0.0.0/24', parts);
      const [kept, gone] = [pieces.map(listOf), parts.map(listOf)];
      return (
        pieces.every((piece) => 'cidr' in checkNetwork(piece)) &&
        Array.from({ length: 256 }, (_, last) => `10.0.0.${last}`).every(
          (one) =>
            kept.filter((list) => list.check(one)).length === Number(!gone.some((list) => list.check(one))),
        )
      );
    }),
    { numRuns: 50 },
  );
  t.strictSame(withoutNetworks('fd00::/62', ['fd00:0:0:1::/64']), ['fd00::/64', 'fd00:0:0:2::/63']);
});
