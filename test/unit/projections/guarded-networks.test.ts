/** The networks that an exit's guard takes from the configuration. */
import t from 'tap';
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
