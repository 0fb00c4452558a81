import t, { type Test } from 'tap';
import { nextSlice, type Work } from '../../../src/scheduling/slices.ts';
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

/** A service, and a way to make requests wait behind a write. */
async function congested(t: Test) {
  const harness = createHarness(t);
  const { send, log } = harness;
  const token = await harness.admin();
  const body = { target_peer_id: harness.admit('exit') };
  const created = await send('POST', '/v1/services', { token, body });
  const { run, whenFree } = log.writes;
  return {
    harness,
    token,
    service: `/v1/services/${created.body.id}`,
    /** The write ends when all requests wait for it, in their order. */
    async behindWrite(...requests: readonly (() => ReturnType<typeof send>)[]) {
      let waiting = 0;
      function* writing(): Work {
        while (waiting < requests.length) yield;
      }
      void run(writing());
      log.writes.whenFree = (callback) => {
        waiting += 1;
        whenFree(callback);
      };
      const answers = [];
      for (const request of requests) {
        answers.push(request());
        while (waiting < answers.length) await nextSlice();
      }
      return (await Promise.all(answers)).map(({ status }) => status);
    },
  };
}

t.test('If-Match sees the routes of every write before it', async (t) => {
  const { harness, token, service, behindWrite } = await congested(t);
  const { send, log } = harness;
  const add = (priority: number) =>
    send('POST', `${service}/routes`, { token, body: { routes: routesOf(priority) } });
  await add(1);
  const headers = { 'if-match': String((await send('GET', service, { token })).headers['etag']) };
  const after = log.head;
  const statuses = await behindWrite(
    () => add(2),
    () => send('PUT', service, { token, headers, body: { name: 'new' } }),
  );
  const cameFirst = log.read({ after, limit: 1 })[0]?.type === 'service.updated';
  t.same(statuses, [201, cameFirst ? 200 : 409]);
});

t.test('a waiting change is refused once its credential is revoked', async (t) => {
  const { harness, token, service, behindWrite } = await congested(t);
  const { send } = harness;
  const { body } = await send('POST', '/v1/credentials', { token, body: { scopes: ['admin'] } });
  const leaked = await harness.token(body.client_id, body.client_secret);
  await send('GET', service, { token: leaked });
  const statuses = await behindWrite(
    () => send('DELETE', `/v1/credentials/${body.client_id}`, { token }),
    () => send('POST', `${service}/routes`, { token: leaked, body: { routes: routesOf(1) } }),
    () => send('POST', '/v1/credentials', { token: leaked, body: {} }),
  );
  t.same(statuses, [204, 401, 401]);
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
