import t from 'tap';
import { lookUpAccess } from '../../../projections/access/lookup.ts';
import { configuredProtection } from '../../../projections/desired/protection.ts';
import { createDirectory } from '../../../projections/history/directory.ts';
import { exposuresOf } from '../../../projections/history/exposures.ts';
import { rosterIn } from '../../../projections/history/roster.ts';
import { termsIn } from '../../../projections/history/terms.ts';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { countServices } from '../../../projections/sites/stored-connections.ts';
import { readableOf } from '../../../src/report/readable.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createOffices } from './offices.ts';
import { createStoredSites } from './stored-sites.ts';

const through = (id, internet_through = 'hub') => ({
  kind: 'update_site',
  id,
  settings: { internet_through },
});
const layout = (settings) => ({ kind: 'connect_sites', settings });
const host = (address) => `${address}/${address.includes(':') ? 128 : 32}`;
const UPLINK = [
  { interface: 'wan0', address: '198.51.100.2', cidr: '198.51.100.0/24', leads_to: [], is_uplink: true },
];

function fate(views, peer, to, from = to.includes(':') ? 'fd00:1::2' : '10.1.0.2') {
  const question = { destination: host(to), source: host(from) };
  const { winner } = atOnce(lookUpRoute(views, peer, question, UPLINK));
  return winner && lookUpAccess(views, peer, question, true)?.denied
    ? 'denied'
    : (winner?.service.name ?? 'direct');
}

function offices(t) {
  const cluster = createOffices(t);
  const paris = cluster.branch('paris', '10.1.0.0/24');
  const dr = cluster.admit('dr', cluster.invite({ role: 'full' }));
  cluster.change({ kind: 'create_site', settings: { gateway_ids: [dr], networks: ['10.2.0.0/24'] } });
  return { ...cluster, paris, dr };
}

t.test('the hub gets the public addresses, and private ones need a site or a route', async (t) => {
  const { log, views, hq, paris, dr, change, service } = offices(t);
  const protectedBefore = configuredProtection(views, paris, []).routed;
  change([layout({ standby_hub: 'dr' }), through('paris')]);
  change({ kind: 'update_site', id: 'hq', settings: { local_networks: ['2001:db8:99::/64'] } });
  t.match(service('paris-internet'), { target_peer_id: hq, fallback_peer_ids: [dr], on_failure: 'reject' });
  t.notOk(service('paris-internet').keep_source);
  t.equal(countServices(views), 0);
  t.notOk(log.read({}).some(({ type }) => /^(service|route)\./.test(type)));
  const fates = {
    '203.0.113.9': 'paris-internet',
    '2001:db8::9': 'paris-internet',
    '10.0.0.9': 'paris-hq',
    '10.2.0.9': 'paris-hq',
    '10.1.0.9': 'direct',
    '10.0.99.9': 'denied',
    '172.20.0.9': 'denied',
    '100.100.100.200': 'denied',
    'fd00:ec2::254': 'denied',
    '2001:db8:99::9': 'denied',
  };
  for (const [to, wanted] of Object.entries(fates)) t.equal(fate(views, paris, to), wanted, to);
  t.equal(fate(views, paris, '203.0.113.9', '198.51.100.2'), 'direct', "the gateway's own traffic");

  change({
    kind: 'add_routes',
    service: service('paris-hq').id,
    routes: [{ priority: 100, dest_cidr: '172.20.0.0/16' }],
  });
  t.strictSame(
    ['172.20.0.9', '172.21.0.9'].map((to) => fate(views, paris, to)),
    ['paris-hq', 'denied'],
  );
  for (const to of ['all', 'internet', '172.22.0.0/16'])
    change({ kind: 'add_access_rule', settings: { action: 'allow', from: ['paris'], to: [to] } });
  for (const [to, wanted] of Object.entries({
    ...fates,
    '172.20.0.9': 'paris-hq',
    '172.21.0.9': 'denied',
    '172.22.0.9': 'paris-internet',
  }))
    t.equal(fate(views, paris, to), wanted, `${to} with wide allows`);
  for (const id of ['1', '2', '3']) change({ kind: 'delete_access_rule', id });
  change({ kind: 'delete_route', service: service('paris-hq').id, number: 2 });
  change({ kind: 'add_access_rule', settings: { action: 'deny', from: ['paris'], to: ['internet'] } });
  t.strictSame(
    ['203.0.113.9', '10.0.0.9'].map((to) => fate(views, paris, to)),
    ['denied', 'paris-hq'],
  );

  t.strictSame(configuredProtection(views, paris, []).routed, protectedBefore, 'no block can outlast it');
  change(through('paris', 'uplink'));
  t.strictSame(
    ['203.0.113.9', '10.0.99.9'].map((to) => fate(views, paris, to)),
    ['direct', 'direct'],
  );
});

