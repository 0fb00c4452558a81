import t from 'tap';
import { ADJUST } from '../../../src/desired-state/adjust.ts';
import {
  innerNetworks,
  unknownNetworks,
  unroutedNetworks,
} from '../../../src/desired-state/inner-networks.ts';
import { routingOf } from '../host/routing.ts';

const hop = (text) => {
  const [cidr, name, kind = 'connected'] = text.split(' ');
  return { cidr, interface: name, kind };
};
const WAN = ['0.0.0.0/0 wan0 static', '192.168.0.0/24 wan0'];
const LAN = '10.2.0.0/16 lan0';

/** The networks after each routing table in turn. */
function after(tables, declared = {}) {
  const facts = { uplinks: [], peers: [], networks: [], ...declared };
  const known = tables.reduce((last, table) => innerNetworks(last, routingOf(table.map(hop)), facts), []);
  return known
    .filter(({ outside }) => !outside)
    .map(({ cidr, outer, routed, isLost }) =>
      [
        cidr,
        'not',
        ...outer,
        ...(routed.length > 0 ? ['but', ...routed] : []),
        ...(isLost ? ['lost'] : []),
      ].join(' '),
    );
}

t.test('only a private network beside the default route is an inner one', async (t) => {
  t.same(after([[...WAN, LAN, '172.17.0.0/16 docker0', '198.51.100.0/24 dmz0']]), ['10.2.0.0/16 not wan0']);
  t.same(after([WAN]), [], 'a host with one interface');
  t.same(after([[...WAN, LAN, '10.9.0.0/24 lte0']], { uplinks: ['lte0', 'wan0'] }), [
    '10.2.0.0/16 not lte0 wan0',
  ]);
  t.same(after([[...WAN, 'fd02::/64 lan0', '::/0 sit0 static']]), ['fd02::/64 not sit0']);
  t.same(after([[...WAN, LAN, '10.2.5.0/24 wan0 static']]), ['10.2.0.0/16 not wan0 but 10.2.5.0/24']);
});

t.test('a lost network is remembered until it has another place', async (t) => {
  const first = [...WAN, LAN];
  t.same(after([first, WAN]), ['10.2.0.0/16 not wan0 lost']);
  t.same(
    after([first, [...WAN, '10.0.0.0/8 wan0 static']]),
    ['10.2.0.0/16 not wan0 lost'],
    'a summary route',
  );
  t.same(after([first, []]), ['10.2.0.0/16 not wan0 lost'], 'without any route');
  const backup = [...WAN, '10.2.0.0/16 wan0 other'];
  t.same(after([first, backup]), ['10.2.0.0/16 not wan0 but 10.2.0.0/16']);
  t.same(after([first, backup, WAN]), ['10.2.0.0/16 not wan0 lost'], "a daemon's route may go again");
  t.same(after([first, [...WAN, '10.2.0.0/16 wan0 static'], WAN]), []);
  t.same(after([first, [...WAN, '10.3.0.0/16 lan0']]), ['10.3.0.0/16 not wan0'], 'renumbered');
});

t.test('a network behind an inner router goes with its port', async (t) => {
  const first = [...WAN, LAN, '10.20.0.0/16 lan0 static'];
  t.same(after([first, WAN]), ['10.2.0.0/16 not wan0 lost', '10.20.0.0/16 not wan0 lost']);
  t.same(after([first, [...WAN, LAN]]), ['10.2.0.0/16 not wan0'], 'its route was deleted');
});

t.test('a public uplink beside a LAN leads to no private network without a route', async (t) => {
  const wan = ['0.0.0.0/0 wan0 static', '203.0.113.0/24 wan0'];
  t.same(after([[...wan, LAN, '172.16.5.0/24 wan0 other']]), [
    '10.2.0.0/16 not wan0',
    '10.0.0.0/8 not wan0',
    '172.16.0.0/12 not wan0 but 172.16.5.0/24',
    '192.168.0.0/16 not wan0',
  ]);
  t.same(after([wan]), [], 'a host with one interface');
});

t.test('the form of the default route does not matter', async (t) => {
  const forms = {
    'its own table': ['0.0.0.0/0 wan0 policy'],
    halves: ['0.0.0.0/1 wan0 static', '128.0.0.0/1 wan0 static'],
    pieces: ['0.0.0.0/5 wan0 policy', '8.0.0.0/7 wan0 policy'],
    'a summary that leads to the peer': ['10.0.0.0/8 wan0 other'],
  };
  const peers = ['10.1.0.1/32'];
  for (const [name, routes] of Object.entries(forms))
    t.same(after([[...routes, LAN], routes], { peers }), ['10.2.0.0/16 not wan0 lost'], name);
  t.same(after([['10.0.0.0/8 lan1 other', LAN]]), [], 'a summary that leads into the site');

  const both = [...WAN, LAN, '0.0.0.0/0 lan0 other'];
  t.same(after([both]), ['10.2.0.0/16 not wan0', '192.168.0.0/24 not lan0'], 'a second one on the LAN');
  t.match(after([both, [LAN, '0.0.0.0/0 lan0 other'], [], WAN]), ['10.2.0.0/16 not wan0 lost'], 'both fail');
});

