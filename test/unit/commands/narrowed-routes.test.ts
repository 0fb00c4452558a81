/** Decisions on narrowed routes, and the view that an older agent has of their events. */
import { deepStrictEqual, ok } from 'node:assert/strict';
import t from 'tap';
import type { AnyEvent } from '../../../events/envelope.ts';
import { Fold } from '../../../projections/fold.ts';
import type { Views } from '../../../projections/views.ts';
import { type Change, decideChanges } from '../../../src/commands/changes.ts';
import type { DecisionContext } from '../../../src/commands/decision.ts';
import type { RouteSettings } from '../../../src/commands/routes.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId, ServiceId } from '../../../src/vocabulary/brand.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import { choiceText, isNarrowed } from '../../../src/vocabulary/net/route-choice.ts';
import fc from '../../properties.ts';
import { foldOf, History, id, peer } from '../projections/history.ts';
import { OPERATOR } from './given.ts';

const WEB = id('svc', 1) as ServiceId;
const NET = { priority: 1, dest_cidr: '10.2.0.0/16' };
const NEW_TYPES = ['route.narrow_added', 'route.choice_set'];

/** An older agent counts the events of types that it does not know, and does not read them. */
const olderFoldOf = (events: readonly AnyEvent[]): Fold =>
  foldOf(
    events.map((event) =>
      NEW_TYPES.includes(event.type) ? ({ ...event, type: 'unknown' } as never) : event,
    ),
  );

/** Peers 1 to 3 are current, and peer 4 runs 1.4.0. The service leads from 1 to 2. */
function cluster() {
  const history = new History();
  for (const n of [1, 2, 3, 4]) history.member(n);
  for (const n of [1, 2, 3]) history.add(peer(n), 'peer.updated', peer(n), { version: '1.6.0' });
  history.license(peer(1), 10);
  history.service(peer(1), 1, peer(1), peer(2), { name: 'web' });
  let keys = 0;
  const context = {
    now: Date.parse('2026-03-01'),
    actor: OPERATOR,
    ids: { ulid: () => id('', ++keys).slice(1) },
  };
  const decide = (origin: PeerId, views: Views, ...changes: readonly Change[]) =>
    atOnce(
      decideChanges(views, changes, { ...context, localPeer: origin } as unknown as DecisionContext),
    ).events.map(({ type, entity, data }) => history.add(origin, type, entity, data as never));
  const views = () => foldOf(history.events);
  const change = (...changes: readonly Change[]) =>
    decide(peer(1), views(), ...changes).map(({ type }) => type);
  return { history, decide, views, change, routes: () => views().routes.ofService(WEB) };
}
const add = (...routes: readonly RouteSettings[]): Change => ({ kind: 'add_routes', service: WEB, routes });
const update = (number: number, settings: Partial<RouteSettings>): Change => ({
  kind: 'update_route',
  service: WEB,
  number,
  settings,
});

t.test('a choice is stored in one form, and bad ones are refused', async (t) => {
  const { change, routes } = cluster();
  change(
    add(
      { ...NET, ports: '445, 22,23-30,25', except_cidrs: ['10.2.10.0/24', '10.2.9.0/24', '10.2.9.0/24'] },
      NET,
    ),
  );
  t.strictSame(routes().map(choiceText), ['TCP and UDP 22-30,445 except 10.2.9.0/24, 10.2.10.0/24', '']);
  const many = Array.from({ length: 65 }, (_, n) => n);
  for (const [choice, message] of [
    [{ ports: '' }, /"" is not a port/],
    [{ ports: '0' }, /not a port/],
    [{ ports: '22,,23' }, /not a port/],
    [{ ports: '1-65536' }, /not a port/],
    [{ ports: '90-80' }, /write 80-90/],
    [{ ports: many.map((n) => 2 * n + 1).join() }, /65 ports and ranges are too many/],
    [{ protocol: 'icmp', ports: '22' }, /ICMP has no ports/],
    [{ except_cidrs: ['10.3.0.0/24'] }, /not a smaller part/],
    [{ except_cidrs: ['10.2.0.0/16'] }, /not a smaller part/],
    [{ except_cidrs: ['fd00::/64'] }, /not a smaller part/],
    [{ except_cidrs: ['10.2.9.1/24'] }, /host bits/],
    [{ except_cidrs: many.map((n) => `10.2.${n}.0/24`) }, /65 exceptions are too many/],
    [{ ports: '22-30,445', except_cidrs: ['10.2.9.0/24', '10.2.10.0/24'] }, /route 1 is identical/],
  ] as const)
    t.throws(() => change(add({ ...NET, ...choice })), message);
  t.throws(() => change(update(1, { dest_cidr: '10.3.0.0/16' })), /not a smaller part/);
});

