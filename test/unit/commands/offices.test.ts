import t from 'tap';
import { decidingRule } from '../../../projections/access/policy.ts';
import { deriving } from '../../../projections/desired/derive.ts';
import { configuredProtection } from '../../../projections/desired/protection.ts';
import { exitsOf } from '../../../projections/desired/relevant.ts';
import { Fold } from '../../../projections/fold.ts';
import { exposuresOf } from '../../../projections/history/exposures.ts';
import { siteFactsAt } from '../../../src/api/site-facts.ts';
import { requireAddTerms } from '../../../src/commands/admission-terms.ts';
import { decideRemovePeer } from '../../../src/commands/peers.ts';
import { decideRepeats, restrictionsIn } from '../../../src/commands/repeats.ts';
import { decideReverseService } from '../../../src/commands/reverse.ts';
import { releaseEvents } from '../../../src/commands/sites/blocked.ts';
import { decideSharedAddress } from '../../../src/commands/sites/shared-address.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import { createOffices } from './offices.ts';

const [HQ, PARIS, VOICE, ROME] = ['10.0.0.0/24', '10.1.0.0/24', '10.1.20.0/24', '10.2.0.0/24'];
const grant = (id, ...client_networks) => ({ kind: 'update_peer', id, settings: { client_networks } });
const route = (service, one) => ({
  kind: 'add_routes',
  service: service.id,
  routes: [{ priority: 1, ...one }],
});
const create = (name, source_peer_id, target_peer_id, routes, more = {}) => ({
  kind: 'create_service',
  settings: { name, source_peer_id, target_peer_id, ...more },
  routes: routes.map((one) => ({ priority: 1, ...one })),
});

t.test('peers add makes a limited member, and puts a gateway in its former place', async (t) => {
  const { branch, run } = createOffices(t);
  const paris = branch('paris', PARIS);
  const termsOf = (address, more = {}, isActive = false) =>
    run((now, at) => ({ events: [], result: requireAddTerms(now, { address, ...more }, () => isActive, at) }))
      .result;
  const [former, other] = ['paris.example:8080', 'new.example:8080'];
  const placeOf = ({ reach, replaces }) => [reach, replaces];
  t.strictSame(placeOf(termsOf(other)), [[], undefined]);
  t.equal(termsOf(other, { role: 'full' }).reach, undefined);
  t.strictSame(placeOf(termsOf(former)), [[], paris]);
  t.equal(termsOf(former, {}, true).replaces, undefined, 'a gateway that answers stays');
  run((now, at) => decideRemovePeer(now, paris, 0, at));
  t.strictSame(placeOf(termsOf(former)), [[], paris], 'also after peers delete');
  t.throws(() => termsOf(other, { merge: true, role: 'limited' }), /cannot be merged/);
});

t.test('one event changes every direction, and a deleted site leaves no route', async (t) => {
  const { branch, update, change, destinations } = createOffices(t);
  const [paris, rome] = [branch('paris', PARIS), branch('rome', ROME)];
  change(create('direct', rome, paris, [{ dest_site: 'paris' }], { keep_source: true }));
  t.equal(update('paris', { networks: [PARIS, VOICE] }).length, 1);
  t.strictSame(destinations(), {
    'paris-hq': `${HQ} ${ROME}`,
    'first-paris': `${PARIS} ${VOICE}`,
    'rome-hq': `${HQ} ${PARIS} ${VOICE}`,
    'first-rome': ROME,
    direct: `${PARIS} ${VOICE}`,
  });
  t.throws(() => change({ kind: 'delete_site', id: 'hq' }), /is the hub/);
  change({ kind: 'delete_site', id: 'paris' });
  t.strictSame(destinations(), { 'rome-hq': HQ, 'first-rome': ROME });
});

t.test('the hundredth site writes as many events as the first', async (t) => {
  const { branch, log, views } = createOffices(t);
  const counts = Array.from({ length: 100 }, (_, n) => {
    const { head } = log;
    branch(`shop${n}`, `10.${n + 1}.0.0/24`, `fd00:${n + 1}::/64`);
    return log.head - head;
  });
  t.equal(new Set(counts).size, 1, `${counts[0]} events`);
  t.equal(views.routes.size, 200);
});

