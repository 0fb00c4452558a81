/** A host whose clock was wrong for a while, on the SQLite log itself: what is told of then is right all the same. */
import { join } from 'node:path';
import t from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { driftAt, driftSince, undoings } from '../../../projections/history/drift-history.ts';
import type { Position } from '../../../src/vocabulary/brand.ts';
import { endOfMs } from '../../../src/vocabulary/time/hlc.ts';
import { exported, verified } from '../audit/audit-lab.ts';
import {
  agentStarted,
  agentStopped,
  openHost,
  operator,
  routeAdded,
  setClock,
  temporaryDirectory,
} from '../events/given-log.ts';

const RECONCILER = 'reconciler:firewall';
const applied = (position: number): AnyNewEvent => ({
  type: 'reconcile.applied',
  entity: RECONCILER,
  data: { reconciler: 'firewall', digest: 'a'.repeat(64), position, changes: 1 },
});
const found: AnyNewEvent = {
  type: 'drift.found',
  entity: RECONCILER,
  data: {
    reconciler: 'firewall',
    differences: [{ item: 'rule', desired: 'x', observed: null }],
    total: 1,
    pid: 4711,
    program: 'nft',
  },
};

interface Teardown {
  teardown(run: () => void): void;
}

const at = (time: string): number => Date.parse(`2026-03-${time.replace(' ', 'T')}:00Z`);

/** A log of events at what the clock showed: `01 10:00` is a time in March. */
function givenLog(t: Teardown, events: readonly (readonly [time: string, event: AnyNewEvent])[]): Log {
  const clock = setClock();
  const log = openHost({ path: join(temporaryDirectory(t), 'arctic.db'), clock });
  t.teardown(() => log.close());
  for (const [time, event] of events) {
    clock.set(at(time));
    log.append([event], operator);
  }
  return log;
}

t.test('a time is found where the log had come to, whatever the clock showed at a start', async (t) => {
  // No battery: the clock is set half a minute later, and until then the agent crashed once.
  const untilSet = [
    ['02 10:00', agentStarted],
    ['02 11:00', found],
    ['02 12:00', agentStopped('SIGTERM')],
    ['01 00:00', agentStarted],
    ['01 00:01', agentStarted],
    ['01 00:02', applied(1)],
  ] as const;
  const quiet = givenLog(t, untilSet);
  const behind = givenLog(t, [...untilSet, ['02 13:00', found]]);
  t.equal(behind.positionAt(at('02 13:00')), 7);
  for (const log of [behind, quiet])
    for (const [time, position] of [
      ['02 09:00', 0],
      ['02 10:30', 1],
      ['02 11:30', 2],
      ['02 12:30', 3],
    ] as const)
      t.equal(log.positionAt(at(time)), position, `behind: ${time}`);

  const ahead = givenLog(t, [
    ['01 20:00', agentStarted],
    // The clock holds the time of another zone.
    ['02 18:00', agentStarted],
    ['02 08:01', applied(1)],
    ['02 12:00', agentStarted],
    ['02 17:00', found],
    ['02 20:00', found],
  ]);
  for (const [time, position] of [
    ['02 08:00', 1],
    ['02 08:30', 3],
    ['02 12:30', 4],
    ['02 17:30', 5],
    ['02 18:30', 5],
    ['02 20:30', 6],
  ] as const)
    t.equal(ahead.positionAt(at(time)), position, `ahead: ${time}`);

  const setWhileDown = givenLog(t, [
    ['01 20:00', agentStarted],
    ['02 18:00', agentStarted],
    ['02 09:00', agentStarted],
    ['02 11:00', found],
    ['02 14:00', found],
    ['02 20:00', found],
  ]);
  for (const [time, position] of [
    ['02 08:00', 1],
    ['02 10:00', 3],
    ['02 15:00', 5],
    ['02 19:00', 5],
    ['02 21:00', 6],
  ] as const)
    t.equal(setWhileDown.positionAt(at(time)), position, `set while the agent was down: ${time}`);
});

