import { renameSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { openLogReader } from '../../../events/log/log.ts';
import { verifyLog } from '../../../events/proof/verify.ts';
import { createProjections } from '../../../projections/runner.ts';
import { calling, nextSlice, type Work } from '../../../src/scheduling/slices.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  overTheWire,
  routeAdded,
  temporaryDirectory,
} from './given-log.ts';

const SIZE = 600;
const ROUTES = Array.from({ length: SIZE }, (_, n) => routeAdded(n + 1));

function given(t: Test, n = 1) {
  const path = join(temporaryDirectory(t), 'arctic.db');
  const log = openHost({ path, n });
  t.teardown(() => log.close());
  return { path, log };
}

function* watched<T>(work: Work<T>, atPause: () => void): Work<T> {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
    atPause();
    yield;
  }
}

t.test('at every pause, reads and subscribers agree on all of a transaction or none', async (t) => {
  const source = given(t, 2).log;
  const sent = overTheWire(source.append(ROUTES, operator));
  for (const way of ['appended', 'received']) {
    const { path, log } = given(t);
    const outsider = openLogReader({ path });
    let told = 0;
    log.subscribe((events) => {
      told += events.length;
    });
    const seen = new Set<string>();
    const work: Work<unknown> =
      way === 'appended' ? log.appending(ROUTES, operator) : log.receiving(source.origin, keyOf(2), sent);
    await log.writes.run(
      watched(work, () => {
        const read =
          log.pages({ types: ['route.added'], limit: 1 }, { reverse: true }).next().value?.[0]?.seq ?? 0;
        seen.add([log.head, told, read, log.chains()[0]?.seq ?? 0, Math.min(told, outsider.head)].join());
      }),
    );
    outsider.close();
    t.same([...seen], ['0,0,0,0,0', '600,600,600,600,600'], way);
    t.match(verifyLog({ path }), { fault: undefined, events: SIZE, transactions: 1 });
  }
});

t.test('a synchronous write comes after the large one, at whichever turn it arrives', async (t) => {
  const { path, log } = given(t);
  for (let turns = 0; turns < 8; turns += 1) {
    await nextSlice();
    const before = log.head;
    const large = log.writes.run(log.appending(ROUTES, operator));
    for (let turn = 0; turn < turns; turn += 1) await nextSlice();
    t.equal(log.append([routeAdded(1)], operator)[0]?.seq, before + SIZE + 1);
    t.equal((await large)[0]?.seq, before + 1);
  }
  t.equal(verifyLog({ path }).fault, undefined);
});

t.test(
  'waiting writers pass waiting commands, survive a refusal, and run before the log closes',
  async (t) => {
    const { path, log } = given(t);
    const order: string[] = [];
    const large = log.writes.run(log.appending(ROUTES, operator));
    const refused = log.writes.run(log.appending([...ROUTES, routeAdded(-1)], operator), 'last');
    const command = log.writes.run(
      calling(() => order.push('command')),
      'last',
    );
    log.writes.whenFree(() => order.push(`event ${log.append([agentStarted], operator)[0]?.position}`));
    t.same(order, []);
    log.close();
    await Promise.all([large, command, t.rejects(refused, { code: 'INVALID_REQUEST' })]);
    t.same(order, [`event ${SIZE + 1}`, 'command']);
    t.match(verifyLog({ path }), { fault: undefined, events: SIZE + 1 });
  },
);

t.test('jobs that wait when the agent stops see the writes before them', async (t) => {
  const { log } = given(t);
  const projections = createProjections({ localPeer: log.origin }, { log, clock: systemClock });
  projections.start();
  const writing = [ROUTES, [agentStarted]].map((events) => log.writes.run(log.appending(events, operator)));
  const seen = log.writes.run(calling(() => projections.position));
  projections.stop();
  log.close();
  await Promise.all(writing);
  t.equal(await seen, SIZE + 1);
});

t.test('a log that was moved away while open takes a large write without the thread', async (t) => {
  const path = join(temporaryDirectory(t), 'arctic.db');
  const errors: unknown[] = [];
  const log = openHost({ path, onError: (error) => errors.push(error) });
  t.teardown(() => log.close());
  renameSync(path, `${path}.moved`);
  await log.writes.run(log.appending(ROUTES, operator));
  t.match(errors.join(), /could not start the write thread/);
  t.equal(log.read({}).length, SIZE);
});