t.test("a wide network, or one that the hub routes, needs a full member's word", async (t) => {
  const { admit, invite, join, hubRoutes, views } = createOffices(t);
  hubRoutes.push('172.20.5.0/24', '10.64.0.0/10');
  const rome = admit('rome');
  for (const [networks, why] of [
    [['172.20.0.0/20'], 'overlaps 172.20.5.0/24 of a route at hq'],
    [['10.70.1.0/24'], 'overlaps 10.64.0.0/10 of a route at hq'],
    [['10.8.0.0/15'], 'is too large: .* a /16'],
    [['192.168.0.0/16'], 'is too large: .* a /19'],
    [['fd00::/47'], 'is too large: .* a /48'],
    [['10.8.0.0/17', '10.9.0.0/17', '10.9.128.0/24'], 'together are too large: .* a /16'],
    [['fd01::/48', 'fd02::/64'], 'together are too large: .* a /48'],
  ] as const)
    t.throws(
      () => join(rome, ...networks),
      new RegExp(`${why}.*'arctic sites create rome --gateways rome --networks ${networks.join()}'`),
    );
  const office = ['10.8.0.0/16', '10.8.1.0/24', '192.168.32.0/19', 'fd01::/48'];
  join(rome, ...office);
  const granted = ['10.70.1.0/24', '172.16.0.0/12'];
  join(admit('lyon', invite({ client_networks: granted })), ...granted);
  t.strictSame(
    views.sites().all.map(({ networks }) => networks),
    [[HQ], office, granted],
  );
});

t.test('an invitation lets a branch name free private networks, once', async (t) => {
  const { hq, branch, admit, invite, join, change, clock } = createOffices(t);
  const paris = branch('paris', PARIS);
  change(create('cloud', hq, paris, [{ dest_cidr: '172.20.0.0/16' }]));
  const rome = admit('rome');
  for (const cidr of [PARIS, '10.1.0.128/25', '10.0.0.0/8', HQ, '172.20.1.0/24'])
    t.throws(() => join(rome, cidr), /overlaps|already used/, cidr);
  for (const cidr of ['203.0.113.0/24', '2001:db8::/64'])
    t.throws(() => join(rome, cidr), /only private/, cidr);
  for (const cidr of ['0.0.0.0/0', '169.254.0.0/16'])
    t.throws(() => join(rome, cidr), /cannot be a network/, cidr);
  join(rome, ROME);
  t.strictSame(join(rome, ROME, VOICE), [], 'a second request changes nothing');
  change({ kind: 'delete_site', id: 'rome' });
  t.throws(() => join(rome, ROME), /has no invitation/);

  t.throws(() => join(admit('kiosk', invite({ role: 'limited', reach: [HQ] })), ROME), /has no invitation/);
  t.throws(
    () => join(admit('lyon', invite({ client_networks: [VOICE] })), VOICE, ROME),
    /only the networks of its invitation/,
  );
  const late = admit('late');
  clock.advance(2 * 86_400_000);
  t.throws(() => join(late, ROME), /has no invitation/);
});

t.test('a branch routes only to the sites that the layout allows', async (t) => {
  const { hq, branch, admit, change, service } = createOffices(t);
  const [as, rome] = [branch('paris', PARIS), branch('rome', ROME)];
  const own = service('paris-hq');
  change(route(own, { dest_site: 'all', protocol: 'udp' }), { as });
  for (const refused of [
    route(own, { dest_site: 'rome' }),
    route(own, { source_site: 'paris' }),
    route(own, { dest_cidr: ROME }),
    create('direct', as, rome, [{ dest_site: 'all' }]),
    { kind: 'update_site', id: 'paris', settings: { networks: [PARIS, VOICE] } },
    create('empty', hq, as, []),
  ])
    t.throws(() => change(refused, { as }), { code: 'FORBIDDEN' }, JSON.stringify(refused));
  const twin = admit('twin');
  t.throws(() => change(create('web', twin, hq, [{ dest_site: 'all' }]), { as: twin }), {
    code: 'FORBIDDEN',
  });
  t.ok(
    change(create('web', twin, hq, [{ dest_site: 'hq' }]), { as: twin }),
    'a host whose subnet is taken reaches the hub',
  );
});

