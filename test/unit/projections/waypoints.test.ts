/** Past states that start at a waypoint equal those folded from the first event. */
import { join } from 'node:path';
import Database from 'better-sqlite3';
import t from 'tap';
import type { Position } from '../../../events/brand.ts';
import { endOfMs } from '../../../events/hlc.ts';
import type { Log } from '../../../events/log/contract.ts';
import { atOnce } from '../../../events/slices.ts';
import { compareMoments } from '../../../projections/difference.ts';
import { replay } from '../../../projections/replay.ts';
import { createWaypoints } from '../../../projections/waypoints.ts';
import { exactly } from '../../patterns.ts';
import {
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
const open = (waypoints = log.waypoints) => {
  function* pages(filter: Parameters<Log['pages']>[0]) {
    for (const page of log.pages(filter)) {
      read += page.length;
      yield page;
    }
  }
  return createWaypoints({
    log: { head: log.head, writes: log.writes, waypoints, pages },
    clock,
    isRunning: () => true,
    onProblem: (reason) => problems.push(reason),
  });
};
const at = (position: number) => ({ position: position as Position });
const after = (seconds: number) => ({ hlc: endOfMs(START + seconds * 1_000) });

t.test('a full disk costs time, not the answer', async (t) => {
  const put = () => {
    throw new Error('disk full');
  };
  t.same(
    await replay(open({ ...log.waypoints, put }), log.origin, at(5_001)),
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
  await history.shortcuts.upTo();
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
