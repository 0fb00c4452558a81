/** Past states that start at a waypoint equal those folded from the first event. */

import { join } from 'node:path';
import Database from 'better-sqlite3';
import t from 'tap';
import type { Log } from '../../../events/log/contract.ts';
import { FOLD_VERSION } from '../../../projections/fold.ts';
import { compareMoments } from '../../../projections/history/difference.ts';
import { replay } from '../../../projections/history/replay.ts';
import { stateAt } from '../../../projections/history/replay-question.ts';
import { routingAt } from '../../../projections/history/routing.ts';
import { lookUpRoute } from '../../../projections/lookup.ts';
import { createWaypoints } from '../../../projections/snapshots/waypoints.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { Cidr, Position } from '../../../src/vocabulary/brand.ts';
import { type Clock, systemClock } from '../../../src/vocabulary/clock.ts';
import { endOfMs } from '../../../src/vocabulary/time/hlc.ts';
import { eventually } from '../../e2e/scenes/cluster.ts';
import { exactly } from '../../patterns.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  routeAdded,
  routeUpdated,
  SERVICE,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';
import { serviceSettings } from './history.ts';

const directory = temporaryDirectory(t);
const path = join(directory, 'here.db');
const clock = setClock();
const START = clock.now();
const log = openHost({ path, clock });
const far = openHost({ path: join(directory, 'far.db'), n: 2, clock: setClock(START + 500) });
t.teardown(() => {
  log.close();
  far.close();
});

log.append(
  [
    { type: 'service.created', entity: SERVICE, data: serviceSettings(1, log.origin, far.origin) },
    routeAdded(1),
  ],
  operator,
);
for (let second = 1; second <= 16; second += 1) {
  clock.advance(1_000);
  log.append(
    Array.from({ length: 1_000 }, (_, n) => routeUpdated(1, second * 1_000 + n)),
    operator,
  );
  // Written in the first second, received in the twelfth.
  if (second === 12) atOnce(log.receiving(far.origin, keyOf(2), far.append([routeAdded(2)], operator)));
}

const problems: string[] = [];
let read = 0;
/** The log, counting the events that are read. */
const counting = (source: Log): Log => ({
  ...source,
  *stored(filter, options) {
    for (const page of source.stored(filter, options)) {
      read += page.length;
      yield page;
    }
  },
  chain(...place) {
    const events = source.chain(...place);
    read += events.length;
    return events;
  },
});
const open = (source: Log = log, timers: Pick<Clock, 'after'> = clock) =>
  createWaypoints({
    log: counting(source),
    clock: timers,
    isRunning: () => true,
    onProblem: (reason) => problems.push(reason),
  });
const at = (position: number) => ({ position: position as Position });
const after = (seconds: number) => ({ hlc: endOfMs(START + seconds * 1_000) });

t.test('a full disk costs time, not the answer', async (t) => {
  const put = () => {
    throw new Error('disk full');
  };
  t.same(
    await replay(open({ ...log, waypoints: { ...log.waypoints, put } }), log.origin, at(5_001)),
    await replay(log, log.origin, at(5_001)),
  );
  t.same(problems.splice(0), ['could not write a waypoint (disk full)']);
});

t.test('states and differences are the same, also when asked at once', async (t) => {
  const history = open();
  const moments = [at(5_000), at(12_500), after(1), after(7), undefined];
  const states = await Promise.all(moments.map((moment) => replay(history, log.origin, moment)));
  for (const [index, moment] of moments.entries())
    t.same(states[index], await replay(log, log.origin, moment));
  t.equal(states[2]?.state.routes?.length, 2, 'an event that arrived late counts by its own time');
  const pair = { from: at(11_000), to: after(7) };
  t.same(await compareMoments(history, log.origin, pair), await compareMoments(log, log.origin, pair));
  t.same(problems, []);
});

t.test('after a restart only the events since the waypoint are read', async (t) => {
  read = 0;
  await replay(open(), log.origin, at(15_010));
  t.equal(read, 10);
});

