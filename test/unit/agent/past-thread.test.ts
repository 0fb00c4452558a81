import { join } from 'node:path';
import t from 'tap';
import { createPastThread, PAST_LIMITS } from '../../../src/agent/past-thread.ts';
import { systemClock } from '../../../src/vocabulary/clock.ts';
import {
  agentStarted,
  agentStopped,
  openHost,
  operator,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';

const path = join(temporaryDirectory(t), 'arctic.db');
const clock = setClock();
const log = openHost({ path, clock });
t.teardown(() => log.close());
log.append([agentStarted], operator);

const now = clock.now() + 60_000;
const message = {
  name: 'problems',
  question: { since: { first: 0, last: 0 }, until: { first: now, last: now } },
  present: { now, networks: [], copyEnds: {} },
  changes: 0,
} as const;

function threadWith(t, limits = {}) {
  const thread = createPastThread(path, systemClock, {
    ...PAST_LIMITS,
    program: 'dist/cli/past.cjs',
    ...limits,
  });
  t.teardown(thread.stop);
  return (signal = new AbortController().signal, other = {}) => thread.ask({ ...message, ...other }, signal);
}

t.test('the thread reads the log of a running agent, and outlasts a client that leaves', async (t) => {
  const ask = threadWith(t);
  t.strictSame((await ask()).downtimes, [], 'the end of the log is no gap');
  const leaving = new AbortController();
  const left = ask(leaving.signal);
  setImmediate(() => leaving.abort(new Error('gone')));
  await left.catch(() => {});
  log.append([agentStopped('upgrade')], operator);
  t.match((await ask()).downtimes, [{ cause: 'agent_stopped' }]);
});

t.test('a replayed state comes as bytes, and the heap grows with the changes', async (t) => {
  const replay = { name: 'replay', question: { basis: 'made' }, changes: 50_000 };
  const bytes = await threadWith(t, { heapMiB: 4 })(undefined, replay);
  t.match(JSON.parse(new TextDecoder().decode(bytes)), { state: { routes: { length: 0 } } });
});

t.test('a question that exceeds a limit ends only its thread', async (t) => {
  await t.rejects(threadWith(t, { ms: 1 })(), { code: 'UNAVAILABLE', message: /takes longer than/ });
  const ask = threadWith(t, { heapMiB: 4 });
  for (const _ of [1, 2]) await t.rejects(ask(), { code: 'UNAVAILABLE', message: /more than 4 MiB/ });
});
