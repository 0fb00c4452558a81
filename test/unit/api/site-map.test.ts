/** The agent's answers behind the console's map of sites. */
import t from 'tap';
import { createOffices } from '../../e2e/console/offices-scene.ts';

const { call, agent, identity } = await createOffices(t, 6);
const mapOf = async (query = '') => (await call('GET', `/v1/timeline/state?${query}`)).site_map;
const idOf = (name: string) => agent.views.sites().all.find((one) => one.name === name).id;

t.test('a new layout is one change, however many services it brings', async (t) => {
  const { changes } = await call('GET', '/v1/history/outline');
  t.match(
    changes.find(({ text }) => text.startsWith('sites connected')),
    { text: /linked directly; direct paths between branches turned on$/, more: 0 },
  );
});

t.test('a site has the access rules that name it or one of its addresses', async (t) => {
  for (const [from, to] of [
    ['branches', 'internet'],
    ['10.3.0.128/25', 'hq'],
    ['rome', '192.0.2.7'],
    ['all', '10.2.0.9'],
  ])
    await call('POST', '/v1/access-rules', { action: 'deny', from: [from], to: [to] });
  const numbers = async (name: string) =>
    (await mapOf(`site=${idOf(name)}`)).access_rules.map(({ id }) => id);
  t.same(await Promise.all(['hq', 'paris', 'oslo', 'rome'].map(numbers)), [
    [2, 4],
    [1, 4],
    [1, 2, 4],
    [1, 3, 4],
  ]);
});

t.test('the map has the sites of its moment', async (t) => {
  const [before, at, rome] = [await mapOf(), agent.log.head, idOf('rome')];
  const { layout, sites } = await call('GET', '/v1/sites');
  t.match({ layout, sites }, before, 'the present agrees with the list of sites');
  await call('DELETE', `/v1/sites/${rome}`);
  t.equal((await mapOf()).sites.length, 5);
  t.strictSame(await mapOf(`at=${at}`), before);
  t.equal(await mapOf('at=5'), undefined, 'no sites were connected yet');
});

t.test('a reader of services alone learns nothing about the sites', async (t) => {
  const token = await agent.token(identity.client_id, identity.client_secret, 'services.read');
  const { status, body } = await agent.send('GET', `/v1/timeline/state?site=${idOf('hq')}`, { token });
  t.same([status, body.site_map], [200, undefined]);
});
