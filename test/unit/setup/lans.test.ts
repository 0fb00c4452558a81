import t from 'tap';
import { proposeLans } from '../../../cli/setup/lans.ts';

const on = (name: string, addresses: string, more = {}) => ({
  name,
  addresses: addresses.split(' '),
  ...more,
});
const OUT = { hasDefaultRoute: true };
const WAN = on('eth0', '192.168.0.2/24', OUT);
const LAN = on('eth1', '10.1.0.1/24');
const NO_LANS = [
  ...[
    'wwan0',
    'wwp0s20u4',
    'usb0',
    'ppp0',
    'docker0',
    'br-0123456789ab',
    'virbr0',
    'incusbr0',
    'cni0',
    'wg0',
    'ztabc',
    'arctun0',
  ].map((name, at) => on(name, `172.17.${at}.1/24`)),
  on('office', '10.8.0.1/24', { isTunnel: true }),
  on('eth7', '10.9.0.1/30 fd09::1/127'),
  on('eth8', '192.168.9.2/24', OUT),
  on('declared', '192.168.10.2/24'),
];

for (const [name, interfaces, expected] of [
  [
    'uplinks, modems, containers, VPNs and links between routers are left out',
    [WAN, ...NO_LANS, LAN],
    '10.1.0.0/24',
  ],
  ['a one-armed gateway has the network of its first uplink', [WAN, ...NO_LANS], '192.168.0.0/24'],
  [
    'a modem that looks like Ethernet has no default route',
    [WAN, LAN, on('eth2', '192.168.8.100/24', { isLeased: true })],
    '10.1.0.0/24',
  ],
  ['the only LAN has DHCP, as in a cloud', [WAN, { ...LAN, isLeased: true }], '10.1.0.0/24'],
  ['a public second line has no default route', [WAN, LAN, on('eth2', '203.0.113.2/24')], '10.1.0.0/24'],
  [
    'bridges and VLANs count, in both families',
    [
      WAN,
      on('br-lan', '10.1.0.1/24 10.1.0.9/24 10.7.0.1/32 2001:db8::1/64 fe80::1/64'),
      on('eth1.20', 'fd01::1/64'),
    ],
    '10.1.0.0/24 2001:db8::/64 fd01::/64',
  ],
  ["a rented server has only its provider's networks", [on('eth0', '203.0.113.2/24 10.19.0.5/16', OUT)], ''],
  ['a modem alone is no LAN', [on('wwan0', '10.64.0.2/24', OUT)], ''],
] as const)
  t.test(name, async (t) => t.equal(proposeLans(interfaces, ['declared']).join(' '), expected));
