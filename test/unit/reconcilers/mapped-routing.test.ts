import t from 'tap';
import { planMappedRouting } from '../../../src/reconcilers/mapped-routing.ts';

const MAPPINGS = [
  { real: '192.168.1.0/24', seen: '10.201.1.0/24' },
  { real: '192.168.4.0/23', seen: '10.201.4.0/23' },
  { real: '172.16.0.0/24', seen: '10.201.9.0/24' },
];
const address = (cidr: string, linkIndex = 2, metric = 0) => ({ cidr, linkIndex, metric });
const route = (destination: string, gateway?: string, metric = 0) => ({
  ...{ family: 'ipv4', table: 254, type: 'unicast', oif: 2 },
  ...{ destination, gateway, metric },
});
const HOST = {
  addresses: [address('192.168.1.11/24'), address('203.0.113.2/24', 3)],
  routes: [
    route('0.0.0.0/0', '203.0.113.1'),
    route('192.168.1.0/24'),
    route('192.168.0.0/16', '192.168.1.3', 20),
    route('192.168.0.0/16', '192.168.1.2', 10),
    route('192.168.5.0/25', '192.168.1.4'),
  ],
};

t.test('a seen prefix gets the best routes of its real network, and no default route', async (t) => {
  const { add } = planMappedRouting(MAPPINGS, HOST);
  t.strictSame(add.addresses, ['10.201.1.11/32']);
  t.strictSame(
    add.routes.map(({ destination, gateway, source }) => [destination, gateway, source]),
    [
      ['10.201.1.0/24', undefined, '10.201.1.11'],
      ['10.201.5.0/25', '192.168.1.4', '10.201.1.11'],
      ['10.201.4.0/23', '192.168.1.2', '10.201.1.11'],
    ],
  );
  const applied = {
    addresses: [...HOST.addresses, address('10.201.1.11/32', 1, 4_101)],
    routes: [...HOST.routes, ...add.routes],
  };
  t.strictSame(planMappedRouting(MAPPINGS, applied).differences, []);
  t.strictSame(
    planMappedRouting(MAPPINGS, { ...applied, addresses: [address('192.168.1.1/24'), ...applied.addresses] })
      .add,
    { addresses: ['10.201.1.1/32'], routes: [] },
    'a shared address changes no route',
  );
  t.match(planMappedRouting([], applied).remove, { addresses: ['10.201.1.11/32'], routes: { length: 3 } });
  t.equal(planMappedRouting([], applied).inputs, '[[],[]]', 'new inputs, so the removal is no drift');
});
