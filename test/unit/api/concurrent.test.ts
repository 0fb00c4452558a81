/** Changes of hosts without contact, as the API tells and guards them. The other hosts are real logs. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { SPAN } from '../../../src/api/handlers/event-pages.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { keyOf, openHost, operator, setClock, temporaryDirectory } from '../events/given-log.ts';
import { createHarness } from './harness.ts';

const keyNumbered = (n: number) => `rte_${String(n).padStart(26, '0')}`;

async function createScene(t: Test) {
  const harness = createHarness(t);
  const token = await harness.admin();
  const send = (method: 'GET' | 'POST' | 'PUT' | 'DELETE', path: string, body?: object, headers = {}) =>
    harness.send(method, path, { token, headers, ...(body && { body }) });
  const exit = harness.admit('exit');
  const create = async (name: string): Promise<string> =>
    (await send('POST', '/v1/services', { name, target_peer_id: exit })).body.id;
  const web = await create('web');
  const directory = temporaryDirectory(t);
  let hosts = 1;
  /** A new host made these events so long ago, and they arrive now. */
  const receive = (agoMs: number, ...events: readonly AnyNewEvent[]): void => {
    hosts += 1;
    const clock = setClock(harness.clock.now() - agoMs);
    const host = openHost({ path: join(directory, `${hosts}.db`), n: hosts, clock });
    atOnce(harness.log.receiving(host.origin, keyOf(hosts), host.append(events, operator)));
    host.close();
  };
  const added = (n: number, number: number, service_id = web): AnyNewEvent => ({
    type: 'route.added',
    entity: keyNumbered(n),
    data: { service_id, number, priority: 1, source_cidr: null, dest_cidr: `10.${n >> 8}.${n & 255}.0/24` },
  });
  const get = async (path: string) => (await send('GET', path)).body;
  return { ...harness, send, get, exit, web, create, receive, added };
}

t.test('every number that has meant two routes is refused', async (t) => {
  const { send, web, receive, added } = await createScene(t);
  const routes = `/v1/services/${web}/routes`;
  const codeOf = async (name: number | string) =>
    (await send('PUT', `${routes}/${name}`, { priority: 7 })).body.code;
  receive(1_000, added(1, 1));
  receive(3_000, added(2, 1));
  t.same([await codeOf(1), await codeOf(2 ** 32 + 1)], ['AMBIGUOUS', undefined]);
  receive(2_000, added(3, 1));
  t.same([await codeOf(2 ** 32 + 1), await codeOf(2 * 2 ** 32 + 1)], ['AMBIGUOUS', undefined]);
  t.match((await send('PUT', `${routes}/${keyNumbered(2)}`, { priority: 9 })).body, { id: 1, priority: 9 });
  t.same([await codeOf(keyNumbered(9)), await codeOf('rte_x')], ['NOT_FOUND', 'INVALID_REQUEST']);
});

t.test(
  'the holder of the lock may use a number, unless a rival arrived after the lock was taken',
  async (t) => {
    const { send, web, receive, added } = await createScene(t);
    const remove = async (id: number, headers = {}) =>
      (
        await send(
          'POST',
          '/v1/changes',
          { changes: [{ kind: 'delete_route', service_id: web, id }] },
          headers,
        )
      ).body;
    receive(2_000, added(1, 1), added(2, 2));
    receive(1_000, added(3, 1));
    t.match(await remove(1), { code: 'AMBIGUOUS', details: [{ pointer: '/changes/0' }] });
    const fence = { 'x-arctic-fence': String((await send('POST', '/v1/cluster/lock', {})).body.lock.fence) };
    receive(3_000, added(4, 2));
    t.match(await remove(2, fence), { code: 'AMBIGUOUS' });
    t.match(await remove(1, fence), { count: 1 });
  },
);

t.test('a loser stays marked after its winner is replaced', async (t) => {
  const { send, get, web, receive, clock } = await createScene(t);
  clock.advance(10_000);
  await send('PUT', `/v1/services/${web}`, { bandwidth_limit_mbps: 50 });
  receive(1_000, { type: 'service.updated', entity: web, data: { bandwidth_limit_mbps: 10 } });
  await send('PUT', `/v1/services/${web}`, { bandwidth_limit_mbps: 70 });
  const [, loser, ...later] = (await get('/v1/history?of=web')).events;
  t.match(loser, { text: /to 10 Mbit/, lost: [{ winning_event: { text: /=50$/ } }] });
  t.same(
    later.map(({ lost }: { lost?: unknown }) => lost),
    [undefined, undefined],
  );
});

t.test('a host dates the history that it inherited by when it was made', async (t) => {
  const { get, web, receive, added, clock } = await createScene(t);
  clock.advance(60_000);
  const at = isoTime(clock.now() - 10_000);
  receive(30_000, added(1, 1, web));
  const { access, late } = await get(`/v1/history?of=10.0.1.0/24&since=${at}&until=${at}`);
  t.same(
    access.map(({ opened }: { opened: object }) => 'effective_at' in opened),
    [false],
  );
  t.match(late, { count: 0, joined_at: /T12:01:00/ });
  t.match(await get(`/v1/which?address=10.0.1.1&at=${at}`), {
    past: { route: null },
    late: { joined_at: String },
  });
});

t.test(
  'pages of a service hold its routes and the loss of its exit, with few routes and with many',
  async (t) => {
    const { send, get, log, exit, web, create, receive, added } = await createScene(t);
    const [large, other] = [await create('large'), await create('other')];
    const owners = [web, large, large, large, large, large, other];
    receive(
      0,
      ...Array.from({ length: SPAN + 100 }, (_, n) => added(n, n + 1, n < 420 ? owners[n % 7] : other)),
    );
    await send('DELETE', `/v1/services/${other}`);
    t.equal((await send('DELETE', `/v1/peers/${exit}?force=true`)).status, 200);
    for (const service of [web, large, other])
      for (const order of service === other ? ['asc'] : ['asc', 'desc']) {
        const positions: number[] = [];
        for (let cursor = ''; cursor !== '&cursor=null';) {
          const limit = service === other ? 1_000 : 25;
          const page = await get(
            `/v1/events?entity=${service}&related=true&order=${order}&limit=${limit}${cursor}`,
          );
          positions.push(...page.events.map(({ position }: { position: number }) => position));
          cursor = `&cursor=${page.next_cursor}`;
        }
        const due = log
          .read({})
          .filter(({ entity, type, data }) =>
            type === 'peer.removed'
              ? service !== other
              : entity === service || ('service_id' in data && data.service_id === service),
          )
          .map(({ position }) => position);
        t.same(positions, order === 'asc' ? due : due.reverse());
      }
    t.equal(
      (await get(`/v1/events?entity=${web}`)).events.length,
      1,
      'without `related` the filter is as released',
    );
  },
);

t.test('a credential is found by each of its names', async (t) => {
  const { send, get } = await createScene(t);
  const named = async (name: string) => (await send('POST', '/v1/credentials', { name })).body.client_id;
  const first = await named('ops');
  t.match(await get('/v1/names?name=ops&as=actor'), { matches: [{ id: first }] });
  await send('PUT', `/v1/credentials/${first}`, { name: 'network-team' });
  const second = await named('ops');
  t.same((await get('/v1/names?name=ops&as=actor')).matches, [
    { kind: 'credential', id: second, name: 'ops', gone: false },
    { kind: 'credential', id: first, name: 'network-team', former_name: 'ops', gone: false },
  ]);
});
