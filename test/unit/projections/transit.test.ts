/** The services that carry traffic on at a hub, and the times in which their faults count. */
import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import { passedBack, whileUsed } from '../../../projections/verdict/hubs.ts';
import { transitsOf } from '../../../projections/verdict/transit.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Cidr, PeerId } from '../../../src/vocabulary/brand.ts';
import type { Period } from '../../../src/vocabulary/time/period.ts';
import { History, id, peer } from './history.ts';

const [east, hub, west, north, far] = [1, 2, 3, 4, 5].map(peer) as [PeerId, PeerId, PeerId, PeerId, PeerId];
type Service = readonly [source: PeerId, target: PeerId, routes: string, on_failure?: 'reject'];

/** The transits of the first service as the hub sees them, each as the index of the onward service. A route is `[SOURCE>]DESTINATION`. */
function transits(services: readonly Service[], address?: string): readonly string[] {
  const history = new History();
  for (const n of [1, 2, 3, 4, 5]) history.member(n);
  let routes = 0;
  for (const [n, [source, target, list, on_failure = 'direct']] of services.entries()) {
    const service = history.service(east, n, source, target, { on_failure });
    for (const route of list.split(' ')) {
      const [dest = null, from = null] = route.split('>').reverse();
      history.route(east, ++routes, service, from, dest);
    }
  }
  const fold = new Fold();
  for (const event of history.events) fold.apply(event);
  const networks = [{ interface: 'lan', address: '10.2.0.1', cidr: '10.2.0.0/24', leads_to: [] }];
  const traffic =
    address === undefined ? undefined : { destination: `${address}/32` as Cidr, source: undefined };
  return atOnce(
    transitsOf(fold, { services: fold.services.list().slice(0, 1), traffic, local: { id: hub, networks } }),
  ).map(
    ({ onward_service_id, is_whole }) =>
      `${services.findIndex((_, n) => id('svc', n) === onward_service_id)}${is_whole ? '' : ' partly'}`,
  );
}

t.test('the routes decide which services carry traffic on', async (t) => {
  const toWest: Service = [hub, west, '10.3.0.0/16'];
  const from = (routes: string): Service => [east, hub, routes];
  t.same(transits([from('10.3.1.0/24'), toWest]), ['1']);
  t.same(transits([from('10.3.1.0/24 10.2.0.0/24'), toWest]), ['1 partly']);
  t.same(transits([from('10.0.0.0/8'), toWest, [hub, north, '10.4.0.0/16']]), ['1 partly', '2 partly']);
  t.same(transits([from('10.2.0.0/24 2001:db8::/32'), toWest]), [], 'no route overlaps');
  t.same(
    transits([from('10.3.1.0/24'), toWest, [hub, north, '10.3.1.0/24']]),
    ['2'],
    'the longer prefix wins',
  );
  t.same(
    transits([from('10.1.0.0/24>10.3.1.0/24'), [hub, west, '10.9.0.0/24>10.3.0.0/16']]),
    [],
    'other clients',
  );
  t.same(transits([from('10.3.1.0/24'), [hub, east, '10.3.0.0/16']]), [], 'a route back to the sender');
  t.same(transits([from('10.3.1.0/24'), [hub, west, '10.0.0.0/8']]), [], 'a wide route of a direct service');
  t.same(transits([from('10.3.1.0/24'), [hub, west, '10.0.0.0/8', 'reject']]), ['1']);
  t.same(transits([from('10.2.0.0/24'), [hub, west, '10.0.0.0/8', 'reject']]), [], "the hub's own network");
  const chain = [
    from('10.3.1.0/24 10.2.0.0/24'),
    toWest,
    [west, far, '10.3.1.0/25'],
    [west, north, '10.3.2.0/24'],
  ] as const;
  t.same(transits(chain), ['1 partly', '2 partly'], 'a second hub');
  t.same(transits(chain, '10.3.1.9'), ['1', '2']);
  t.same(transits(chain, '10.3.1.200'), ['1']);
  t.same(transits(chain, '10.2.0.9'), []);
  t.same(
    transits([from('10.3.0.0/16'), toWest, [west, north, '10.3.0.0/16'], [north, hub, '10.3.0.0/16']]),
    ['1', '2', '3'],
    'a loop ends',
  );
});

t.test('a fault at a hub counts while the entry uses that hub', async (t) => {
  const at = { name: 'hub', service: 'hub-west', is_whole: true };
  const down: Period = {
    ...{ service_id: 'hub-west', traffic: 'refused', protocols: 'all', cause: 'exit_down', detail: null },
    ...{ on_failure: 'reject', from: '2', until: '8' },
  };
  const period = passedBack(down, 'east-hub', at) as Period;
  const use = (from: string, until: string | null, tcp: string, tunnel: string) => ({
    service_id: 'east-hub',
    tcp,
    tunnel,
    from,
    until,
  });
  const uses = [
    use('1', '3', hub, hub),
    use('3', '4', hub, north),
    use('4', '5', north, north),
    use('5', null, north, hub),
  ];
  t.same(
    whileUsed(period, hub, uses).map(
      (one) => `${one.from}-${one.until} ${one.traffic} ${one.protocols} ${one.hub?.is_whole}`,
    ),
    ['2-3 refused all true', '3-4 refused all false', '5-8 refused non_tcp true'],
  );
  t.equal(
    passedBack({ ...down, cause: 'agent_stopped' }, 'east-hub', at)?.traffic,
    'unknown',
    'no traffic reached a stopped hub',
  );
});
