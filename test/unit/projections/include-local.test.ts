import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { Fold } from '../../../projections/fold.ts';
import type { RouteKey } from '../../../src/vocabulary/brand.ts';
import { History, id, peer } from './history.ts';

function foldOf(events: readonly AnyEvent[]): Fold {
  const fold = new Fold();
  for (const event of events) fold.apply(event);
  return fold;
}

t.test(
  'include_local follows its last writer in any order, survives a snapshot and stays out of the digest',
  async (t) => {
    const history = new History();
    const service_id = history.service(peer(1), 1, peer(1), peer(2));
    for (const n of [1, 2, 3]) history.route(peer(1), n, service_id, null, `10.${n}.0.0/16`);
    const digest = foldOf(history.events).digest();
    const keys = [1, 2, 3].map((n) => id('rte', n) as RouteKey);
    for (const [at, include_local] of [false, true, null].entries())
      history.add(peer(at + 1), 'route.include_local_set', `routes:${service_id}`, {
        service_id,
        routes: keys.slice(at),
        include_local,
      });

    const reversed = foldOf(history.events.toReversed());
    for (const fold of [foldOf(history.events), reversed, Fold.decode(reversed.encode())]) {
      t.strictSame(
        keys.map((key) => fold.routes.get(key)?.include_local),
        [false, true, undefined],
      );
      t.equal(fold.digest(), digest);
    }
  },
);