t.test('a damaged waypoint is reported and skipped', async (t) => {
  new Database(path).exec('UPDATE waypoints SET state = zeroblob(99) WHERE position = 5000').close();
  const history = open();
  const right = await replay(log, log.origin, at(5_001));
  t.same(await replay(history, log.origin, at(5_001)), right);
  t.match(problems.splice(0), exactly([/waypoint 5000 is unusable/]));
  history.clear();
  await history.startFor(undefined, {});
  t.same(await replay(history, log.origin, at(5_001)), right);
  t.same(problems, []);
});

t.test('the index of times finds every position', async (t) => {
  await log.indexed();
  t.equal(log.positionAt(START - 1), 0);
  for (let second = 0; second <= 16; second += 1)
    t.equal(log.positionAt(START + second * 1_000), second * 1_000 + (second < 12 ? 2 : 3));
  const db = new Database(path, { readonly: true });
  t.equal(db.prepare('SELECT count(*) FROM event_blocks').pluck().get(), 15);
  db.close();
});

t.test('questions about one moment share one fold', async (t) => {
  const history = open();
  read = 0;
  for (const name of ['peers', 'services', 'routes'] as const)
    await replay(history, log.origin, at(15_010), name);
  t.equal(read, 10);
});

t.test('a host that joined later reads no more than the first host', async (t) => {
  // The other origin wrote during the same seconds, and its history arrives after the first one's.
  const time = setClock(START);
  const other = openHost({ path: join(directory, 'other.db'), n: 3, clock: time });
  const late = openHost({ path: join(directory, 'late.db'), n: 4, clock: setClock(START + 60_000) });
  t.teardown(() => {
    other.close();
    late.close();
  });
  for (let second = 1; second <= 16; second += 1) {
    time.advance(1_000);
    other.append(
      Array.from({ length: 1_000 }, (_, n) => routeUpdated(2, second * 1_000 + n)),
      operator,
    );
  }
  late.append([agentStarted, routeAdded(3)], operator);
  for (const [source, n] of [
    [log, 1],
    [far, 2],
    [other, 3],
  ] as const)
    for (let seq = 1; seq <= (source.versionVector()[source.origin] ?? 0);) {
      const events = source.range(source.origin, seq, 2_000);
      atOnce(late.receiving(source.origin, keyOf(n), events));
      seq += events.length;
    }
  open(late, { after: (_ms, run) => systemClock.after(0, run) }).keepUp();
  await eventually(
    'the waypoints are written unasked',
    async () => late.timeWaypoints.list(FOLD_VERSION).length === 6,
    120_000,
  );

  const history = open(late);
  const source = { log: counting(late), history, nameOf: () => undefined };
  /** One stretch between waypoints, and the probes of the searches. */
  const MOST = 5_000 + 500;
  for (const second of [7, 12, 16]) {
    const until = { first: START + second * 1_000, last: START + second * 1_000 };
    read = 0;
    const { late: note, ...state } = await stateAt(source, { until, basis: 'made', projection: undefined });
    t.ok(read < MOST, `replay of second ${second} read ${read} of ${late.head} events`);
    t.same(state, await replay(late, late.origin, after(second)));
    t.match(note, { count: 0, unexamined: 0, joined_at: '2026-01-01T00:01:00.000Z' });
    read = 0;
    const traffic = { destination: '192.168.100.1/32' as Cidr, source: undefined };
    await routingAt(source, until, async (views) => ({
      found: atOnce(lookUpRoute(views, late.origin, traffic)),
    }));
    t.ok(read < 500, `which read ${read} events`);
  }
  read = 0;
  const { changes } = await compareMoments(history, late.origin, {
    from: after(14),
    to: after(15),
    projection: 'routes',
  });
  t.same(
    changes.map(({ fields }) => fields[0]?.after),
    [15_999, 15_999],
  );
  t.ok(read < 2 * MOST + 2_000, `a difference read ${read} events`);
  t.same(problems, []);
});
