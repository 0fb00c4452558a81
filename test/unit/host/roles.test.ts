import t from 'tap';
import { type Evidence, rolesOf } from '../../../projections/desired/interface-roles.ts';
import { clientNetworks } from '../../../projections/desired/segments.ts';

const FACTS = {
  default: { defaultRoutes: { ipv4: 'main' } },
  policy: { defaultRoutes: { ipv4: 'policy' } },
  ra: { defaultRoutes: { ipv6: 'main' } },
  dhcp: { isLeased: true },
  tunnel: { isTunnel: true },
  'host-only': { isHostOnly: true },
};

/** `NAME ADDRESS... FACT...` */
function interfaceOf(text: string) {
  const [name, ...words] = text.split(' ');
  const addresses = words.filter((word) => word.includes('/'));
  return Object.assign({ name, addresses }, ...words.map((word) => FACTS[word]));
}

const MODEM = 'eth0 192.168.0.2/24 default';
const PUBLIC = 'eth0 203.0.113.2/24 default';
const LAN = 'eth1 10.1.0.1/24';
const OFFICE = 'eth0 10.1.0.7/24 default';
const VOICE = 'eth0.20 10.1.20.7/24';

const SHAPES: readonly [string, readonly string[], string, Evidence?][] = [
  ['a router', [PUBLIC, LAN], 'uplink lan'],
  ['a router behind a modem', [MODEM, LAN], 'uplink lan'],
  ['a router with the last address of its LAN', [MODEM, 'eth1 10.1.0.254/24'], 'uplink lan'],
  ['a router with a LAN of IPv6 only', [MODEM, 'eth1.20 fd01::1/64 fe80::1/64'], 'uplink lan'],
  ['a LAN with an IPv6 router of its own', [MODEM, `${LAN} fd01::7/64 ra`], 'uplink lan'],
  ['a spare modem', [PUBLIC, LAN, 'eth2 192.168.8.100/24 default'], 'uplink lan uplink'],
  ['a spare modem without a route', [MODEM, LAN, 'eth2 192.168.8.100/24 dhcp'], 'uplink lan leased'],
  ['a second line in a policy table', [MODEM, LAN, 'eth2 192.168.8.2/24 policy'], 'uplink lan uplink'],
  ['a public second line without a route', [MODEM, LAN, 'eth2 203.0.113.2/24'], 'uplink lan public'],
  ['a public LAN', [PUBLIC, 'eth1 198.51.100.1/24'], 'uplink lan'],
  ['a LAN with a default route in a policy table', [MODEM, `${LAN} policy`], 'uplink lan'],
  ['the same, where the host is not its router', [MODEM, 'eth1 10.1.0.7/24 policy'], 'unclear unclear'],
  ['the only default route is in a policy table', ['eth0 192.168.0.2/24 policy', LAN], 'uplink lan'],
  ['a private WAN', [PUBLIC, LAN, 'eth2 10.9.0.2/24'], 'uplink lan uplink', { toPeers: ['eth2'] }],
  ['a peer on the LAN', [MODEM, LAN], 'uplink shared', { toPeers: ['eth1'], site: ['10.1.0.0/24'] }],
  ['beside the router', [OFFICE], 'shared'],
  ['beside the router, with a modem', [OFFICE, 'wwan0 10.64.0.2/24 default'], 'shared uplink'],
  ['beside the router, with a voice VLAN', [OFFICE, VOICE], 'unclear lan'],
  ['the same, once the site is known', [OFFICE, VOICE], 'shared lan', { site: ['10.1.0.0/24'] }],
  [
    'a known site, and a lease',
    [OFFICE, 'eth1 192.168.8.9/24 dhcp'],
    'shared leased',
    { site: ['10.1.0.0/24'] },
  ],
  ['one of two routers behind a modem', [MODEM, 'eth1 10.1.0.11/24'], 'unclear lan'],
  ['the same, with a shared address', [MODEM, 'eth1 10.1.0.11/24'], 'uplink lan', { site: ['10.1.0.1/32'] }],
  ['the same, with a declared uplink', [MODEM, 'eth1 10.1.0.11/24'], 'uplink lan', { declared: ['eth0'] }],
  ['the same, with telling names', ['wan0 192.168.0.2/24 default', 'eth1 10.1.0.11/24'], 'uplink lan'],
  ['Proxmox in an office', ['vmbr0 10.1.0.7/24 default', 'vmbr1 10.10.10.1/24 host-only'], 'unclear lan'],
  ['a rented Proxmox host', ['vmbr0 203.0.113.2/24 default', 'vmbr1 10.10.10.1/24 host-only'], 'uplink lan'],
  ['a cloud VM', ['eth0 10.0.1.5/24 default dhcp'], 'shared'],
  ['a cloud VM with a private port', [PUBLIC, 'eth1 10.0.2.5/24 dhcp'], 'uplink lan'],
  [
    'a cloud VM with two default routes',
    [`${OFFICE} dhcp`, 'eth1 10.0.2.5/24 default dhcp'],
    'unclear unclear',
  ],
  ["a rented server has only its provider's networks", [`${PUBLIC} 10.19.0.5/16`], 'uplink'],
  ['a modem alone is no LAN', ['wwan0 10.64.0.2/24 default'], 'uplink'],
  ['containers', [OFFICE, 'docker0 172.17.0.1/16', 'incusbr0 10.7.0.1/24'], 'shared guests guests'],
  ['other VPNs', [OFFICE, 'wg0 10.8.0.1/24', 'office 10.9.0.1/24 tunnel'], 'shared vpn vpn'],
  ['a link between routers', [OFFICE, 'eth1 10.9.0.1/30 fd09::1/127 10.7.0.1/32'], 'shared transit'],
];

for (const [name, interfaces, expected, evidence] of SHAPES)
  t.test(name, async (t) => {
    const roles = rolesOf(interfaces.map(interfaceOf), evidence);
    t.equal(roles.map(({ role }) => role).join(' '), expected);
  });

t.test('the routes and the guard go by the ways out, whatever the role', async (t) => {
  const host = [
    OFFICE,
    'eth1 10.2.0.1/24 policy',
    'eth2 10.3.0.1/24 ra',
    'eth3 10.4.0.2/24',
    'eth4 10.5.0.2/24',
    VOICE,
  ];
  const roles = rolesOf(host.map(interfaceOf), { declared: ['eth3'], inUse: ['eth4'], site: ['10.0.0.0/8'] });
  const having = (fact: string) => roles.flatMap((one) => (one[fact] ? one.name : [])).join(' ');
  t.equal(having('leadsOut'), 'eth0 eth2 eth3 eth4');
  t.equal(having('mayLeadOut'), 'eth0 eth1 eth2');
});

t.test("a one-way service takes a VPN's clients, and no spare modem", async (t) => {
  const networks = [
    { interface: 'eth0', cidr: '192.168.0.0/24', leads_to: ['exit'], next_hops: ['192.168.0.1'] },
    { interface: 'eth1', cidr: '10.1.0.0/24', leads_to: [] },
    { interface: 'eth2', cidr: '192.168.8.0/24', leads_to: [], next_hops: ['192.168.8.1'] },
    { interface: 'wg0', cidr: '10.8.0.0/24', leads_to: [] },
  ];
  t.strictSame(clientNetworks(networks, { id: 'exit', address: '203.0.113.9:8080' }), [
    '10.1.0.0/24',
    '10.8.0.0/24',
  ]);
});
