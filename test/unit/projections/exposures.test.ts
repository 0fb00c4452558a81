/** The periods of traffic that changes take out of encryption, against a witness that follows single flows through a list of routes. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openDatabase } from '../../../events/log/schema.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { type PeriodQuestion, periodsOf } from '../../../projections/history/periods.ts';
import { problemsIn } from '../../../projections/history/problems.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Cidr } from '../../../src/vocabulary/brand.ts';
import { createIds, newCorrelationId } from '../../../src/vocabulary/ids.ts';
import { seeds } from '../../seeds.ts';
import {
  agentStarted,
  FIRST_PASSES,
  keyOf,
  openHost,
  operator,
  seededRandom,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';

const [ENTRY, EXIT] = [peerIdOf(keyOf(1)), peerIdOf(keyOf(2))];
const idOf = (prefix: string, n: number) => `${prefix}_${String(n).padStart(26, '0')}`;
const [WEB, MAIL, BACK] = [1, 2, 3].map((n) => idOf('svc', n)) as [string, string, string];
const event = (type: string, entity: string, data = {}) => ({ type, entity, data }) as AnyNewEvent;

interface Route {
  readonly service_id: string;
  readonly dest_cidr: string;
  readonly protocol?: string;
}
const added = (number: number, { protocol, ...route }: Route) =>
  event(protocol ? 'route.narrow_added' : 'route.added', idOf('rte', number), {
    ...{ ...route, number, priority: 100, source_cidr: null },
    ...(protocol && { protocol, ports: null, except_cidrs: [] }),
  });
const deleted = (number: number, service_id: string) =>
  event('route.deleted', idOf('rte', number), { service_id });
const moved = (number: number, service_id: string, dest_cidr: string) =>
  event('route.updated', idOf('rte', number), { service_id, dest_cidr });

function createEntry(t: Test) {
  const clock = setClock();
  const began = clock.now();
  const log = openHost({
    path: join(temporaryDirectory(t), 'a.db'),
    clock,
    connect(...given) {
      const db = openDatabase(...given);
      db.pragma('synchronous = OFF');
      return db;
    },
  });
  t.teardown(() => log.close());
  const ids = createIds({ clock, random: seededRandom(1) });
  const timeOf = (second: number) => began + second * 1_000;
  function at(second: number, ...events: AnyNewEvent[]): void {
    clock.advance(timeOf(second) - clock.now());
    log.append(events, { ...operator, correlationId: newCorrelationId(ids) });
  }
  const admitted = (n: number) =>
    event('peer.admitted', peerIdOf(keyOf(n)), {
      ...{ peer_id: peerIdOf(keyOf(n)), name: `host-${n}`, address: `192.0.2.${n}:8080`, endpoints: [] },
      public_key: Buffer.from(keyOf(n)).toString('base64'),
    });
  const created = (id: string, name: string, source_peer_id: string, target_peer_id: string) =>
    event('service.created', id, {
      ...{ name, source_peer_id, target_peer_id, transport_type: 'tcp', on_failure: 'reject' },
      ...{ requires_interface: false, desired_ipv4_cidr: null, desired_ipv6_cidr: null },
      ...{ fully_transparent: false, bandwidth_limit_mbps: 0 },
    });
  at(0, agentStarted, admitted(1), admitted(2), ...FIRST_PASSES);
  at(
    0,
    created(WEB, 'web', ENTRY, EXIT),
    created(MAIL, 'mail', ENTRY, EXIT),
    created(BACK, 'back', EXIT, ENTRY),
  );
  const secondOf = (time: string | null) =>
    time === null ? Number.POSITIVE_INFINITY : (Date.parse(time) - began) / 1_000;
  return {
    at,
    periods: (exposed: PeriodQuestion['exposed']) =>
      atOnce(periodsOf(log, { exposed })).periods.map((one) => ({
        ...one,
        from: secondOf(one.from),
        until: secondOf(one.until),
      })),
    problemsAt(second: number) {
      const moment = { first: timeOf(second), last: timeOf(second) + 999 };
      return atOnce(problemsIn(log, String, { since: moment, until: moment }, String)).periods.map(
        ({ detail }) => detail,
      );
    },
  };
}

t.test('a typo, a narrowed route and a deleted service each have a period', async (t) => {
  const { at, periods, problemsAt } = createEntry(t);
  const route = { service_id: WEB, dest_cidr: '10.3.0.0/24' };
  at(1, added(1, route), added(9, { service_id: BACK, dest_cidr: '10.1.0.0/24' }));
  at(10, moved(1, WEB, '10.30.0.0/24'), deleted(9, BACK));
  at(72, moved(1, WEB, route.dest_cidr));
  at(100, deleted(1, WEB), added(2, { ...route, protocol: 'tcp' }));
  at(130, deleted(2, WEB), added(3, route));
  at(200, event('service.deleted', WEB));
  at(260, added(4, { service_id: MAIL, dest_cidr: '10.3.0.0/25' }));
  at(270, added(5, { service_id: MAIL, dest_cidr: '10.3.0.128/25' }));
  t.same(
    periods('all').map(({ from, until, protocols, detail }) => `${from}-${until} ${protocols}: ${detail}`),
    [
      '10-72 all: any -> 10.3.0.0/24, after a route was changed',
      '72-Infinity all: any -> 10.30.0.0/24, after a route was changed',
      '100-130 non_tcp: any -> 10.3.0.0/24 (UDP; ICMP; other protocols), after a route was deleted',
      '200-270 all: any -> 10.3.0.0/24, after the service was deleted',
    ],
  );
  t.match(periods('all')[0], { service_id: WEB, traffic: 'direct', cause: 'no_route', on_failure: 'reject' });
  t.match(periods('10.3.0.9/32' as Cidr).at(-1), { from: 200, until: 260 }, 'one address has its own end');
  t.match(problemsAt(40), { length: 1, 0: /10\.3\.0\.0/ });
  t.same(problemsAt(72), [], 'the fix of a typo is no problem');
  at(300, deleted(4, MAIL));
  t.match(problemsAt(300), { length: 1, 0: /10\.3\.0\.0\/25/ });
  t.same(problemsAt(301), [], 'a network that never gets a route again is no lasting problem');
});

t.test('an audit counts the intended network of a typo, and every other lasting loss', async (t) => {
  const { at, periods } = createEntry(t);
  const route = (n: number) => added(n, { service_id: WEB, dest_cidr: `10.${n}.0.0/24` });
  at(1, route(1), route(2), route(3));
  at(5_000, moved(1, WEB, '10.10.0.0/24'));
  at(9_000, moved(1, WEB, '10.1.0.0/24'));
  at(9_100, route(40));
  at(9_132, moved(40, WEB, '10.4.0.0/24'));
  at(9_200, moved(2, WEB, '10.22.0.0/24'));
  at(9_300, deleted(1, WEB));
  at(9_400, added(5, { service_id: WEB, dest_cidr: '10.1.0.0/24' }), deleted(3, WEB));
  t.same(
    periods('possible').map(({ from, until, detail }) => `${from}-${until} ${detail}`),
    [
      '5000-9000 any -> 10.1.0.0/24, after a route was changed',
      '9100-9132 any -> 10.4.0.0/24, until it replaced a network that was probably mistyped',
      '9200-Infinity any -> 10.2.0.0/24, after a route was changed',
      '9300-9400 any -> 10.1.0.0/24, after a route was deleted',
      '9400-Infinity any -> 10.3.0.0/24, after a route was deleted',
    ],
  );
});

for (const seed of seeds('1-6'))
  t.test(`seed ${seed}: an address has a period exactly while a flow to it has lost its route`, async (t) => {
    const { at, periods } = createEntry(t);
    const random = seededRandom(seed);
    const pick = <T>(all: readonly T[]): T => all[Math.floor(random.fraction() * all.length)] as T;
    const hosts = [1, 65, 129, 193];
    const networks = ['0/24', '0/25', '128/25', '0/26', '64/26', '192/26'].map((end) => `10.3.0.${end}`);
    const flows = hosts.flatMap((host) => ['tcp', 'udp', 'other'].map((protocol) => ({ host, protocol })));
    const takes = ({ dest_cidr, protocol }: Route, flow: (typeof flows)[number]): boolean => {
      const [first = 0, length = 0] = dest_cidr.slice('10.3.0.'.length).split('/').map(Number);
      return (
        flow.host >= first &&
        flow.host < first + 2 ** (32 - length) &&
        (protocol ?? flow.protocol) === flow.protocol
      );
    };
    const routes = new Map<number, Route>();
    const everCarried = new Set<object>();
    const seen: string[] = [];
    let count = 0;
    function change(): AnyNewEvent {
      const [number, route] = pick([...routes]) ?? [];
      if (number === undefined || route === undefined || random.fraction() < 0.35) {
        const protocol = pick(['tcp', 'udp', '', '']);
        const fresh = {
          service_id: pick([WEB, MAIL]),
          dest_cidr: pick(networks),
          ...(protocol && { protocol }),
        };
        routes.set(++count, fresh);
        return added(count, fresh);
      }
      if (random.fraction() < 0.6 && routes.delete(number)) return deleted(number, route.service_id);
      const dest_cidr = pick(networks);
      routes.set(number, { ...route, dest_cidr });
      return moved(number, route.service_id, dest_cidr);
    }
    const seconds = Array.from({ length: 60 }, (_, n) => n + 1);
    for (const second of seconds) {
      at(second, ...Array.from({ length: pick([1, 1, 2]) }, change));
      const carried = flows.filter((flow) => [...routes.values()].some((route) => takes(route, flow)));
      for (const flow of carried) everCarried.add(flow);
      const lost = flows.filter((flow) => everCarried.has(flow) && !carried.includes(flow));
      seen.push(hosts.filter((host) => lost.some((flow) => flow.host === host)).join());
    }
    const holds = (all: ReturnType<typeof periods>, second: number) =>
      all.some(({ from, until }) => from <= second && second < until);
    const told = new Map(hosts.map((host) => [host, periods(`10.3.0.${host}/32` as Cidr)]));
    t.ok(seen.some(Boolean), 'some traffic has lost its route');
    t.same(
      seconds.map((second) => hosts.filter((host) => holds(told.get(host) ?? [], second)).join()),
      seen,
    );
    const all = periods('all');
    t.same(
      seconds.map((second) => holds(all, second)),
      seen.map(Boolean),
      'and so has the host',
    );
  });
