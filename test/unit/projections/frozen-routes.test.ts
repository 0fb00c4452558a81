import assert from 'node:assert/strict';
import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import type { RouteKey, ServiceId } from '../../../src/vocabulary/brand.ts';
import fc from '../../properties.ts';
import { History, id, peer } from './history.ts';

const NUMBERS = [1, 2, 3, 4];
const step = fc.record({
  what: fc.constantFrom('add', 'add', 'add', 'update', 'delete', 'setting', 'drop service'),
  route: fc.constantFrom(...NUMBERS),
  number: fc.constantFrom(...NUMBERS),
  service: fc.constantFrom(1, 2),
  author: fc.constantFrom(3, 4, 5),
  at: fc.integer({ min: 1_800_000_000_000, max: 1_800_000_000_050 }),
});

function answersOf(fold: Fold) {
  const { routes } = fold.stored;
  const answers = NUMBERS.map((n) => {
    const [key, service] = [id('rte', n) as RouteKey, id('svc', n) as ServiceId];
    return [
      [routes.get(key), routes.numberOf(key), routes.history(key)],
      [routes.ofService(service), [...routes.eachOf(service)], routes.countOf(service)],
      [routes.nextNumber(service), NUMBERS.map((number) => routes.byNumber(service, number))],
      new Set(routes.withPrefixes(service, null, '192.0.2.0/24')),
    ];
  });
  return [fold.digest(), routes.size, answers];
}

t.test(
  'no answer changes while a transaction is folded ahead, and the result is that of a plain fold',
  async (t) => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 12, maxLength: 20 }), (steps) => {
        const history = new History();
        for (const n of [1, 2]) history.service(peer(1), n, peer(1), peer(2));
        for (const { what, route, number, service, author, at } of steps) {
          const [by, key, service_id] = [peer(author), id('rte', route), id('svc', service)];
          const rule = { priority: 7, source_cidr: null, dest_cidr: '192.0.2.0/24' };
          const setting = { service_id, routes: [key], include_local: number > 2 };
          if (what === 'add') history.add(by, 'route.added', key, { service_id, number, ...rule }, at);
          else if (what === 'update')
            history.add(by, 'route.updated', key, { service_id, priority: number }, at);
          else if (what === 'delete') history.add(by, 'route.deleted', key, { service_id }, at);
          else if (what === 'setting')
            history.add(by, 'route.include_local_set', `routes:${service_id}`, setting, at);
          else history.add(by, 'service.deleted', id('svc', 2), {}, at);
        }
        const [fold, plain] = [new Fold(), new Fold()];
        for (const event of history.events) plain.apply(event);
        for (const event of history.events.slice(0, 8)) fold.apply(event);
        const before = answersOf(fold);
        const transaction = history.events.slice(8);
        for (const _ of fold.foldingAhead(transaction)) assert.deepEqual(answersOf(fold), before);
        fold.reveal();
        for (const event of transaction) fold.apply(event);
        assert.deepEqual(answersOf(fold), answersOf(plain));
      }),
      { numRuns: 200 },
    );
    t.pass();
  },
);
