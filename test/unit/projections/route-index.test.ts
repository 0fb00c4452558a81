/** The route tables as they are kept current, against their derivation from nothing. */
import { deepStrictEqual } from 'node:assert/strict';
import t from 'tap';
import type { HostRoutes, Prefixes, RouteTable } from '../../../projections/desired/contract.ts';
import { RouteIndex } from '../../../projections/desired/route-index.ts';
import { createProjections } from '../../../projections/runner.ts';
import type { Views } from '../../../projections/views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import fc from '../../properties.ts';
import { desiredIn } from '../reconcilers/kernel-reconcilers.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';
import { deriveOne, desiredDigest } from './derived.ts';
import { foldOf, History, id, peer } from './history.ts';
import { MemoryLog } from './memory-log.ts';
import { routeHistories } from './route-histories.ts';

function start() {
  const log = new MemoryLog();
  const projections = createProjections({ localPeer: peer(1) }, { log, clock: new VirtualClock() });
  projections.start();
  return { log, projections };
}

const rowsIn = (table: RouteTable = []) => table.flatMap(({ blocks }) => blocks.flat());
const pairs = (routes: readonly Prefixes[]) =>
  routes.map((one) => `${one.source_cidr} ${one.dest_cidr}`).sort();

function assertDerived({ captured, exits }: HostRoutes, views: Views): void {
  deepStrictEqual(
    captured.map((one) =>
      rowsIn([one])
        .map(({ key }) => key)
        .sort(),
    ),
    deriveOne('firewall', views, peer(1)).classes.map(({ routes }) => routes.map(({ key }) => key).sort()),
  );
  const derived = deriveOne('tproxy', views, peer(1)).exits;
  for (const { service_id, peer_id, destinations } of derived) {
    deepStrictEqual(pairs(rowsIn(exits.get(service_id))), pairs(destinations));
    const ofSource = derived.flatMap((one) => (one.peer_id === peer_id ? one.destinations : []));
    deepStrictEqual(pairs(rowsIn(exits.get(peer_id))), pairs(ofSource));
  }
}

t.test('change by change the same as from nothing, whatever the order of arrival', async (t) => {
  await fc.assert(
    fc.property(routeHistories, (batches) => {
      const { log, projections } = start();
      const { routes, services } = projections.views;
      const desired = desiredIn(projections);
      const digests = { firewall: desired.digest('firewall'), tproxy: desired.digest('tproxy') };
      projections.bus.on('changed', (name) => {
        if (name === 'firewall' || name === 'tproxy') digests[name] = desired.digest(name);
      });
      for (const events of batches) {
        log.append(events);
        const fresh = foldOf(log.events);
        assertDerived(atOnce(projections.desiredRoutes()), fresh);
        deepStrictEqual(digests, {
          firewall: desiredDigest('firewall', deriveOne('firewall', fresh, peer(1))),
          tproxy: desired.digest('tproxy'),
        });
        for (const service of services.list())
          for (const { source_cidr: source, dest_cidr: dest } of routes.ofService(service.id))
            deepStrictEqual(
              routes.withPrefixes(service.id, source, dest),
              routes
                .ofService(service.id)
                .filter((one) => one.source_cidr === source && one.dest_cidr === dest),
            );
      }
    }),
    { numRuns: 100 },
  );
  t.pass();
});

/** Adds 400 routes to each of these services. */
function fill(history: History, services: readonly number[]): History {
  for (const service of services)
    for (let n = 0; n < 400; n += 1)
      history.route(peer(9), 1_000 * service + n, id('svc', service), null, `20.${n >> 8}.${n & 255}.0/24`);
  return history;
}

t.test('changes between two steps are part of the result', async (t) => {
  const many = fill(new History(), [2, 3, 4]).events;
  await fc.assert(
    fc.property(routeHistories, (batches) => {
      const { log, projections } = start();
      log.append(many);
      let work = projections.desiredRoutes();
      for (const events of batches) {
        log.append(events);
        if (work.next().done) work = projections.desiredRoutes();
      }
      assertDerived(atOnce(work), projections.views);
    }),
    { numRuns: 10 },
  );
  t.pass();
});

t.test('a step reads few routes, a changed route one, and a changed service none', async (t) => {
  const history = new History();
  for (const n of [1, 2]) history.member(n);
  for (const n of [1, 2]) history.service(peer(1), n, peer(n), peer(3 - n));
  const fold = foldOf(fill(history, [1, 2]).events);
  const reads = t.capture(fold.routes, 'get', fold.routes.get);
  const index = new RouteIndex(fold, peer(1));
  const work = index.catchUp();
  work.next();
  t.equal(reads().length, 128);
  atOnce(work);
  reads();
  index.servicesChanged();
  index.routesChanged(new Set([id('rte', 2_007) as never]));
  atOnce(index.catchUp());
  t.equal(reads().length, 1);
});