t.test('the hubs cannot have the setting, and the connection has fixed parts', async (t) => {
  const { views, change, service } = offices(t);
  t.throws(() => change(through('hq')), /it is the hub/);
  change([through('paris'), through('dr')]);
  t.throws(() => change(layout({ standby_hub: 'dr' })), /need its uplink/);
  const { id } = service('paris-internet');
  t.throws(() => change({ kind: 'delete_service', id }), /--to internet.*--internet-through uplink/);
  t.throws(() => change({ kind: 'delete_route', service: id, number: 2 }), /to the internet/);
  t.throws(() => change({ kind: 'update_service', id, settings: { keep_source: true } }), /could reply/);
  change(layout({ hub: 'dr' }));
  t.strictSame(
    views.sites().all.map((one) => one.internet_through),
    [undefined, 'hub', undefined],
  );
});

t.test('its settings follow a new hub and a new gateway, and end with it', async (t) => {
  const { views, paris, dr, admit, invite, change, service } = offices(t);
  change(through('paris'));
  const { id } = service('paris-internet');
  change({ kind: 'update_service', id, settings: { bandwidth_limit_mbps: 7 } });
  change(layout({ hub: 'dr' }));
  t.match(service('paris-internet'), { id, target_peer_id: dr, bandwidth_limit_mbps: 7 });
  const second = admit('second', invite({ replaces: paris }));
  t.match(views.services.get(id), {
    source_peer_id: second,
    bandwidth_limit_mbps: 7,
    connects: { to_internet: true },
  });
  t.match(
    views.services.list().filter((one) => one.source_peer_id === second && one.id !== id),
    { length: 1, 0: { keep_source: true, bandwidth_limit_mbps: 0 } },
  );
  change(through('paris', 'uplink'));
  change(through('paris'));
  t.equal(views.services.list().find(({ connects }) => connects?.to_internet).bandwidth_limit_mbps, 0);
});

t.test('the history knows when the connection began and ended', async (t) => {
  const { log, views, clock, paris, change, service } = offices(t);
  function later() {
    clock.advance(60_000);
    return new Date(clock.now()).toISOString();
  }
  const since = later();
  change(through('paris'));
  const { id } = service('paris-internet');
  const until = later();
  change(through('paris', 'uplink'));
  const minutes = [since, until].map((time) => time.slice(0, 16));
  const directory = createDirectory(log, views);
  t.match((await directory.find('paris-internet')).matches, [{ id, gone: true }]);
  const { services } = atOnce(rosterIn(log, views, directory.nameOf, { since, until: later() }));
  t.match(
    services.find((one) => one.id === id),
    { from: minutes[0], until: minutes[1], is_site_service: true },
  );
  const plaintext = [id, service('paris-hq').id].map((service_id) => ({
    ...{ service_id, peer_id: paris, text: service_id },
    ...{ from: Date.parse(since), until: Date.parse(until) },
  }));
  const findings = { plaintext, times: [], members: [], collected: { roster: { members: [], services } } };
  const readable = readableOf(findings, termsIn(log), { siteOf: String, nameOf: String });
  t.strictSame(
    new Set(readable.flatMap(({ causes }) => causes.map((text) => /svc_\w+/.exec(text)[0]))),
    new Set([service('paris-hq').id]),
    'traffic to the internet is none between sites',
  );
  const ended = termsIn(log).routes.filter((one) => Number.isFinite(one.until));
  t.strictSame(
    ended.map((one) => [one.from, one.until].map((ms) => new Date(ms).toISOString().slice(0, 16))),
    [minutes, minutes],
  );
});

t.test('it waits for 2.0, retires the stored services, and refuses a narrowed site', async (t) => {
  const { views, peers, store, change, upgrade } = createStoredSites(t);
  store('paris', 'hq', { protocol: 'tcp', ports: '443' });
  for (const ends of ['hq paris', 'rome hq', 'hq rome']) store(...ends.split(' '));
  t.throws(() => change(through('rome')), /runs v1\.11\.0/);
  upgrade('hq', 'paris', 'rome');
  t.throws(() => change(through('paris')), /paris-hq is narrowed/);
  change(through('rome'));
  t.equal(fate(views, peers.rome, '203.0.113.9', '10.2.0.2'), 'rome-internet');
});

t.test('the return to the uplink is no plaintext in the history', async (t) => {
  const { log, clock, change, service } = offices(t);
  change([layout({ hub: 'dr' }), through('hq')]);
  const entering = new Set([service('first-internet').id]);
  clock.advance(60_000);
  change(through('hq', 'uplink'));
  const types = ['peer.registered', 'peer.admitted', 'service.created'];
  t.strictSame(atOnce(exposuresOf(log, { entering, wanted: entering }, types)), []);
});
