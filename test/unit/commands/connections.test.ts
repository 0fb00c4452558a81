import t from 'tap';
import { effectOf } from '../../../projections/effect/effect.ts';
import { routingOf } from '../../../projections/effect/routing.ts';
import { Fold } from '../../../projections/fold.ts';
import { createDirectory } from '../../../projections/history/directory.ts';
import { lifeOf } from '../../../projections/history/life.ts';
import { rosterIn } from '../../../projections/history/roster.ts';
import { termsIn } from '../../../projections/history/terms.ts';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { countServices } from '../../../projections/sites/stored-connections.ts';
import { decideRemovePeer } from '../../../src/commands/peers.ts';
import { retirementEvents } from '../../../src/commands/sites/retirement.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { restLines } from '../../../src/vocabulary/text/effect-text.ts';
import { deriveOne } from '../projections/derived.ts';
import { createOffices } from './offices.ts';
import { createStoredSites } from './stored-sites.ts';

const [PARIS, ROME] = ['10.1.0.0/24', '10.2.0.0/24'];
const names = (views) =>
  views.services
    .list()
    .map(({ name }) => name)
    .sort();
const addRoute = (service, route) => ({
  kind: 'add_routes',
  service: service.id,
  routes: [{ priority: 100, ...route }],
});
const setting = (service, settings) => ({ kind: 'update_service', id: service.id, settings });
const takerAt = (views, peer, destination, more = {}) =>
  atOnce(lookUpRoute(views, peer, { destination: `${destination}/32`, source: '10.1.0.2/32', ...more }))
    .winner?.service.name;

function foldOf(events) {
  const fold = new Fold();
  for (const event of events) fold.apply(event);
  return fold;
}

t.test('sites are connected without an event about a service, and the license counts none', async (t) => {
  const { log, views, branch, admit, invite, change } = createOffices(t);
  branch('paris', PARIS);
  change({
    kind: 'create_site',
    settings: { gateway_ids: [admit('dr', invite({ role: 'full' }))], networks: [ROME] },
  });
  change({ kind: 'connect_sites', settings: { standby_hub: 'dr' } });
  t.strictSame(names(views), ['dr-hq', 'dr-paris', 'first-dr', 'first-paris', 'paris-hq']);
  t.strictSame(
    log.read({}).filter(({ type }) => /^(service|route)\./.test(type)),
    [],
  );
  t.equal(countServices(views), 0);
  const other = Fold.decode(foldOf(log.read({}).toReversed()).encode());
  t.strictSame(other.services.list(), views.services.list(), 'in any order of arrival, and in a snapshot');
});

t.test('a further site costs as many events as the third, and its preview counts sites', async (t) => {
  const { views, admit, join } = createOffices(t);
  const add = (n) => join(admit(`shop-${n}`), `10.1.${n}.0/24`).length;
  const counts = Array.from({ length: 11 }, (_, n) => add(n));
  const before = routingOf(views);
  t.strictSame(new Set([...counts, add(11)]).size, 1);
  t.strictSame(restLines(atOnce(effectOf(before, routingOf(views), new Map())), []), [
    '24 more: newly carried, between shop-11 and 12 other sites',
  ]);
});

t.test('a connection cannot be deleted, narrowed or given other ends', async (t) => {
  const { branch, change, service } = createOffices(t);
  const rome = [branch('paris', PARIS), branch('rome', ROME)][1];
  const { id } = service('paris-hq');
  for (const [one, remedy] of [
    [{ kind: 'delete_service', id }, /access deny --from paris --to all.*sites delete paris/],
    [{ kind: 'delete_route', service: id, number: 1 }, /access deny --from paris --to all/],
    [{ kind: 'update_route', service: id, number: 1, settings: { ports: '443' } }, /access allow/],
    [{ kind: 'update_service', id, settings: { target_peer_id: rome } }, /follow from the sites/],
    [{ kind: 'update_service', id, settings: { fallback_peer_ids: [rome] } }, /follow from the sites/],
    [{ kind: 'update_service', id, settings: { keep_source: false } }, /unreachable.*--dest-site hq/],
  ])
    t.throws(() => change(one), remedy);
});

t.test('a replaced gateway keeps the ID, the settings and the added routes', async (t) => {
  const { views, branch, admit, invite, change, service } = createOffices(t);
  const first = branch('paris', PARIS);
  const { id } = service('paris-hq');
  change([
    setting({ id }, { bandwidth_limit_mbps: 20, name: 'up' }),
    addRoute({ id }, { dest_cidr: '172.20.0.0/16' }),
  ]);
  const second = admit('second', invite({ replaces: first }));
  t.match(service('up'), { id, source_peer_id: second, bandwidth_limit_mbps: 20 });
  t.strictSame(
    ['10.0.0.9', '172.20.0.9'].map((to) => takerAt(views, second, to)),
    ['up', 'up'],
  );
});