t.test('drift of the past is told after a start with the clock behind, and where the log ends', async (t) => {
  const log = givenLog(t, [
    ['02 10:00', agentStarted],
    ['02 10:01', applied(1)],
    ['02 11:00', found],
    ['02 12:00', agentStopped('SIGTERM')],
    ['01 00:00', agentStarted],
    ['01 00:01', applied(1)],
    ['02 13:00', found],
  ]);
  const firewall = async (moment: Parameters<typeof driftAt>[2]) => {
    const { reconcilers, ...then } = await driftAt(log, log.origin, moment);
    return { ...then, state: reconcilers.find(({ reconciler }) => reconciler === 'firewall')?.state };
  };
  t.match(await firewall({ ms: at('02 10:30') }), { position: 2, state: 'matched' });
  t.match(await firewall({ ms: at('02 11:30') }), { position: 3, state: 'drifted' });
  t.match(await firewall({ ms: at('02 12:30') }), { position: 4, state: 'stopped' });
  const end = { at: '2026-03-02T13:00:00.000Z', position: 7, state: 'drifted' };
  t.match(await firewall({ position: 999 as Position }), end, 'past the end there is nothing else');
  const before = { at: '2026-03-02T10:00:00.000Z', position: 0, state: 'unknown' };
  t.match(await firewall({ position: 0 as Position }), before);
});

const repaired: AnyNewEvent = {
  type: 'drift.repaired',
  entity: RECONCILER,
  data: { reconciler: 'firewall', digest: 'a'.repeat(64), total: 1 },
};
const recovered: AnyNewEvent = {
  type: 'recovery.used',
  entity: 'recovery',
  data: { method: 'DELETE', path: '/v1/cluster/lock' },
};

t.test('after a start with the clock ahead, local events are found and told by when they were', async (t) => {
  const log = givenLog(t, [
    ['02 18:00', agentStarted],
    ['02 09:00', found],
    ['02 09:01', repaired],
    ['02 11:00', found],
    ['02 11:01', repaired],
    ['02 14:00', recovered],
    ['02 14:10', routeAdded(1)],
    ['02 15:00', found],
  ]);
  t.equal(driftSince(log, 'firewall', null)?.time, '2026-03-02T15:00:00.000Z');
  t.equal(undoings(log, 'firewall', ['rule']).get('rule')?.times, 1, 'hours apart is no fight');
  t.match((await driftAt(log, log.origin, { ms: at('02 10:00') })).reconcilers[1], {
    state: 'matched',
    text: /applied at 2026-03-02T09:01/,
    until: { time: '2026-03-02T11:00:00.000Z' },
  });
  const until = (time: string) => log.read({ untilHlc: endOfMs(at(time)) }).map(({ position }) => position);
  t.same(until('02 11:00'), [2, 3, 4]);
  t.same(until('02 14:30'), [2, 3, 4, 5, 6, 7]);
});

t.test('of exports hour by hour each local event is in one, and in the right one', (t) => {
  const HOUR = 3_600_000;
  const ahead = [
    ['01 20:00', agentStarted],
    ['02 18:00', agentStarted],
    ['02 08:01', found],
    ['02 14:00', recovered],
    ['02 19:00', found],
  ] as const;
  const behind = [
    ['01 20:00', agentStarted],
    ['01 21:00', found],
    ['01 22:00', agentStopped('SIGTERM')],
    ['01 00:00', agentStarted],
    ['01 00:01', recovered],
    ['02 08:30', found],
  ] as const;
  for (const [events, when] of [
    [ahead, '02 14'],
    [behind, '02 08'],
  ] as const) {
    const log = givenLog(t, events);
    const seen: number[] = [];
    for (let from = at('01 00:00'); from < at('04 00:00'); from += HOUR) {
      const iso = (ms: number): string => new Date(ms).toISOString();
      const lines = exported(log, { since: iso(from), until: iso(from + HOUR - 1) });
      t.equal(verified(lines).sound, true);
      const told = lines.map((line) => JSON.parse(line)).filter(({ kind }) => kind === 'event');
      seen.push(...told.map(({ position }) => position));
      if (from === at(`${when}:00`)) t.ok(told.some(({ event }) => event.type === 'recovery.used'));
    }
    t.same(
      seen,
      events.map((_, index) => index + 1),
    );
  }
  t.end();
});
