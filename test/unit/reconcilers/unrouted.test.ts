/** The shortcut for unrouted flows leaves out no route. */
import t from 'tap';
import { findRoute } from '../../../projections/desired/find-route.ts';
import { steeringOf } from '../../../src/rules/shared/unrouted.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { routesOf } from '../projections/route-tables.ts';

function drawing(seed: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  return {
    below,
    pick: (list) => list[below(list.length)],
  };
}

t.test('every packet with a route is in the ranges of the shortcut', async (t) => {
  let spared = 0;
  for (const seed of seeds('1-12')) {
    const { below, pick } = drawing(seed);
    const address = () => [10, below(4) * 60, below(256), below(256)];
    const network = (length) =>
      `${address()
        .map((byte, at) => byte & (0xff00 >> Math.max(0, Math.min(8, length - 8 * at))) & 0xff)
        .join('.')}/${length}`;
    const routes = Array.from({ length: pick([3, 30, 3_000]) }, () =>
      pick([
        () => network(pick([18, 24, 24, 24, 32])),
        () => network(32),
        () => [network(22), pick([null, '0.0.0.0/0', network(17)])],
      ])(),
    );
    const classes = routesOf('svc_a', routes);
    const { ipv4 } = steeringOf({ classes, services: [] }).routed;
    t.ok(ipv4.source.length <= 8 && ipv4.dest.length <= 8);
    for (let n = 0; n < 1_000; n += 1) {
      const [source, dest] = [address(), address()].map((one) => Buffer.from(one).toString('hex'));
      const isWithin = (ranges, hex) => ranges.some(([first, last]) => first <= hex && hex <= last);
      if (isWithin(ipv4.source, source) || isWithin(ipv4.dest, dest)) continue;
      spared += 1;
      if (findRoute(classes, source, dest, { protocol: 17, port: 53 }))
        return t.fail(`seed ${seed}: ${source} to ${dest}`);
    }
  }
  t.ok(spared > 0, `${spared} packets took the shortcut`);
});