t.test(
  'an added route stays at its exit when the hub moves, and an ended connection leaves no setting',
  async (t) => {
    const { hq, views, branch, admit, invite, change, service } = createOffices(t);
    const paris = branch('paris', PARIS);
    change({
      kind: 'create_site',
      settings: { gateway_ids: [admit('rome', invite({ role: 'full' }))], networks: [ROME] },
    });
    change(addRoute(service('paris-hq'), { dest_cidr: '172.20.0.0/16' }));
    change({ kind: 'connect_sites', settings: { hub: 'rome' } });
    t.strictSame(
      ['10.0.0.9', '172.20.0.9'].map((to) => takerAt(views, paris, to)),
      ['paris-rome', 'paris-hq-routes'],
    );
    t.match(service('paris-hq-routes'), {
      target_peer_id: hq,
      keep_source: true,
      on_failure: 'reject',
      connects: undefined,
    });

    const link = (links) => change({ kind: 'connect_sites', settings: { links } });
    link([['paris', 'hq']]);
    const { id } = service('first-paris');
    change(setting({ id }, { bandwidth_limit_mbps: 3 }));
    link([]);
    link([['paris', 'hq']]);
    t.not(service('first-paris').id, id);
    t.equal(service('first-paris').bandwidth_limit_mbps, 0);
  },
);

t.test('a deleted site keeps no path through the routes that were added to its connections', async (t) => {
  const { views, branch, change, service } = createOffices(t);
  branch('paris', PARIS);
  change(addRoute(service('paris-hq'), { dest_cidr: '172.20.0.0/16' }));
  change(addRoute(service('first-paris'), { dest_cidr: '172.21.0.0/16' }));
  change({ kind: 'delete_site', id: 'paris' });
  t.strictSame(views.services.list(), []);
});

t.test('the history knows a connection from its first to its last moment', async (t) => {
  const { log, views, clock, branch, change, service } = createOffices(t);
  const times = [];
  const minuteOf = (time) => time.slice(0, 16);
  function later() {
    clock.advance(60_000);
    times.push(new Date(clock.now()).toISOString());
  }
  later();
  const paris = branch('paris', PARIS);
  const { id } = service('first-paris');
  later();
  change({ kind: 'update_site', id: 'paris', settings: { name: 'lyon' } });
  later();
  change({ kind: 'delete_site', id: 'lyon' });
  const directory = createDirectory(log, views);
  t.match((await directory.find('first-paris')).matches, [{ id, name: 'first-lyon', gone: true }]);
  const roster = atOnce(rosterIn(log, views, directory.nameOf, { since: times[0], until: times[2] }));
  t.match(
    roster.services.find((one) => one.id === id),
    {
      ...{ from: minuteOf(times[0]), until: minuteOf(times[2]), is_site_service: true },
      plans: [{ exits: [paris], on_failure: 'reject' }],
    },
  );
  const { access } = atOnce(lifeOf(log, directory.nameOf, { of: PARIS, limit: 10 }));
  t.match(access, {
    length: 1,
    0: { service_id: id, opened: { time: minuteOf(times[0]) }, closed: { time: minuteOf(times[2]) } },
  });
  t.strictSame(
    termsIn(log).routes.map(({ from, until }) =>
      [from, until].map((ms) => minuteOf(new Date(ms).toISOString())),
    ),
    [0, 1].map(() => [times[0], times[2]].map(minuteOf)),
  );
});

t.test('in the history of a network, each later site gains its access by its own join', async (t) => {
  const { log, views, clock, branch, change } = createOffices(t);
  const minute = () => new Date(clock.now()).toISOString().slice(0, 16);
  const expected = [];
  for (const [at, name] of ['paris', 'rome', 'oslo', 'bern', 'riga'].entries()) {
    clock.advance(60_000);
    branch(name, `10.${at + 1}.0.0/24`);
    expected.push([at === 0 ? 'first-paris' : `${name}-hq`, minute(), undefined]);
  }
  clock.advance(60_000);
  change({ kind: 'delete_site', id: 'oslo' });
  expected[2][2] = minute();
  const { access } = atOnce(lifeOf(log, createDirectory(log, views).nameOf, { of: PARIS, limit: 10 }));
  t.strictSame(
    access.map(({ service, opened, closed }) => [
      service,
      opened.time.slice(0, 16),
      closed?.time.slice(0, 16),
    ]),
    expected,
  );
});

function storedSites(t, narrowing = {}) {
  const cluster = createStoredSites(t);
  cluster.store('paris', 'hq', narrowing);
  for (const [from, to] of [
    ['hq', 'paris'],
    ['rome', 'hq'],
    ['hq', 'rome'],
  ])
    cluster.store(from, to);
  const retire = () => cluster.execute((now) => ({ events: retirementEvents(now), result: null }));
  return { ...cluster, retire };
}