t.test('a grant that overlaps is refused, or confirmed by name', async (t) => {
  const { hq, views, branch, admit, invite, change, update } = createOffices(t);
  branch('paris', PARIS);
  const early = invite({ client_networks: [ROME] });
  branch('rome', ROME);
  t.throws(() => admit('late', early), /belongs to rome/, 'the admission checks again');
  t.throws(() => invite({ client_networks: ['10.1.0.0/16'] }), /--covers paris/);
  t.ok(admit('wide', invite({ client_networks: ['10.2.0.0/16'], covers: ['rome'] })));
  t.throws(() => change(grant(admit('shop'), '0.0.0.0/0')), /overlaps/);
  t.throws(() => update('rome', { networks: [PARIS] }, { covers: ['paris'] }), /belongs to paris/);
  t.throws(
    () => update('rome', { networks: ['10.1.0.0/25'] }, { covers: ['paris'] }),
    /tell two sites apart/,
  );
  t.throws(() => update('hq', { networks: ['10.0.0.0/15'] }, { covers: ['rome'] }), /--covers paris/);
  update('hq', { networks: ['10.0.0.0/15'] }, { covers: ['paris'] });
  t.throws(
    () => update('hq', { networks: ['10.0.0.0/15', '10.1.0.0/25'] }),
    /overlaps/,
    'the summary grants no part of paris',
  );
  t.strictSame(
    siteFactsAt(views, { id: hq, networks: [], failing: [] }).overlaps.map(
      ({ outer, inner }) => `${outer.owner.name} ${inner.owner.name}`,
    ),
    ['hq paris', 'wide rome'],
  );
});

t.test("a reverse service takes no other peer's network, and its cluster adopts sites", async (t) => {
  const { hq, views, admit, invite, change, execute, service, destinations } = createOffices(t, false);
  const [paris] = Object.entries({ paris: PARIS, rome: ROME }).map(([name, lan]) =>
    admit(name, invite({ role: 'limited', reach: ['10.0.0.0/8'], client_networks: [lan] })),
  );
  change(
    create('office', paris, hq, [{ dest_cidr: '10.0.0.0/8' }, { dest_cidr: ROME }], {
      keep_source: true,
      on_failure: 'reject',
    }),
  );
  const reverse = (...networks) =>
    execute((now, at) => atOnce(decideReverseService(now, service('office').id, {}, { ...at, networks })), {
      as: paris,
    });
  t.throws(() => reverse(), /does not know which part is at first/);
  reverse({ interface: 'lan0', address: '10.0.0.1', cidr: HQ, leads_to: [] });
  t.strictSame(views.peers.get(hq).client_networks, [HQ]);
  t.match(views.routes.ofService(service('office-reverse').id).at(-1), {
    source_cidr: null,
    dest_cidr: PARIS,
    priority: 0,
  });

  change({ kind: 'connect_sites', settings: { adopt: true } });
  change(grant(paris, VOICE));
  t.strictSame(destinations(), {
    office: `${HQ} ${ROME} 10.0.0.0/8`,
    'office-reverse': VOICE,
    'rome-first': `${HQ} ${VOICE}`,
    'first-rome': ROME,
  });
});

t.test('a site outlives its gateways', async (t) => {
  const { views, branch, admit, invite, join, change, execute, service, destinations } = createOffices(t);
  const first = branch('paris', PARIS);
  change({ kind: 'update_service', id: service('paris-hq').id, settings: { bandwidth_limit_mbps: 20 } });
  const second = admit('second', invite({ replaces: first }));
  t.match(views.sites().all[1], { gateways: [second], networks: [PARIS] });
  execute((now, at) => decideRemovePeer(now, second, 0, at));
  t.equal(destinations()['first-paris'], PARIS, 'the route stays, and rejects');
  const third = admit('third', invite({ site: 'paris' }));
  join(third);
  t.strictSame(destinations(), { 'first-paris': PARIS, 'third-hq': HQ });
  t.strictSame(exitsOf(views, service('first-paris')), [third]);
  t.equal(service('third-hq').bandwidth_limit_mbps, 20);
});

