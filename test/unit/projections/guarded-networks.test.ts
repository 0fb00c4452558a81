/** The networks that an exit's guard takes from the configuration. */
import t from 'tap';
import { deriveServices } from '../../../projections/desired/derive.ts';
import { serversOf } from '../../../projections/desired/guarded-routes.ts';
import { relevantServices } from '../../../projections/desired/relevant.ts';
import { ADJUST } from '../../../src/desired-state/adjust.ts';
import { createOffices } from '../commands/offices.ts';

function exitOf(t, client_networks: string[], routes: object[], settings = {}) {
  const host = createOffices(t, false);
  const paris = host.admit('paris');
  host.given({ type: 'peer.client_networks_set', entity: paris, data: { client_networks } });
  const ends = { source_peer_id: paris, target_peer_id: host.hq };
  host.change({
    kind: 'create_service',
    settings: { name: 'office', on_failure: 'reject', keep_source: true, ...ends, ...settings },
    routes: routes.map((one) => ({ priority: 1, ...one })),
  });
  return { ...host, paris, guarded: () => host.projections.desired('firewall').guarded_networks };
}
const [PARIS, HERE] = ['10.1.0.0/16', '10.0.0.0/24'];

t.test('they follow the routes, and outlast the entry', async (t) => {
  const { guarded, change, given, service, paris, projections } = exitOf(t, [PARIS], [{ dest_cidr: HERE }]);
  t.same(guarded(), { clients: [PARIS], servers: [{ cidr: HERE }] });
  const voice = { protocol: 'udp', ports: '5060', except_cidrs: [] };
  change({
    kind: 'add_routes',
    service: service('office').id,
    routes: [{ priority: 1, dest_cidr: '10.9.0.0/24', ...voice }],
  });
  const both = { clients: [PARIS], servers: [{ cidr: HERE }, { cidr: '10.9.0.0/24', ...voice }] };
  t.same(guarded(), both);
  given({ type: 'peer.removed', entity: paris, data: { peer_id: paris, last_seq: 0 } });
  t.same(projections.desired('tproxy').exits, []);
  t.match(projections.desired('firewall'), { guarded_exit: true, guarded_networks: both });
});

t.test('a client network counts only as far as the servers see it', async (t) => {
  const clients = (...given: [string[], object[], object?]) => exitOf(t, ...given).guarded()?.clients;
  t.same(clients([PARIS], [{ source_cidr: '10.1.5.0/24', dest_cidr: HERE }]), ['10.1.5.0/24']);
  t.same(clients([PARIS], [{ dest_cidr: HERE }], { keep_source: false }), []);
  t.same(clients([PARIS], [{ dest_cidr: HERE }], { on_failure: 'direct' }), undefined);
  t.same(
    clients(['10.0.0.0/8', 'fd01::/64'], [{ dest_cidr: HERE }]),
    ['fd01::/64'],
    'a summary of this site',
  );
});

t.test('a client network that contains a LAN of the exit is left to the list', async (t) => {
  const { projections } = exitOf(t, [PARIS], [{ dest_cidr: HERE }]);
  const beside = (cidr: string, behind?: string, name = 'lan0') =>
    ADJUST.firewall((name) => projections.desired(name), {
      detours: new Map(),
      inner: [
        { cidr, behind, interface: name, outer: ['wan0'], routed: [] },
        { cidr: HERE, interface: 'lan0', outer: ['wan0', 'wan1'], routed: [] },
      ],
    }).guarded_networks.clients;
  t.same([beside('10.1.7.0/24'), beside('10.1.7.0/24', 'router'), beside(PARIS)], [[], [], []]);
  t.same([beside(HERE), beside(PARIS, 'router')], [[PARIS], [PARIS]], 'a route over a private WAN is none');
  t.same(beside(PARIS, undefined, 'wan1'), [PARIS], 'nor is an address on an uplink');
});

t.test("a hub has all sites' networks", async (t) => {
  const host = createOffices(t);
  host.branch('paris', PARIS);
  host.branch('rome', '10.2.0.0/24');
  t.same(host.projections.desired('firewall').guarded_networks.clients, [PARIS, '10.2.0.0/24']);
});

t.test('a route to all sites has the destinations that its entry sends to', async (t) => {
  const host = createOffices(t);
  const [ROME, OSLO] = ['10.2.0.0/24', '10.3.0.0/24'];
  const at = (peer) => deriveServices(host.views, peer).firewall.guarded_networks;
  const onward = (peer) =>
    serversOf(host.views, relevantServices(host.views, peer).entries).map(({ cidr }) => cidr);
  const paris = host.branch('paris', PARIS);
  t.same(at(host.hq).servers, [{ cidr: HERE }]);
  host.branch('rome', ROME);
  host.branch('oslo', OSLO);
  t.same(onward(paris), [HERE, ROME, OSLO]);
  t.same(
    at(host.hq).servers,
    [HERE, PARIS, ROME, OSLO].map((cidr) => ({ cidr })),
  );
  t.same(
    [at(host.hq).remote, at(paris).remote],
    [
      [PARIS, ROME, OSLO],
      [HERE, ROME, OSLO],
    ],
  );
});

t.test("a hub's summary is remote, apart from the branch's own networks", async (t) => {
  const host = createOffices(t);
  const paris = host.branch('paris', PARIS);
  host.update('hq', { networks: ['10.0.0.0/14'] }, { covers: ['paris'] });
  const at = (peer) => deriveServices(host.views, peer).firewall.guarded_networks.remote;
  t.same([at(paris), at(host.hq)], [['10.0.0.0/16', '10.2.0.0/15'], [PARIS]]);
});

t.test('the clients of a one-way service may reply to direct connections', async (t) => {
  const { guarded, change, hq, paris } = exitOf(t, [PARIS], [{ dest_cidr: HERE }]);
  const back = (name, on_failure, route) =>
    change({
      kind: 'create_service',
      settings: { name, on_failure, source_peer_id: hq, target_peer_id: paris },
      routes: [{ priority: 1, ...route }],
    });
  back('wide', 'direct', { dest_cidr: '10.0.0.0/8' });
  back('voice', 'reject', { dest_cidr: PARIS, protocol: 'udp' });
  t.equal(guarded().remote, undefined);
  back('part', 'reject', { dest_cidr: '10.1.5.0/24' });
  t.same([guarded().remote, guarded().bypasses], [['10.1.5.0/24'], undefined], 'a longer prefix wins');
});

t.test('a route with `direct` may bypass only the servers that it has', async (t) => {
  const routes = ['10.0.0.0/24', '10.0.1.0/24', '10.2.0.0/16', '10.3.0.0/16'].map((dest_cidr) => ({
    dest_cidr,
  }));
  const { guarded, change, admit, hq } = exitOf(t, [PARIS], routes);
  change({
    kind: 'create_service',
    settings: { name: 'web', on_failure: 'direct', source_peer_id: admit('rome'), target_peer_id: hq },
    routes: ['10.0.0.0/16', '10.2.5.0/24', '10.9.0.0/16'].map((dest_cidr) => ({ priority: 1, dest_cidr })),
  });
  t.same(guarded().bypasses, [{ cidr: '10.0.0.0/24' }, { cidr: '10.0.1.0/24' }, { cidr: '10.2.5.0/24' }]);
});
