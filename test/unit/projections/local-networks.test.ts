/** The part of an entry's own networks that a route leaves alone, in the desired rules and in `which`. */
import t from 'tap';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { hostCidr, type LocalNetwork } from '../../../projections/desired/local-networks.ts';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { createProjections } from '../../../projections/runner.ts';
import { observed } from '../../../src/desired-state/observed.ts';
import { withMainNetworks } from '../../../src/host/main-networks.ts';
import { networkOf } from '../../../src/kernel/rt/cidr.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { addressHex } from '../../../src/vocabulary/net/cidr.ts';
import { desiredIn } from '../reconcilers/kernel-reconcilers.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';
import { History, id, peer } from './history.ts';
import { MemoryLog } from './memory-log.ts';

const [HERE, THERE] = [peer(1), peer(2)];
const CLIENT = '10.1.0.9';

/** An interface whose name begins with `wan` is an uplink. */
const on = (name: string, address: string, ...next_hops: string[]): LocalNetwork => ({
  interface: name,
  address: address.split('/')[0],
  cidr: networkOf(address),
  leads_to: name === 'wan0' ? [THERE] : [],
  ...(name.startsWith('wan') && { is_uplink: true }),
  ...(next_hops.length > 0 && { next_hops }),
});
const [LAN, WAN] = [on('lan0', '10.1.0.1/24'), on('wan0', '203.0.113.2/24', '203.0.113.1')];

function entryWith(
  dest_cidr: string,
  own: readonly LocalNetwork[],
  { on_failure = 'reject', declared = [], remote = [], protocol = null } = {},
) {
  const [log, history] = [new MemoryLog(), new History()];
  for (const n of [1, 2]) history.member(n);
  history.add(HERE, 'peer.client_networks_set', HERE, { client_networks: declared });
  history.add(HERE, 'peer.client_networks_set', THERE, { client_networks: remote });
  const service_id = history.service(HERE, 1, HERE, THERE, { on_failure });
  const routes = [id('rte', 1)];
  const route = { service_id, number: 1, priority: 100, source_cidr: null, dest_cidr };
  if (protocol === null) history.add(HERE, 'route.added', routes[0], route);
  else
    history.add(HERE, 'route.narrow_added', routes[0], { ...route, protocol, ports: null, except_cidrs: [] });
  history.add(HERE, 'route.include_local_set', 'routes', { service_id, routes, include_local: false });
  const projections = createProjections({ localPeer: HERE }, { log, clock: new VirtualClock() });
  projections.start();
  log.append(history.events);
  const networks = observed(withMainNetworks(own));
  const desired = desiredIn(projections, networks);
  return {
    networks,
    write: (...event) => log.append([history.add(HERE, ...event)]),
    /** Of these destinations, the ones that stay local. */
    local: (source: string, ...destinations: string[]) =>
      destinations.filter((destination) => {
        const [from, to] = [source, destination].map(hostCidr);
        const { classes } = desired.part('firewall');
        const rule = findRoute(classes, addressHex(from), addressHex(to), { protocol: 17 });
        const traffic = { source: from, destination: to, protocol: 'udp' };
        const { winner } = atOnce(lookUpRoute(projections.views, HERE, traffic, networks.current()));
        if (winner?.route.key !== rule?.key) throw new Error(`which and the rules differ on ${destination}`);
        return rule === undefined;
      }),
  };
}

for (const protocol of [null, 'udp'])
  t.test(`an address on an uplink takes nothing from reject, protocol ${protocol}`, async (t) => {
    const REMOTE = ['10.2.0.1', '10.2.0.2'];
    for (const route of ['10.2.0.0/24', '10.0.0.0/8', '0.0.0.0/0']) {
      const typo = entryWith(route, [LAN, WAN, on('wan0', '10.2.0.77/25')], { protocol });
      t.strictSame(typo.local(CLIENT, ...REMOTE), [], `a second address under ${route}`);
      t.strictSame(typo.local('10.2.0.77', ...REMOTE), [], "nor the host's own traffic");
    }
    for (const address of ['10.2.0.77/25', '10.2.0.77/24']) {
      const leased = entryWith('10.2.0.0/24', [LAN, WAN, on('wan1', address, '10.2.0.1')], { protocol });
      t.strictSame(leased.local(CLIENT, ...REMOTE), [], `a lease of ${address} on the second uplink`);
      t.strictSame(leased.local('10.2.0.77', ...REMOTE), ['10.2.0.1'], 'the host reaches its next hop');
      leased.networks.set([]);
      t.strictSame(leased.local('10.2.0.77', ...REMOTE), [], 'until the lease ends');
    }
  });