t.test("a branch's services keep their settings when the hub moves", async (t) => {
  const { views, branch, admit, invite, update, change, service } = createOffices(t);
  const rome = branch('rome', ROME);
  const gateway_ids = [admit('paris', invite({ role: 'full' }))];
  change({ kind: 'create_site', settings: { gateway_ids, networks: [PARIS] } });
  const chosen = {
    'rome-hq': { bandwidth_limit_mbps: 5, locked: true },
    'first-rome': { bandwidth_limit_mbps: 6, traffic_class: 'low' },
    'paris-hq': { bandwidth_limit_mbps: 7 },
    'first-paris': { bandwidth_limit_mbps: 8 },
  };
  for (const [name, settings] of Object.entries(chosen))
    change({ kind: 'update_service', id: service(name).id, settings });
  change({ kind: 'connect_sites', settings: { hub: 'paris' } });
  t.equal(views.services.list().length, 4);
  t.match(['rome-paris', 'paris-rome', 'paris-hq', 'first-paris'].map(service), Object.values(chosen));

  const limited = admit('second');
  t.throws(() => update('paris', { gateway_ids: [...gateway_ids, limited] }), /second is a limited member/);
  t.throws(() => change({ kind: 'connect_sites', settings: { hub: rome } }), /rome is a limited member/);
});

t.test("an operator's route is an exception for branches that are kept apart", async (t) => {
  const { views, branch, change, service, given, hq } = createOffices(t);
  branch('paris', PARIS);
  branch('rome', ROME);
  change({ kind: 'connect_sites', settings: { branches_reach: 'hub' } });
  /** The ports that paris reaches at rome, by the rules that the hub enforces. */
  const reached = () =>
    [22, 5060].filter((port) => {
      const opening = { source: '0a010002', destination: addressHex(ROME), traffic: { protocol: 17, port } };
      return decidingRule(atOnce(deriving('firewall', views, hq)).access, opening)?.action !== 'deny';
    });
  const add = (settings) => change(route(service('paris-hq'), settings));
  t.strictSame(reached(), []);
  add({ source_site: 'paris', dest_cidr: '10.0.0.0/8' });
  t.strictSame(reached(), [], 'a wider route is none');
  add({ dest_site: 'rome', ports: '5060' });
  t.strictSame(reached(), [5060]);
  add({ dest_site: 'rome', priority: 0 });
  t.strictSame(reached(), [22, 5060], 'even with the lowest priority');
  const rule = {
    number: 1,
    action: 'deny',
    from: ['all'],
    to: ['all'],
    protocol: null,
    ports: '22',
    reason: null,
  };
  given({ type: 'access.rule_added', entity: `rule_${'0'.repeat(26)}`, data: rule });
  t.strictSame(reached(), [5060], "it is no exception to an operator's rule");
});

t.test('only the hub may have no network', async (t) => {
  const { hq, views, branch, update, change, destinations } = createOffices(t);
  branch('paris', PARIS);
  update('hq', { networks: [] });
  branch('rome', ROME);
  t.has(destinations(), { 'paris-hq': ROME, 'first-rome': ROME });
  t.same(views.peers.get(hq).client_networks ?? [], []);
  t.throws(() => update('paris', { networks: [] }), /unless it is the hub/);
  t.throws(() => change({ kind: 'connect_sites', settings: { hub: 'paris' } }), /hq cannot be a branch/);
});

t.test('networks are added and removed one by one', async (t) => {
  const { views, branch, update } = createOffices(t);
  branch('paris', PARIS);
  branch('rome', ROME);
  const networks = () => views.sites().all[1].networks;
  for (const cidr of [VOICE, '10.1.30.0/24', VOICE]) update('paris', { add_networks: [cidr] });
  t.same(networks(), [PARIS, VOICE, '10.1.30.0/24']);
  update('paris', { add_networks: ['fd01::/64'], remove_networks: [PARIS, VOICE] });
  for (const [settings, refusal] of [
    [{ remove_networks: [VOICE] }, /which has 10.1.30.0\/24, fd01::\/64/],
    [{ remove_networks: ['10.1.30.0/24', 'FD01::/64'] }, /at least one network/],
    [{ add_networks: [VOICE], remove_networks: [VOICE] }, /both added and removed/],
    [{ add_networks: [VOICE], networks: [PARIS] }, /cannot be combined/],
    [{ add_networks: [ROME] }, /belongs to rome/],
    [{ add_networks: ['127.0.0.0/8'] }, /loopback/],
  ])
    t.throws(() => update('paris', settings), refusal);
  t.same(networks(), ['10.1.30.0/24', 'fd01::/64']);
});