t.test('a declared network counts wherever it is, and until it has another place', async (t) => {
  for (const route of [
    '172.18.0.0/16 br-0123456789ab',
    '198.51.100.0/24 dmz0',
    '10.20.0.0/16 lan0 other',
    '10.20.0.0/16 lan0 static',
  ]) {
    const [cidr] = route.split(' ');
    const tables = [
      [...WAN, LAN, route],
      [...WAN, LAN],
    ];
    const of = (lines) => lines.filter((one) => one.startsWith(cidr));
    t.same(of(after(tables, { networks: [cidr] })), [`${cidr} not wan0 lost`], route);
    t.same(of(after(tables)), [], 'undeclared');
    t.same(of(after([...tables, [...WAN, `${cidr} wan0 static`], WAN], { networks: [cidr] })), [], 'moved');
  }
  const everything = { networks: ['0.0.0.0/0'] };
  t.same(after([[...WAN, '198.51.100.0/24 dmz0', '172.17.0.0/16 docker0']], everything), [
    '198.51.100.0/24 not wan0',
  ]);
});

t.test('a destination with only a default route is unknown', async (t) => {
  const unknown = (table, ...networks) =>
    unknownNetworks(
      networks,
      innerNetworks([], routingOf(table.map(hop)), { uplinks: [], peers: [], networks }),
      table.map(hop),
    );
  t.same(unknown([...WAN, LAN], '10.2.1.0/24', '10.3.0.0/24', '0.0.0.0/0'), ['10.3.0.0/24']);
  t.same(unknown(WAN, '192.168.0.0/24', '0.0.0.0/0', '::/0'), ['0.0.0.0/0'], 'a host with one interface');
  t.same(unknown([...WAN, '10.3.0.0/24 wan0 static'], '10.3.0.0/24'), [], 'the remedy');
});

t.test("a site's network without a route stays off the uplinks, unless the site shares one", async (t) => {
  const [NEW, site] = ['10.3.0.0/24', ['10.2.0.0/16', '10.3.0.0/24', '10.4.0.0/24']];
  function gateway(table, facts = {}) {
    const hops = table.map(hop);
    const inner = innerNetworks([], routingOf(hops), { uplinks: [], peers: [], networks: site, ...facts });
    const firewall = {
      services: [],
      guarded_exit: true,
      guarded_networks: { clients: [], servers: [], site },
    };
    const parts = { firewall, tproxy: { entries: [] }, iptun: { peers: [] } };
    const { uplinks, inner_networks = [] } = ADJUST.firewall((name) => parts[name], {
      detours: new Map(),
      inner,
    });
    const blocked = inner_networks.some(({ cidr, routed }) => cidr === NEW && routed.length === 0);
    return [uplinks?.join(), blocked, unroutedNetworks([NEW], inner, hops).length > 0];
  }
  const [BLOCKED, CANNOT_TELL] = [
    ['wan0', true, true],
    [undefined, false, false],
  ];
  t.same(gateway([...WAN, LAN]), BLOCKED, 'behind a modem');
  t.same(gateway([WAN[0], '203.0.113.0/24 wan0', LAN]), BLOCKED, 'with a public address');
  t.same(
    gateway([...WAN, LAN], { networks: site.slice(0, 1) }).slice(0, 2),
    ['wan0', true],
    'before the next look',
  );
  t.same(gateway([...WAN, LAN, '10.0.0.0/8 mpls0 static'], { peers: ['10.9.0.1/32'] }), [
    'mpls0,wan0',
    true,
    true,
  ]);
  t.same(gateway([WAN[0], '10.2.0.0/16 wan0']), CANNOT_TELL, 'beside the router');
  t.same(
    gateway([WAN[0], '10.2.0.0/16 wan0', '10.4.0.0/24 voice0']),
    CANNOT_TELL,
    'the same, with a second port',
  );
  t.same(
    gateway([...WAN, '172.16.0.0/24 admin0']),
    ['wan0', false, false],
    'in a subnet of its own, or a hub without a LAN',
  );
  t.same(gateway(WAN, { networks: [], isGateway: true })[0], 'wan0', 'a hub without any network');
  t.same(gateway([...WAN, LAN, `${NEW} wan0 static`]), CANNOT_TELL, 'the operator routes it there');
});
