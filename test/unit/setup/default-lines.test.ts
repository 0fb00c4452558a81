import t from 'tap';
import { defaultLines } from '../../../src/host/default-lines.ts';
import type { Link, Route } from '../../../src/kernel/contract.ts';

const LINKS = ['eth0', 'lte0', 'vpn'].map((name, index) => ({
  name,
  index,
  up: true,
  kind: name === 'vpn' ? 'tun' : undefined,
})) as Link[];
const via = (oif: number, gateway: string, more: Partial<Route> = {}) =>
  ({
    table: 254,
    destination: gateway.includes(':') ? '::/0' : '0.0.0.0/0',
    oif,
    gateway,
    metric: 100,
    ...more,
  }) as Route;
const linesOf = (...routes: Route[]) => defaultLines({ routes, links: LINKS });

t.test('the default routes suggest the uplinks', async (t) => {
  const [first, second, mobile] = [
    via(0, '192.0.2.1'),
    via(0, '192.0.2.2'),
    via(1, '10.0.0.1', { metric: 700 }),
  ];
  t.strictSame(linesOf(mobile, first), ['eth0', 'lte0'], 'by metric');
  t.strictSame(linesOf({ ...first, nextHops: [first, second, mobile] }), [
    'eth0@192.0.2.1',
    'eth0@192.0.2.2',
    'lte0',
  ]);
  t.strictSame(
    linesOf(first, { ...first, metric: 200 }, via(1, 'fe80::1'), via(2, '10.8.0.1')),
    ['eth0'],
    'a repeated route, another family and a VPN',
  );
  t.strictSame(linesOf(first, via(0, 'fe80::1'), via(1, 'fe80::1')), ['eth0', 'lte0']);
});