t.test('the exit is the gateway that holds the shared address', async (t) => {
  const { views, branch, admit, update, execute, service } = createOffices(t);
  const [a, b] = [branch('paris', PARIS), admit('b')];
  update('paris', { gateway_ids: [a, b], shared_address: '10.1.0.1' });
  for (const [as, isHeld, exits] of [
    [b, true, [b, a]],
    [a, false, [b, a]],
    [a, true, [a, b]],
    [a, false, [b, a]],
  ]) {
    execute((now) => decideSharedAddress(now, as, isHeld), { as });
    t.strictSame(exitsOf(views, service('first-paris')), exits);
  }
  update('paris', { gateway_ids: [b] });
  t.strictSame(
    [a, b].map((id) => views.peers.get(id).client_networks),
    [undefined, [PARIS]],
  );
  t.strictSame(
    views.services.list().map(({ name }) => name),
    ['b-hq', 'first-paris'],
  );
});

t.test('a refused client names the network that its site lacks', async (t) => {
  const { hq, views, branch, service } = createOffices(t);
  const paris = branch('paris', PARIS);
  const failing = ['10.1.21.7', '10.1.0.7', '10.0.0.9'].map((address) => ({
    service: service('paris-hq').id,
    address,
  }));
  const lacking = (id, ...networks) =>
    siteFactsAt(views, { id, networks, failing }).undeclared.map(({ site, cidr }) => `${site.name} ${cidr}`);
  t.strictSame(lacking(hq), ['paris 10.1.21.0/24']);
  t.strictSame(lacking(paris, { interface: 'voice', cidr: '10.1.20.0/22', leads_to: [] }), [
    'paris 10.1.20.0/22',
  ]);
});

const interfaces = [
  { name: 'voice', role: 'lan' },
  { name: 'wan0', role: 'uplink' },
];

t.test('a gateway names the missing network of a client that sends only datagrams', async (t) => {
  const { hq, views, branch, service } = createOffices(t);
  const id = branch('paris', PARIS);
  const networks = [
    { interface: 'voice', cidr: '10.1.20.0/22', leads_to: [] },
    { interface: 'wan0', cidr: '192.168.1.0/24', leads_to: [hq] },
  ];
  const refused = (...addresses) => {
    const senders = addresses.map((address) => ({ service: service('paris-hq').id, address }));
    return siteFactsAt(views, { id, networks, interfaces, senders, failing: [] }).undeclared.map(
      (one) => one.refused?.client,
    );
  };
  t.strictSame(refused('10.1.0.7', '192.168.1.2'), [undefined]);
  t.strictSame(refused('10.1.0.7', '10.1.21.7'), ['10.1.21.7']);
  const failing = [{ service: service('paris-hq').id, address: '10.1.21.7', isFailure: true }];
  const host = { id, networks, interfaces, senders: failing, failing, masqueraded: ['10.1.20.0/22'] };
  t.strictSame(siteFactsAt(views, host).undeclared, [], 'a masqueraded network needs no declaration');
});

t.test('a rewind keeps the branches apart', async (t) => {
  const { views, change, execute } = createOffices(t);
  const [dropped] = ['hub', 'all'].map((branches_reach) =>
    change({ kind: 'connect_sites', settings: { branches_reach } }),
  );
  execute((now, at) => ({ events: decideRepeats(now, restrictionsIn(dropped), at), result: null }));
  t.equal(views.sites().layout.branches_reach, 'hub');
});

t.test("a gateway names another site that uses its modem's network", async (t) => {
  const { hq, views, branch } = createOffices(t);
  const id = branch('paris', PARIS);
  branch('rome', '192.168.1.0/24');
  const networks = [
    { interface: 'lan0', cidr: PARIS, leads_to: [] },
    { interface: 'wan0', cidr: '192.168.1.0/24', leads_to: [hq] },
  ];
  t.strictSame(
    siteFactsAt(views, { id, networks, failing: [] }).clashes.map(({ site, device }) => [site, device]),
    [['rome', 'wan0']],
  );
});

