/** The changes whose two times lie on different sides of a moment, against a scan of the whole log. */
import { join } from 'node:path';
import t from 'tap';
import type { StoredEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { tellLate } from '../../../events/time/late-changes.ts';
import { lateAcross, lateIn, pagesOf, type Run, timesOf } from '../../../events/time/two-times.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { lateLines } from '../../../src/vocabulary/text/late-text.ts';
import {
  agentStarted,
  keyOf,
  openHost,
  operator,
  routeAdded,
  seededRandom,
  setClock,
  temporaryDirectory,
} from './given-log.ts';

const directory = temporaryDirectory(t);
const clock = setClock();
const START = clock.now();
const SKEWS = [0, -7_000, 9_000];
const hosts = SKEWS.map((skew, index) =>
  openHost({
    path: join(directory, `${index}.db`),
    n: index + 1,
    clock: { ...clock, now: () => clock.now() + skew },
  }),
);
const [log] = hosts;
if (log === undefined) throw new Error('no host');
t.teardown(() => {
  for (const host of hosts) host.close();
});

const random = seededRandom(34);
const SECONDS = 200;
for (let second = 1; second <= SECONDS; second += 1) {
  clock.advance(1_000);
  const index = Math.floor(random.fraction() * hosts.length);
  const host: Log = hosts[index] ?? log;
  host.append([routeAdded(second), agentStarted], operator);
  if (host === log || random.fraction() > 0.25) continue;
  const missing = host.range(host.origin, (log.versionVector()[host.origin] ?? 0) + 1, SECONDS);
  atOnce(log.receiving(host.origin, keyOf(index + 1), missing));
}

const positions = (events: readonly StoredEvent[]) =>
  events.map(({ position }) => position).sort((a, b) => a - b);
const found = (runs: readonly Run[]) => positions([...pagesOf(log, runs)].flat());
const scanned = (wanted: (times: ReturnType<typeof timesOf>) => boolean) =>
  positions(log.read({}).filter((event) => wanted(timesOf(log, event))));
const crosses = ({ made, effect }: ReturnType<typeof timesOf>, ms: number) => made <= ms !== effect <= ms;

t.test('the search finds the changes that a scan finds, with clocks behind and ahead', async (t) => {
  let seen = 0;
  for (let first = START; first <= START + SECONDS * 1_000; first += 3_500) {
    const last = first + 12_000;
    const across = scanned((times) => crosses(times, first));
    seen += across.length;
    t.same(found(lateAcross(log, first)), across);
    const isInside = (ms: number) => first < ms && ms <= last;
    t.same(
      found(lateIn(log, first, last)),
      scanned(({ made, effect }) => isInside(made) !== isInside(effect)),
    );
  }
  t.ok(seen > 100, 'many changes were late');
});

t.test('a delay of milliseconds counts only for a moment inside it', async (t) => {
  const time = setClock();
  const [here, far] = [4, 5].map((n) => openHost({ path: join(directory, `${n}.db`), n, clock: time }));
  if (!here || !far) throw new Error('no host');
  t.teardown(() => {
    here.close();
    far.close();
  });
  atOnce(here.receiving(far.origin, keyOf(5), far.append([routeAdded(2)], operator)));
  time.advance(100);
  const events = far.append([routeAdded(1)], operator);
  time.advance(3);
  atOnce(here.receiving(far.origin, keyOf(5), events));
  t.same(
    [99, 100, 102, 103].map((ms) => lateAcross(here, START + ms).length),
    [0, 1, 1, 0],
  );
  const nameOf = (id: string) =>
    ({ [far.origin]: 'rome', [here.origin]: 'sydney', [operator.actor.id ?? '']: 'ops' })[id];
  const late = atOnce(tellLate(here, lateAcross(here, START + 101), nameOf));
  t.match(late && lateLines(late), [
    '(made 2026-01-01 00:00:00.100 UTC by ops on rome, took effect on sydney 2026-01-01 00:00:00.103 UTC)',
  ]);
});