t.test('a route is replaced only when it becomes narrowed or plain', async (t) => {
  const { change, routes } = cluster();
  change(add({ ...NET, include_local: true }));
  const replaced = (added: string) => ['route.include_local_set', added, 'route.deleted'];
  t.strictSame(change(update(1, { ports: '22' })), replaced('route.narrow_added'));
  t.strictSame(change(update(2, { priority: 2 }), update(2, { protocol: 'tcp' })), [
    'route.updated',
    'route.choice_set',
  ]);
  t.match(routes(), [{ id: 2, priority: 2, protocol: 'tcp', ports: '22', include_local: true }]);
  t.strictSame(change(update(2, { protocol: null, ports: null })), replaced('route.added'));
  t.strictSame(
    routes().map((route) => [route.id, isNarrowed(route), route.include_local]),
    [[3, false, true]],
  );
});

const anySettings = fc.record(
  {
    priority: fc.integer({ min: 1, max: 3 }),
    dest_cidr: fc.constantFrom('10.2.0.0/16', '10.0.0.0/8'),
    protocol: fc.constantFrom(null, null, 'tcp'),
    ports: fc.constantFrom(null, null, '22', '445'),
    except_cidrs: fc.constantFrom([], [], ['10.2.9.0/24']),
  },
  { requiredKeys: [] },
);
const anyStep = fc.record({
  host: fc.constantFrom(1, 3, 4),
  verb: fc.constantFrom('add', 'add', 'update', 'update', 'update', 'delete', 'hear'),
  pick: fc.nat(),
  settings: anySettings,
});

t.test('whatever hosts change without contact, an older agent has exactly the plain routes', async (t) => {
  let narrowed = 0;
  await fc.assert(
    fc.property(fc.array(anyStep, { minLength: 10, maxLength: 30 }), (steps) => {
      const { history, decide } = cluster();
      const known = new Map([1, 3, 4].map((host) => [host, [...history.events]]));
      for (const { host, verb, pick, settings } of steps) {
        if (verb === 'hear') known.set(host, [...history.events]);
        const events = known.get(host) ?? [];
        const views = (host === 4 ? olderFoldOf : foldOf)(events);
        const { protocol: _protocol, ports: _ports, except_cidrs: _except, ...released } = settings;
        const given = host === 4 ? released : settings;
        const routes = views.routes.ofService(WEB);
        const number = routes[pick % routes.length]?.key;
        const change: Change =
          verb === 'add' || number === undefined
            ? add({ ...NET, ...given })
            : verb === 'delete'
              ? { kind: 'delete_route', service: WEB, number }
              : { kind: 'update_route', service: WEB, number, settings: given };
        try {
          events.push(...decide(peer(host), views, change));
        } catch (error) {
          if (!(error instanceof ArcticError) || error.code !== 'ALREADY_EXISTS') throw error;
        }
      }
      for (const events of [history.events, history.events.toReversed(), ...known.values()]) {
        const [current, older] = [foldOf(events), olderFoldOf(events)];
        const routes = current.routes.ofService(WEB);
        deepStrictEqual(
          older.routes.ofService(WEB),
          routes.filter((route) => !isNarrowed(route)),
        );
        deepStrictEqual(older.digest(), current.digest());
        deepStrictEqual(Fold.decode(current.encode()).routes.ofService(WEB), routes);
        deepStrictEqual(Fold.decode(current.encode()).digest(), current.digest());
        ok(new Set(routes.map((route) => route.id)).size === routes.length, 'numbers are unique');
        narrowed += routes.filter(isNarrowed).length;
      }
      deepStrictEqual(
        foldOf(history.events.toReversed()).routes.ofService(WEB),
        foldOf(history.events).routes.ofService(WEB),
      );
    }),
    { seed: 38, numRuns: 100 },
  );
  t.ok(narrowed > 100, `${narrowed} narrowed routes`);
});

t.test('an event with a bad choice adds no route', async (t) => {
  const { history, routes } = cluster();
  const data = {
    service_id: WEB,
    number: 1,
    source_cidr: null,
    ...NET,
    protocol: null,
    ports: null,
    except_cidrs: [],
  };
  for (const [n, bad] of [{}, { ports: '70000' }, { ports: '23,22' }, { except_cidrs: ['phones'] }].entries())
    history.add(peer(3), 'route.narrow_added', id('rte', n + 1), { ...data, ...bad });
  t.strictSame(routes(), []);
});

t.test("only a new summary excludes the site's networks", async (t) => {
  const { history, change, routes } = cluster();
  const to = (dest_cidr: string, more = {}) => ({ priority: 1, dest_cidr, ...more });
  history.add(peer(1), 'peer.client_networks_set', peer(1), { client_networks: ['10.1.20.0/24'] });
  change(add(to('10.0.0.0/8', { include_site: null })));
  change(add(NET, to('10.1.0.0/16'), to('::/0'), to('0.0.0.0/0', { include_local: true })));
  change(update(1, { priority: 2, include_local: false }));
  const settings = () => routes().map(({ include_site }) => include_site);
  t.strictSame(settings(), [undefined, undefined, false, false, undefined]);
  change(update(2, { dest_cidr: '10.0.0.0/14' }));
  t.equal(settings()[1], false, 'a new destination');
});
