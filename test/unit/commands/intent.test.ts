/** An operator's later command stands: after a partition, and after a rewind. */
import { deepStrictEqual } from 'node:assert/strict';
import { BlockList } from 'node:net';
import t from 'tap';
import { Fold } from '../../../projections/fold.ts';
import { createHeldExecutor } from '../../../src/commands/held-executor.ts';
import { decideUpdatePeer } from '../../../src/commands/peers.ts';
import { routeCutsIn } from '../../../src/commands/repeated-routes.ts';
import { decideRepeats, restrictionsIn } from '../../../src/commands/repeats.ts';
import { decideAddRoutes, decideDeleteRoute, decideUpdateRoute } from '../../../src/commands/routes.ts';
import { decideCreateService, decideUpdateService } from '../../../src/commands/services.ts';
import { transactionOn } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import fc from '../../properties.ts';
import { OPERATOR } from './given.ts';
import { createOffices } from './offices.ts';

const offices = createOffices(t);
const { views, log, run, execute, admit, invite, service } = offices;
const paris = offices.branch('paris', '10.1.0.0/24');
const up = service('paris-hq').id;
const written = (decide, options?) => execute(decide, options).map(({ type, data }) => [type, data]);
const update = (id, settings) => (now, at) => decideUpdateService(now, id, settings, at);
const updatePeer = (id, settings) => (now, at) => decideUpdatePeer(now, id, settings, at);
const newService = (settings = {}) => {
  offices.clock.advance(1);
  return run((now, at) => decideCreateService(now, { target_peer_id: paris, ...settings }, at)).result;
};

t.test('the only full member writes no unchanged setting, unless its peer can write it too', async (t) => {
  t.strictSame(written(update(up, { on_failure: 'reject' })), []);
  t.strictSame(written(updatePeer(paris, { address: 'paris.example:8080' })), [
    ['peer.updated', { address: 'paris.example:8080' }],
  ]);
});

t.test('beside another full member, a command writes exactly the settings that it names', async (t) => {
  admit('second', invite({ role: 'full', site: false }));
  t.strictSame(written(update(up, { on_failure: 'reject', bandwidth_limit_mbps: 5, keep_source: true })), [
    ['service.updated', { on_failure: 'reject', bandwidth_limit_mbps: 5 }],
    ['service.keep_source_set', { keep_source: true }],
  ]);
  t.strictSame(written(update(up, {})), []);
  const route = { priority: 7, dest_site: 'hq' };
  execute((now, at) => atOnce(decideAddRoutes(now, up, [route], at)));
  t.strictSame(
    written((now, at) => decideUpdateRoute(now, up, 2, route, at)),
    [['route.updated', { service_id: up, priority: 7 }]],
  );
  t.strictSame(
    written(updatePeer(paris, { api_access: 'open', client_networks: ['10.1.0.0/24'], uplinks: [] })),
    [
      ['peer.updated', { api_access: 'open' }],
      ['peer.uplinks_set', { uplinks: [], standby_uplinks: [] }],
      ['peer.client_networks_set', { client_networks: ['10.1.0.0/24'] }],
    ],
  );
  t.equal(written(updatePeer(paris, { role: 'limited' }))[0][0], 'peer.limited');
  t.strictSame(written(updatePeer(paris, { name: 'paris-1', reach: ['10.7.0.0/24'] })).length, 2);
  t.match(views.peers.get(paris), { name: 'paris-1', reach: ['10.7.0.0/24'] }, 'a real change wins');
});

t.test('a limited member repeats only settings that it may change, and is refused nothing new', async (t) => {
  const as = { as: paris };
  t.strictSame(written(update(up, { on_failure: 'reject', locked: false }), as), [
    ['service.updated', { on_failure: 'reject' }],
  ]);
  t.strictSame(written(update(service('first-paris').id, { on_failure: 'reject' }), as), []);
});

t.test('a host that may not sign yet does not acknowledge an unchanged setting', async (t) => {
  const refuse = () => {
    throw new ArcticError('UNAVAILABLE', 'catching up');
  };
  const request = { actor: OPERATOR, correlationId: 'held' };
  const decide = update(up, { on_failure: 'reject' });
  t.throws(
    () => createHeldExecutor(offices.executor, refuse, () => false).execute(request, decide),
    /catching up/,
  );
});