t.test('under a summary, the modem stays in reach unless another site has its network', async (t) => {
  const MODEM = ['10.9.0.1', '10.9.0.2'];
  const { local, write } = entryWith('0.0.0.0/0', [LAN, on('wan0', '10.9.0.77/24', '10.9.0.1')]);
  t.strictSame(local(CLIENT, ...MODEM, '10.1.0.2'), ['10.9.0.1', '10.1.0.2']);
  t.strictSame(local('10.9.0.77', ...MODEM), MODEM, 'the host keeps its neighbors');
  write('peer.client_networks_set', THERE, { client_networks: ['10.9.0.0/24'] });
  t.strictSame([local(CLIENT, ...MODEM), local('10.9.0.77', ...MODEM)], [[], ['10.9.0.1']]);
  const wide = entryWith('0.0.0.0/0', [LAN, on('wan0', '64.0.0.2/2', '64.0.0.1')]);
  t.strictSame(wide.local('64.0.0.2', '64.0.0.1', '100.1.1.1'), ['64.0.0.1'], 'a lease of half the internet');
});

t.test("the site's own LAN stays local on an uplink", async (t) => {
  const beside = [
    on('wan0', '10.1.0.5/24', '10.1.0.1'),
    on('wan0', '10.1.7.5/24'),
    on('docker0', '172.17.0.1/16'),
  ];
  for (const route of ['10.0.0.0/8', '10.1.0.0/16'])
    t.strictSame(
      entryWith(route, beside).local('10.1.0.5', CLIENT, '10.1.7.9'),
      [CLIENT],
      `beside the router, ${route}`,
    );
  const declared = entryWith('10.0.0.0/8', [LAN, ...beside.slice(1)], { declared: ['10.1.7.0/24'] });
  t.strictSame(declared.local(CLIENT, '10.1.7.9'), ['10.1.7.9'], 'declared');
});

for (const protocol of [null, 'udp'])
  t.test(`a summary leaves the client networks behind a router, protocol ${protocol}`, async (t) => {
    const ASKED = [CLIENT, '10.1.20.9', '10.1.30.9', '10.2.0.2'];
    const declared = ['10.1.0.0/24', '10.1.20.0/24'];
    const { local, write } = entryWith('10.0.0.0/8', [LAN, WAN], { declared, protocol });
    const set = (field: string, value: boolean) =>
      write(`route.${field}_set`, 'routes', {
        service_id: id('svc', 1),
        routes: [id('rte', 1)],
        [field]: value,
      });
    t.strictSame(local(CLIENT, ...ASKED), [CLIENT], 'a stored route keeps its meaning');
    set('include_site', false);
    t.strictSame(local(CLIENT, ...ASKED), [CLIENT, '10.1.20.9']);
    write('peer.client_networks_set', HERE, { client_networks: ['10.1.0.0/16'] });
    t.strictSame(local(CLIENT, ...ASKED), ASKED.slice(0, 3), 'it follows the networks');
    write('peer.client_networks_set', THERE, { client_networks: ['10.1.30.0/24'] });
    t.notOk(local(CLIENT, ...ASKED).includes('10.1.30.9'), 'another site within them stays carried');
    set('include_local', true);
    t.strictSame(local(CLIENT, ...ASKED), []);
  });

t.test('the rules follow on_failure', async (t) => {
  const { local, write } = entryWith('10.2.0.0/24', [LAN, on('wan0', '10.2.0.77/25')], {
    on_failure: 'direct',
  });
  t.strictSame(local(CLIENT, '10.2.0.2', '10.2.0.200'), ['10.2.0.2']);
  write('service.updated', id('svc', 1), { on_failure: 'reject' });
  t.strictSame(local(CLIENT, '10.2.0.2', '10.2.0.200'), []);
});
