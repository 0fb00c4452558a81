import fc from '../../properties.ts';
import { History, id, peer } from './history.ts';

const step = fc.record({
  what: fc.constantFrom(
    'create service',
    'delete service',
    'move service',
    'reject',
    'other exit',
    'include local',
    'include local',
    'add route',
    'add route',
    'add route',
    'add narrowed',
    'add narrowed',
    'set choice',
    'update route',
    'delete route',
    'remove peer',
  ),
  origin: fc.integer({ min: 1, max: 2 }),
  service: fc.integer({ min: 1, max: 5 }),
  route: fc.integer({ min: 1, max: 12 }),
  number: fc.integer({ min: 1, max: 3 }),
  priority: fc.integer({ min: 1, max: 2 }),
  source: fc.constantFrom(null, '10.1.0.0/16', '10.1.1.0/24', 'fd01::/16'),
  ports: fc.constantFrom('22', '22,445', '1-1024'),
  dest: fc.constantFrom(null, '10.2.0.0/16', '10.2.2.0/24', '10.3.0.0/16'),
});
type Step = typeof step extends fc.Arbitrary<infer S> ? S : never;

function write(history: History, one: Step): void {
  const origin = peer(one.origin);
  const service = id('svc', one.service);
  const route = id('rte', one.route);
  const { source, dest, priority } = one;
  const choice = {
    service_id: service,
    protocol: null,
    ports: one.ports,
    except_cidrs: one.number === 1 ? ['10.2.2.64/27'] : [],
  };
  switch (one.what) {
    case 'create service':
      history.service(origin, one.service, peer(1 + (one.number % 2)), peer(one.number === 1 ? 1 : 3));
      return;
    case 'delete service':
      history.add(origin, 'service.deleted', service, {});
      return;
    case 'move service':
      history.add(origin, 'service.updated', service, { source_peer_id: peer(1 + (one.number % 2)) });
      return;
    case 'other exit':
      history.add(origin, 'service.updated', service, { target_peer_id: peer(one.number) });
      return;
    case 'include local':
      history.add(origin, 'route.include_local_set', 'routes', {
        service_id: service,
        routes: [route],
        include_local: one.number === 1,
      });
      return;
    case 'reject':
      history.add(origin, 'service.updated', service, { on_failure: one.number > 1 ? 'reject' : 'direct' });
      return;
    case 'add route':
      history.route(origin, one.route, service, source, dest, { number: one.number, priority });
      return;
    case 'add narrowed':
      history.add(origin, 'route.narrow_added', route, {
        ...choice,
        number: one.number,
        priority,
        source_cidr: source,
        dest_cidr: dest,
      });
      return;
    case 'set choice':
      history.add(origin, 'route.choice_set', route, choice);
      return;
    case 'update route':
      history.add(origin, 'route.updated', route, {
        service_id: service,
        source_cidr: source,
        dest_cidr: dest,
        priority,
      });
      return;
    case 'delete route':
      history.add(origin, 'route.deleted', route, { service_id: service });
      return;
    case 'remove peer':
      if (one.route === 1) history.add(peer(1), 'peer.removed', peer(3), { peer_id: peer(3), last_seq: 100 });
  }
}

/** Batches of events, in order or reversed. Peer 1 starts as the entry of two services and the exit of two. */
export const routeHistories = fc
  .tuple(
    fc.array(fc.array(step, { minLength: 1, maxLength: 5 }), { minLength: 5, maxLength: 20 }),
    fc.boolean(),
  )
  .map(([steps, reversed]) => {
    const history = new History();
    for (const n of [1, 2, 3]) history.member(n);
    for (const n of [2, 3]) history.service(peer(1), n, peer(1), peer(n));
    for (const n of [4, 5]) history.service(peer(1), n, peer(2), peer(1));
    const start = [...history.events];
    const batches = steps.map((batch) => {
      const from = history.events.length;
      for (const one of batch) write(history, one);
      return history.events.slice(from);
    });
    return [start, ...(reversed ? batches.map((batch) => batch.reverse()).reverse() : batches)];
  });
