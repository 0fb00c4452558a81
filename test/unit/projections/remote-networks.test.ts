import t from 'tap';
import { announcedNetworks, reservedAddresses } from '../../../projections/desired/remote-networks.ts';
import { addressesOf, RouteTableEditor } from '../../../projections/desired/route-table.ts';
import { overlaps } from '../../../src/vocabulary/net/route-choice.ts';
import fc from '../../properties.ts';

function classesOf(routes) {
  const editor = new RouteTableEditor();
  for (const one of routes) {
    const route = {
      source_cidr: null,
      service_id: 'web',
      ...(typeof one === 'string' ? { dest_cidr: one } : one),
    };
    editor.add({ ...route, addresses: addressesOf(route) });
  }
  return editor.table;
}

const POOLS = [
  ...Array.from({ length: 15 }, (_, at) => `172.${17 + at}.0.0/16`),
  ...Array.from({ length: 16 }, (_, at) => `192.168.${at * 16}.0/20`),
];

t.test(
  "each of Docker's subnets that overlaps a route is reserved, unless the route is a summary",
  async (t) => {
    const network = fc
      .tuple(
        fc.constantFrom(0x0a00_0000, 0xac10_0000, 0xc0a0_0000),
        fc.nat(0xf_ffff),
        fc.integer({ min: 8, max: 32 }),
      )
      .map(([base, offset, length]) => {
        const first = base + offset - ((base + offset) % 2 ** (32 - length));
        return `${[24, 16, 8, 0].map((shift) => (first >>> shift) & 255).join('.')}/${length}`;
      });
    await fc.assert(
      fc.property(fc.uniqueArray(network), fc.constantFrom(null, '10.1.0.0/24'), (networks, source_cidr) => {
        const narrow = networks.filter((one) => Number(one.split('/')[1]) > 12);
        const wanted = POOLS.filter((pool) => narrow.some((one) => overlaps(one, pool)));
        const classes = classesOf(networks.map((dest_cidr) => ({ source_cidr, dest_cidr })));
        return (
          `${reservedAddresses({ classes })}` === `${wanted.map((one) => one.replace(/\d+$/, '32')).sort()}`
        );
      }),
    );
    t.same(reservedAddresses({ classes: classesOf(['0.0.0.0/0', '172.16.0.0/12', 'fd00::/64']) }), []);
  },
);

t.test('routers get the networks whose whole traffic this host takes', async (t) => {
  const services = [
    { service_id: 'web', on_failure: 'direct' },
    { service_id: 'bypassed', on_failure: 'direct', rests: true },
    { service_id: 'stopped', on_failure: 'reject', rests: true },
  ];
  const choice = { protocol: null, ports: null, except_cidrs: [] };
  const classes = classesOf([
    '0.0.0.0/0',
    '10.2.0.0/24',
    'fd02::/64',
    { source_cidr: '10.1.0.0/24', dest_cidr: null },
    { dest_cidr: '10.3.0.0/24', service_id: 'bypassed' },
    { dest_cidr: '10.4.0.0/24', service_id: 'stopped' },
    { dest_cidr: '10.5.0.0/24', ...choice, ports: '443' },
    { dest_cidr: '10.6.0.0/23', ...choice, except_cidrs: ['10.6.0.0/24'] },
  ]);
  t.same([...announcedNetworks({ classes, services }).keys()].sort(), [
    '10.2.0.0/24',
    '10.4.0.0/24',
    '10.6.1.0/24',
    'fd02::/64',
  ]);
});