t.test('a one-way branch that becomes a site loses the service that hid its clients', async (t) => {
  const { hq, admit, change, destinations } = createOffices(t);
  const twin = admit('twin');
  change(create('twin-hq', twin, hq, [{ dest_site: 'hq', priority: 100 }]), { as: twin });
  change(create('web', twin, hq, [{ dest_site: 'hq', ports: '443' }]));
  change({ kind: 'create_site', settings: { gateway_ids: [twin], networks: [PARIS] } });
  t.strictSame(destinations(), { web: HQ, 'twin-hq': HQ, 'first-twin': PARIS });
});

function blockedIn(views, peer) {
  const { left } = configuredProtection(views, peer, []);
  return left.length > 0 ? { networks: left } : undefined;
}

t.test('a private network that leaves a site is blocked until it is released or returns', async (t) => {
  const { hq, views, log, branch, update, change, execute } = createOffices(t);
  const [paris, rome] = [branch('paris', PARIS, VOICE), branch('rome', ROME)];
  const release = (cidr) =>
    execute((now, at) => ({ events: releaseEvents(now, [cidr], at, () => false), result: null }));
  const blocked = () => [hq, paris, rome].map((peer) => blockedIn(views, peer)?.networks.join(' '));
  change(grant(paris, PARIS));
  t.strictSame(blocked(), [VOICE, undefined, VOICE], 'not at its own site');
  update('rome', { add_networks: [VOICE] });
  t.strictSame(blocked(), [undefined, undefined, undefined]);
  change({ kind: 'delete_site', id: 'rome' });
  t.strictSame(blocked(), [`${VOICE} ${ROME}`, `${VOICE} ${ROME}`, undefined]);
  release(VOICE);
  t.throws(() => release(VOICE), /not among the blocked networks/);

  update('paris', { networks: ['10.1.0.0/16'] });
  t.strictSame(blockedIn(views, hq), { networks: [ROME] }, 'a wider network keeps its parts');
  update('paris', { networks: [PARIS] });
  t.strictSame(blockedIn(views, hq), { networks: ['10.1.0.0/16', ROME] });
  const fold = new Fold();
  for (const event of log.read({}).toReversed()) fold.apply(event);
  t.strictSame(
    Fold.decode(fold.encode()).sites().blocked,
    views.sites().blocked,
    'in any order, and in a snapshot',
  );
});

t.test('public and disconnected networks are blocked too', async (t) => {
  const { hq, views, branch, update, change } = createOffices(t);
  const paris = branch('paris', PARIS);
  update('paris', { add_networks: ['203.0.113.0/24'] });
  change(grant(paris, PARIS));
  t.strictSame(blockedIn(views, hq).networks, ['203.0.113.0/24']);
  change({ kind: 'connect_sites', settings: { hub: null } });
  t.strictSame(blockedIn(views, hq).networks, [PARIS, '203.0.113.0/24']);
  change({ kind: 'connect_sites', settings: { hub: 'hq' } });
  t.strictSame(blockedIn(views, hq).networks, ['203.0.113.0/24']);
});

t.test("a branch within the hub's summary is blocked when it goes", async (t) => {
  const { hq, views, branch, update, change } = createOffices(t);
  branch('paris', PARIS);
  update('hq', { networks: ['10.0.0.0/8'] }, { covers: ['paris'] });
  change({ kind: 'delete_site', id: 'paris' });
  t.strictSame(blockedIn(views, hq), { networks: [PARIS] });
});

t.test("a stolen gateway's networks stay blocked until the site has a new one", async (t) => {
  const { hq, views, branch, admit, invite, join, execute } = createOffices(t);
  const paris = branch('paris', PARIS);
  execute((now, at) => decideRemovePeer(now, paris, 0, at));
  t.strictSame(blockedIn(views, hq).networks, [PARIS]);
  join(admit('new', invite({ site: 'paris' })));
  t.equal(blockedIn(views, hq), undefined);
});

t.test('a network moves between sites in one transaction', async (t) => {
  const { views, branch, update, destinations } = createOffices(t);
  branch('paris', PARIS, VOICE);
  branch('rome', ROME);
  t.throws(() => update('rome', { add_networks: [VOICE] }), /--take-networks 10.1.20.0\/24/);
  t.equal(update('rome', { take_networks: [VOICE] }).length, 2);
  t.match(destinations(), { 'first-paris': /^10.1.0.0\/24$/, 'first-rome': `${VOICE} ${ROME}` });
  t.strictSame(views.sites().blocked, []);
  t.throws(() => update('rome', { take_networks: [PARIS] }), /only network of site paris/);
  t.throws(() => update('rome', { take_networks: ['10.9.0.0/24'] }), /no site has exactly that network/);
});