/** The state at `head`, with the repeats of all later events. */
function rewoundTo(head) {
  const events = [...log.pages({ stream: 'config' })].flat();
  const kept = new Fold();
  for (const event of events.filter(({ position }) => position <= head)) kept.apply(event);
  const dropped = events.filter(({ position }) => position > head);
  const restrictions = [...restrictionsIn(dropped), ...routeCutsIn(dropped)];
  const repeats = run((_, at) => ({ events: [], result: decideRepeats(kept, restrictions, at) })).result;
  const transaction = transactionOn(kept);
  atOnce(transaction.add(repeats));
  return transaction.views;
}

t.test('a rewind repeats reject and deletions, but not a bypass', async (t) => {
  const [open, closed, gone] = [newService(), newService({ on_failure: 'reject' }), newService()];
  offices.branch('rome', '10.2.0.0/24');
  const { head } = log;
  execute(update(open, { on_failure: 'reject', bandwidth_limit_mbps: 20 }));
  execute(update(closed, { on_failure: 'direct' }));
  offices.change([
    { kind: 'delete_service', id: gone },
    { kind: 'delete_site', id: 'rome' },
  ]);
  const { services, sites } = rewoundTo(head);
  t.match(services.get(open), { on_failure: 'reject', bandwidth_limit_mbps: 0 });
  t.match(services.get(closed), { on_failure: 'reject' });
  t.equal(services.get(gone), undefined);
  t.strictSame(
    sites().all.map(({ name }) => name),
    ['hq', 'paris'],
  );
  t.notOk(services.list().some(({ name }) => name.includes('rome')));
});

const FLOWS = ['10.8.0.1', '10.8.1.1', '10.9.0.1', '10.9.0.200'].flatMap((ip) =>
  [22, 443].map((port) => [ip, port]),
);
function has(cidr, ip) {
  const list = new BlockList();
  list.addSubnet(cidr.split('/')[0], Number(cidr.split('/')[1]));
  return list.check(ip);
}
const carried = (state, id) =>
  FLOWS.filter(([ip, port]) =>
    state.routes
      .ofService(id)
      .some(
        ({ dest_cidr, ports, except_cidrs = [] }) =>
          has(dest_cidr, ip) &&
          !except_cidrs.some((cidr) => has(cidr, ip)) &&
          (ports == null || ports.split(',').includes(String(port))),
      ),
  ).map(String);

const route = fc.record({
  dest_cidr: fc.constantFrom('10.8.0.0/15', '10.8.0.0/16', '10.8.1.0/24', '10.9.0.0/24'),
  ports: fc.constantFrom(null, null, '22', '22,443'),
  except_cidrs: fc.constantFrom([], [], ['10.9.0.128/25']),
});
const step = fc.tuple(fc.constantFrom('add', 'update', 'update', 'delete'), fc.nat(3), route);

t.test('after a rewind, a service carries only flows that it carried in both histories', async (t) => {
  const id = newService();
  function play([act, index, settings]) {
    const routes = views.routes.ofService(id);
    const key = routes[index % routes.length]?.key;
    try {
      if (act === 'add')
        execute((now, at) => atOnce(decideAddRoutes(now, id, [{ priority: 1, ...settings }], at)));
      else if (key && act === 'update') execute((now, at) => decideUpdateRoute(now, id, key, settings, at));
      else if (key) execute((now, at) => decideDeleteRoute(now, id, key, at));
    } catch (error) {
      if (!(error instanceof ArcticError)) throw error;
    }
  }
  function rewound(routes, steps) {
    while (views.routes.countOf(id) > 0) play(['delete', 0]);
    for (const one of routes) play(['add', 0, one]);
    const [{ head }, kept] = [log, carried(views, id)];
    steps.forEach(play);
    return {
      both: kept.filter((flow) => carried(views, id).includes(flow)),
      now: carried(rewoundTo(head), id),
    };
  }
  for (const narrower of [
    { dest_cidr: '10.9.0.0/24' },
    { ports: '22' },
    { except_cidrs: ['10.9.0.128/25'] },
  ]) {
    const { both, now } = rewound([{ dest_cidr: '10.8.0.0/15' }], [['update', 0, narrower]]);
    t.ok(now.length > 0 && now.length < FLOWS.length);
    t.strictSame(now, both, `the rest of a narrowed route stays encrypted: ${Object.keys(narrower)}`);
  }
  await fc.assert(
    fc.property(
      fc.array(route, { minLength: 1, maxLength: 2 }),
      fc.array(step, { maxLength: 4 }),
      (routes, steps) => {
        const { both, now } = rewound(routes, steps);
        deepStrictEqual(
          now.filter((flow) => !both.includes(flow)),
          [],
        );
      },
    ),
    { numRuns: 50 },
  );
});
