import t from 'tap';
import { createHarness } from './harness.ts';

const routesOf = (priority: number) =>
  Array.from({ length: 600 }, (_, n) => ({ priority, dest_cidr: `10.${n >> 8}.${n & 255}.0/24` }));

t.test('concurrent large and small writes take effect one after another', async (t) => {
  const harness = createHarness(t);
  const { send, log } = harness;
  const token = await harness.admin();
  const created = await send('POST', '/v1/services', {
    token,
    body: { target_peer_id: harness.admit('exit') },
  });
  const service = `/v1/services/${created.body.id}`;
  const add = (priority: number, headers = {}) =>
    send('POST', `${service}/routes`, { token, headers, body: { routes: routesOf(priority) } });

  const key = { 'idempotency-key': 'once' };
  const writing = Promise.all([
    add(1),
    add(1),
    add(2, key),
    add(2, key),
    send('PUT', service, { token, body: { name: 'new' } }),
  ]);
  const counts = new Set<number>();
  while (!counts.has(1_200))
    counts.add((await send('GET', `${service}?routes=false`, { token })).body.route_count);
  t.same(
    [...counts].filter((count) => count % 600 !== 0),
    [],
    'no reader sees a part',
  );
  const [one, rival, first, repeated, renamed] = await writing;
  t.same([one.status, rival.status].sort(), [201, 409]);
  t.same(repeated.body, first.body);
  t.equal(renamed.status, 200);
  t.equal(new Set([...(one.body.route_ids ?? rival.body.route_ids), ...first.body.route_ids]).size, 1_200);

  await Promise.all([add(3), send('DELETE', service, { token }), add(4)]);
  t.equal(log.read({ stream: 'config' }).at(-1)?.type, 'service.deleted', 'no route follows the deletion');
});

t.test('the faults of a large request are named by their places', async (t) => {
  const harness = createHarness(t);
  const add = (routes: readonly unknown[]) => ({
    kind: 'add_routes',
    service_id: `svc_${'0'.repeat(26)}`,
    routes,
  });
  const changes = [
    add(routesOf(1)),
    add([...routesOf(1), { priority: -1 }]),
    add(Array(10_001).fill({ priority: 1 })),
    null,
  ];
  const { body } = await harness.send('POST', '/v1/changes', {
    token: await harness.admin(),
    body: { changes },
  });
  t.same(
    body.details.map(({ pointer }: { pointer: string }) => pointer),
    ['/changes/1/routes/600/priority', '/changes/2/routes', '/changes/3'],
  );
});