t.test('neither a local network nor a stray packet on the uplink is advised', async (t) => {
  const { hq, views, admit, invite, join, update, service } = createOffices(t);
  const paris = admit('paris', invite());
  join(paris, PARIS);
  const networks = [
    { interface: 'guests', cidr: VOICE, leads_to: [] },
    { interface: 'wan0', cidr: '203.0.113.0/24', leads_to: [hq] },
  ];
  const failing = ['10.1.20.7', '203.0.113.9'].map((address) => ({
    service: service('paris-hq').id,
    address,
  }));
  const advised = () =>
    [
      { id: hq, networks: [] },
      { id: paris, networks, interfaces },
    ].map((host) => siteFactsAt(views, { ...host, failing }).undeclared.map(({ cidr }) => cidr));
  t.strictSame(advised(), [[VOICE], [VOICE]]);
  update('paris', { add_local_networks: [VOICE] });
  t.strictSame(advised(), [[], []]);
  t.throws(() => update('paris', { add_local_networks: ['10.1.0.0/25'] }), /cannot be local/);
  update('paris', { add_networks: [VOICE] });
  t.equal(views.sites().all[1].local_networks, undefined, 'a connected network is no longer local');
});

t.test('the history says when a former network was blocked, and when it was bypassed', async (t) => {
  const { hq, log, clock, branch, update, execute, given, service } = createOffices(t);
  branch('paris', PARIS, VOICE);
  given({ type: 'peer.updated', entity: hq, data: { version: '1.10.0' } });
  for (const act of [
    () => update('paris', { remove_networks: [VOICE] }),
    () => given({ type: 'peer.updated', entity: hq, data: { version: '1.11.0' } }),
    () => execute((now, at) => ({ events: releaseEvents(now, [VOICE], at), result: null })),
    () => update('paris', { add_networks: [VOICE] }),
  ]) {
    clock.advance(60_000);
    act();
  }
  const entering = new Set([service('first-paris').id]);
  const types = ['peer.registered', 'peer.admitted', 'service.created'];
  t.strictSame(
    atOnce(exposuresOf(log, { entering, wanted: entering }, types)).map(
      ({ traffic, from, until }) =>
        `${traffic} ${Math.round((Date.parse(until) - Date.parse(from)) / 1_000)}`,
    ),
    ['direct 60', 'refused 60', 'direct 60'],
  );
});

t.test('another seen prefix corrects no typo, because no client has sent to it', async (t) => {
  const { log, clock, branch, update, service } = createOffices(t);
  branch('paris', `${PARIS}=10.201.1.0/24`);
  clock.advance(60_000);
  update('paris', { networks: [`${PARIS}=10.201.2.0/24`] });
  const entering = new Set([service('first-paris').id]);
  const types = ['peer.registered', 'peer.admitted', 'service.created'];
  t.match(atOnce(exposuresOf(log, { entering, wanted: entering, omits: 'typos' }, types)), {
    length: 1,
    0: { detail: '10.201.1.0/24', until: null },
  });
});

t.test('a mistyped network is no leak for an audit, whether it is blocked or released', async (t) => {
  const { hq, log, clock, branch, update, execute, given, service } = createOffices(t);
  branch('paris', PARIS);
  for (const act of [
    () => given({ type: 'peer.updated', entity: hq, data: { version: '1.11.0' } }),
    () => update('paris', { add_networks: ['10.1.99.0/24'] }),
    () => update('paris', { networks: [PARIS, VOICE] }),
    () => execute((now, at) => ({ events: releaseEvents(now, ['10.1.99.0/24'], at), result: null })),
  ]) {
    clock.advance(60_000);
    act();
  }
  const entering = new Set([service('first-paris').id]);
  const types = ['peer.registered', 'peer.admitted', 'service.created'];
  t.match(atOnce(exposuresOf(log, { entering, wanted: entering, omits: 'typos' }, types)), {
    length: 1,
    0: { traffic: 'direct', detail: VOICE, until: String },
  });
});