t.test(
  'the stored services of 1.11 carry until every member runs 2.0, and then keep their IDs',
  async (t) => {
    const { log, views, peers, change, update, execute, service, upgrade, retire, admit, invite } =
      storedSites(t);
    change([setting(service('rome-hq'), { name: 'up', bandwidth_limit_mbps: 5, locked: true })]);
    change(addRoute(service('paris-hq'), { dest_cidr: '172.20.0.0/16' }));
    upgrade('hq', 'paris');
    t.strictSame(retire(), []);
    update('paris', { add_networks: ['10.1.9.0/24'] });
    t.throws(
      () => change({ kind: 'connect_sites', settings: { standby_hub: 'paris' } }),
      /rome runs v1\.11\.0/,
    );
    execute((now, at) => decideRemovePeer(now, admit('gone', invite({ role: 'full' }), 'v1.11.0'), 0, at));

    const engines = (state) =>
      Object.values(peers).map((peer) => [
        ...['tproxy', 'iptun'].map((name) => deriveOne(name, state, peer)),
        deriveOne('firewall', state, peer)
          .classes.flatMap(({ routes }) => routes.map(JSON.stringify))
          .sort(),
      ]);
    const [before, past] = [engines(views), log.read({})];
    upgrade('rome');
    const events = retire();
    t.equal(new Set(events.map(({ correlation_id }) => correlation_id)).size, 1);
    t.ok(views.sites().hasTable);
    t.strictSame(engines(views), before, 'no engine sees a change');
    t.strictSame(retire(), []);
    t.equal(countServices(views), 0);
    t.strictSame(engines(foldOf(past)), before, 'the past replays as it was');
    const unread = log
      .read({})
      .map((one) => (/retired|connection_set/.test(one.type) ? { ...one, type: 'newer' } : one));
    t.strictSame(engines(foldOf(unread)), before, 'a host that rolls back still has its services');

    update('paris', { name: 'lyon' });
    t.strictSame(names(views), ['hq-lyon', 'hq-rome', 'paris-hq', 'up'], 'a usual name follows its site');
    change({ kind: 'delete_site', id: 'rome' });
    t.strictSame(names(views), ['hq-lyon', 'paris-hq']);
  },
);

t.test('a stored narrowing keeps its effect, under a new hub too, until a whole route ends it', async (t) => {
  const { views, peers, change, given, service, upgrade } = storedSites(t, { protocol: 'tcp', ports: '443' });
  const taken = () =>
    [443, 22].map((port) => takerAt(views, peers.paris, '10.0.0.9', { protocol: 'tcp', port }));
  t.strictSame(taken(), ['paris-hq', undefined]);
  upgrade('hq', 'paris', 'rome');
  given({ type: 'service.keep_source_set', entity: service('paris-hq').id, data: { keep_source: false } });
  change({ kind: 'connect_sites', settings: { hub: 'rome' } });
  t.strictSame(taken(), ['paris-rome', undefined]);
  t.notOk(service('paris-rome').keep_source, 'hidden clients stay hidden');
  const { id } = service('paris-rome');
  t.throws(
    () => change({ kind: 'delete_route', service: id, number: 1 }),
    /routes add --service paris-rome --dest-site all/,
  );
  change(addRoute({ id }, { dest_site: 'all' }));
  t.strictSame(taken(), ['paris-rome', 'paris-rome']);
  t.match(views.routes.ofService(id), { length: 1, 0: { priority: 0, is_derived: true } });
});

t.test("in a state of 1.11, a route for the internet has the sites' networks as exceptions", async (t) => {
  const { views, peers, change, runs, upgrade, retire } = storedSites(t);
  const settings = { name: 'internet', source_peer_id: peers.paris, target_peer_id: peers.hq };
  const routes = ['0.0.0.0/0', '0.0.0.0/1'].map((dest_cidr) => ({
    priority: 100,
    source_site: 'paris',
    dest_cidr,
  }));
  change({ kind: 'create_service', settings, routes: routes.slice(0, 1) });
  const taken = () => ['10.2.0.2', '9.9.9.9'].map((to) => takerAt(views, peers.paris, to));
  t.strictSame(taken(), ['paris-hq', 'internet']);
  runs(peers.paris, 'v1.10.0');
  t.strictSame(taken(), ['internet', 'internet'], 'but not at a gateway of 1.10');
  change({ kind: 'create_service', settings: { ...settings, name: 'half' }, routes: routes.slice(1) });
  upgrade('hq', 'paris', 'rome');
  t.strictSame(taken(), ['half', 'half']);
  retire();
  t.strictSame(taken(), ['paris-hq', 'half']);
});
