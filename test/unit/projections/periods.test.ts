/** One entry with a `direct` and a `reject` service, on a real log with the agent's damper and record of runs. */

import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openLogReader } from '../../../events/log/log.ts';
import { openDatabase } from '../../../events/log/schema.ts';
import { peerIdOf } from '../../../events/proof/peer-id.ts';
import { driftAt } from '../../../projections/history/drift-history.ts';
import { eachEpisode } from '../../../projections/history/episodes.ts';
import type { EventSource } from '../../../projections/history/past.ts';
import { type PeriodLog, periodsOf, verdictsAt } from '../../../projections/history/periods.ts';
import { faultOfPeriod } from '../../../projections/verdict/verdict.ts';
import { prepareMarks } from '../../../src/agent/alive-mark.ts';
import { createDamper } from '../../../src/agent/damper.ts';
import { createRunRecord } from '../../../src/agent/run-record.ts';
import { createTimeWatch } from '../../../src/agent/time-watch.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { createIds, newCorrelationId, newEventId } from '../../../src/vocabulary/ids.ts';
import { formatHlc, isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { momentOf } from '../../../src/vocabulary/time/moment.ts';
import { lengthText } from '../../../src/vocabulary/time/period.ts';
import {
  agentStarted,
  FIRST_PASSES,
  keyOf,
  openHost,
  operator,
  seededRandom,
  temporaryDirectory,
} from '../events/given-log.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const [ENTRY, EXIT] = [peerIdOf(keyOf(1)), peerIdOf(keyOf(2))];
const [WEB, PAYROLL] = [`svc_${'1'.padStart(26, '0')}`, `svc_${'2'.padStart(26, '0')}`];
const event = (type: string, entity: string, data = {}) => ({ type, entity, data }) as AnyNewEvent;
const both = (type: string, data = {}) => [WEB, PAYROLL].map((id) => event(type, id, data));
const pass = (reconciler = 'firewall') =>
  event('reconcile.applied', `reconciler:${reconciler}`, {
    reconciler,
    digest: 'a'.repeat(64),
    position: 0,
    changes: 1,
  });
const failure = (reconciler: string, reason: string) =>
  event('reconcile.failed', `reconciler:${reconciler}`, { reconciler, reason, position: 0 });
const admitted = (n: number, name: string) =>
  event('peer.admitted', peerIdOf(keyOf(n)), {
    peer_id: peerIdOf(keyOf(n)),
    name,
    public_key: Buffer.from(keyOf(n)).toString('base64'),
    address: `192.0.2.${n}:8080`,
    endpoints: [],
  });
const created = (id: string, on_failure: string) =>
  event('service.created', id, {
    name: on_failure,
    source_peer_id: ENTRY,
    target_peer_id: EXIT,
    transport_type: 'tcp',
    requires_interface: false,
    desired_ipv4_cidr: null,
    desired_ipv6_cidr: null,
    fully_transparent: false,
    bandwidth_limit_mbps: 0,
    on_failure,
  });
const license = (to: string) =>
  event('license.state_changed', 'license', { license_id: `lic_${'1'.padStart(26, '0')}`, from: null, to });
const DOWN = both('service.unreachable', { reason: 'no link' });
const UP = both('service.reachable');

/** `watchesTime` costs a timer for each second of the test. */
function createEntry(t: Test, watchesTime = false) {
  const clock = new VirtualClock();
  const began = clock.now();
  /** `sleptMs` is missing from the monotonic clock. A frozen agent's timers wait in `held`. */
  const host = { skewMs: 0, sleptMs: 0, held: undefined as (() => void)[] | undefined };
  const hostClock = {
    now: () => clock.now() + host.skewMs,
    monotonic: () => clock.monotonic() - host.sleptMs,
    after: (ms: number, run: () => void) => clock.after(ms, () => (host.held ? host.held.push(run) : run())),
  };
  const directory = temporaryDirectory(t);
  const path = join(directory, 'a.db');
  const marks = prepareMarks({ dataDir: directory, runtimeDir: join(directory, 'run') }, 'peer');
  const log = openHost({
    path,
    clock: hostClock,
    connect(...given) {
      const db = openDatabase(...given);
      db.pragma('synchronous = OFF');
      return db;
    },
  });
  t.teardown(() => log.close());
  const ids = createIds({ clock, random: seededRandom(1) });
  const append = (events: readonly AnyNewEvent[]) =>
    void log.append(events, { ...operator, correlationId: newCorrelationId(ids) });
  const state = { isRecorded: true, runs: 0, traffic: 0 };
  function launch() {
    const own = ++state.runs;
    const timers = {
      ...hostClock,
      after: (ms: number, run: () => void) => hostClock.after(ms, () => state.runs === own && run()),
    };
    const damper = createDamper({
      clock: timers,
      log,
      newId: () => newEventId(ids),
      append,
      onError: t.error,
    });
    const logger = { warn: (_: object, text: string) => t.fail(text) };
    const run = createRunRecord(marks, {
      clock: timers,
      log,
      record: append,
      isRecorded: () => state.isRecorded,
      traffic: () => state.traffic,
      logger,
    });
    damper.start();
    run.start({ version: '1.6.0', node: 'v20', kernel: '6.1' });
    const time = createTimeWatch({ clock: timers, log, record: append, logger });
    if (watchesTime) time.start();
    return { damper, run, time };
  }
  let agent = launch();
  append([
    admitted(1, 'sydney'),
    admitted(2, 'london'),
    created(WEB, 'direct'),
    created(PAYROLL, 'reject'),
    ...FIRST_PASSES,
  ]);
  const until = (second: number) => clock.advance(began + second * 1_000 - clock.now());
  const secondOf = (time: string | null) => (time === null ? '' : (Date.parse(time) - began) / 1_000);
  const listed = (id: string, of: PeriodLog = log) => atOnce(periodsOf(of, { services: [id] })).periods;

  /** Every question about a range or a moment must agree with the whole list. */
  function checkMoments(): void {
    const all = atOnce(periodsOf(log, {})).periods;
    const edges = all.flatMap(({ from, until }) => [from, until ?? from].map(Date.parse));
    const wrong = [...new Set(edges)]
      .flatMap((ms) => [ms - 1, ms + 1])
      .filter((ms) => {
        const at = { first: ms, last: ms };
        const due = all.filter(({ from, until }) => from <= isoTime(ms) && (until ?? 'z') > isoTime(ms));
        const sorted = (list: Iterable<object>) => String([...list].map((one) => JSON.stringify(one)).sort());
        return (
          sorted(atOnce(periodsOf(log, { since: at, until: at })).periods) !== sorted(due) ||
          sorted(
            [...atOnce(verdictsAt(log, [WEB, PAYROLL], at)).values()].flatMap(({ faults }) =>
              faults.slice(0, 1),
            ),
          ) !== sorted(due.map(faultOfPeriod))
        );
      });
    t.same(
      wrong.map((ms) => secondOf(isoTime(ms))),
      [],
      'each moment agrees with the list',
    );
  }

  return {
    log,
    path,
    marks,
    state,
    checkMoments,
    time: (second: number) => isoTime(began + second * 1_000),
    async at(second: number, ...events: AnyNewEvent[]) {
      await until(second);
      append(agent.damper.damp(events));
    },
    async stop(second: number) {
      await until(second);
      if (watchesTime) agent.time.stop(append);
      agent.damper.stop();
      agent.run.stop('SIGTERM');
    },
    async step(second: number, ms: number) {
      await until(second);
      host.skewMs += ms;
    },
    async freeze(second: number) {
      await until(second);
      host.held = [];
    },
    /** `sleptMs`: the monotonic clock has stood still too. */
    async thaw(second: number, sleptMs = 0) {
      await until(second);
      const { held = [] } = host;
      Object.assign(host, { held: undefined, sleptMs: host.sleptMs + sleptMs });
      for (const run of held) run();
    },
    async kill(second: number) {
      await until(second);
      state.runs += 1;
    },
    async start(second: number) {
      await until(second);
      agent = launch();
    },
    periods: (id: string, of?: PeriodLog) =>
      listed(id, of).map(
        (one) =>
          `${secondOf(one.from)}-${secondOf(one.until)} ${one.traffic} ${one.cause}${one.protocols === 'all' ? '' : ' non-TCP'}`,
      ),
    drift: async (second: number, of: PeriodLog & EventSource = log) =>
      (await driftAt(of, ENTRY, { ms: began + second * 1_000 })).reconcilers[1],
  };
}

t.test('outages, a stop, a suspension and the removal of the exit follow on_failure', async (t) => {
  const { at, stop, start, periods, checkMoments } = createEntry(t);
  await at(10, ...both('service.tunnel_down', { reason: 'silent' }));
  await at(15, ...DOWN);
  await at(20, event('service.updated', WEB, { on_failure: 'reject' }));
  await at(25, event('service.updated', WEB, { on_failure: 'direct' }));
  await at(30, ...UP);
  await at(40, ...DOWN);
  await stop(50);
  await at(55, event('guard.lifted', ENTRY));
  await start(60);
  await at(61, pass());
  await at(62, pass('iptun'));
  await at(70, ...DOWN);
  await at(80, license('suspended'));
  await at(90, license('valid'));
  await at(95, license('warning'));
  await at(100, event('peer.removed', EXIT, { peer_id: EXIT, last_seq: 0 }));
  await at(110, event('service.deleted', WEB));
  t.same(periods(WEB), [
    '10-15 direct tunnel_blocked non-TCP',
    '15-20 direct exit_down',
    '20-25 refused exit_down',
    '25-30 direct exit_down',
    '40-50 direct exit_down',
    '50-60 direct agent_stopped',
    '60-62 direct agent_starting',
    '70-80 direct exit_down',
    '80-90 direct license_suspended',
    '100-110 direct exit_removed',
  ]);
  t.same(periods(PAYROLL), [
    '10-15 refused tunnel_blocked non-TCP',
    '15-30 refused exit_down',
    '40-50 refused exit_down',
    '50-55 refused agent_stopped',
    '55-60 direct guard_lifted',
    '60-61 direct agent_starting',
    '61-62 refused agent_starting',
    '70-80 refused exit_down',
    '80-90 refused license_suspended',
    '100- refused exit_removed',
  ]);
  checkMoments();
});

t.test('a change of on_failure that arrives in a start counts from the first pass', async (t) => {
  const { at, stop, start, periods, checkMoments } = createEntry(t);
  await stop(10);
  await start(20);
  await at(
    21,
    event('service.updated', WEB, { on_failure: 'reject' }),
    event('service.updated', PAYROLL, { on_failure: 'direct' }),
  );
  await stop(22);
  await start(30);
  // A pass that fails still applies the guard.
  await at(33, failure('firewall', 'no memory'));
  await at(35, ...FIRST_PASSES);
  await stop(40);
  await start(50);
  const expected = (before: string, after: string) => [
    `10-20 ${before} agent_stopped`,
    `20-21 ${before} agent_starting`,
    `21-22 ${before} agent_starting`,
    `22-30 ${before} agent_stopped`,
    `30-33 ${before} agent_starting`,
    `33-35 ${after} pass_failed`,
    `40-50 ${after} agent_stopped`,
    `50- ${after} agent_starting`,
  ];
  t.same(periods(WEB), expected('direct', 'refused'));
  t.same(periods(PAYROLL), expected('refused', 'direct'));
  checkMoments();
});

t.test('a crash is unknown from the last moment alive', async (t) => {
  const { at, kill, start, periods, drift, checkMoments, state, marks, log, time } = createEntry(t);
  await kill(125);
  await start(170);
  await at(171, ...FIRST_PASSES);
  t.match(await drift(119), { until: { time: time(120) } });
  t.match(await drift(150), { state: 'unknown', text: 'agent crashed' });
  t.match(await drift(170.5), { state: 'pending' });
  await at(185);
  state.isRecorded = false;
  await kill(300);
  state.isRecorded = true;
  await start(310);
  await at(311, ...FIRST_PASSES);
  await kill(400);
  for (const mark of Object.values(marks)) writeFileSync(mark, `${Date.parse(time(400))} ${log.head + 1}\n`);
  await start(410);
  t.same(periods(WEB), [
    '120-170 unknown agent_crashed',
    '170-171 direct agent_starting',
    // Events waited in memory.
    '180-310 unknown agent_crashed',
    '310-311 direct agent_starting',
    // The mark belongs to a newer copy of the log.
    '311-410 unknown agent_crashed',
    '410- direct agent_starting',
  ]);
  checkMoments();
});

t.test(
  'a power cut is unknown from the last mark on the disk, which an idle agent seldom writes',
  async (t) => {
    const { at, kill, start, periods, checkMoments, state, marks } = createEntry(t);
    const written = new Set<string>();
    for (let second = 0; second < 3_500; second += 10) {
      await at(second);
      written.add(readFileSync(marks.disk, 'utf8'));
    }
    t.equal(written.size, 4);
    await kill(3_505);
    rmSync(marks.memory);
    await start(4_000);
    await at(4_001, ...FIRST_PASSES);
    for (state.traffic = 4_010; state.traffic < 4_300; state.traffic += 10) await at(state.traffic);
    await kill(4_295);
    rmSync(marks.memory);
    await start(4_400);
    t.same(periods(WEB), [
      '2700-4000 unknown agent_crashed',
      '4000-4001 direct agent_starting',
      // Under traffic the mark is a minute old at most.
      '4240-4400 unknown agent_crashed',
      '4400- direct agent_starting',
    ]);
    checkMoments();
  },
);

t.test('without a mark in memory, the disk dates a crash', async (t) => {
  const { kill, start, periods, marks } = createEntry(t);
  Object.assign(marks, { memory: undefined });
  await kill(125);
  await start(170);
  t.equal(periods(WEB)[0], '120-170 unknown agent_crashed');
});

t.test(
  'each agent of a host has its own mark in memory, and none in a place that it cannot trust',
  async (t) => {
    const runtimeDir = join(temporaryDirectory(t), 'run');
    const memoryOf = (dataDir: string, peer: string) => prepareMarks({ dataDir, runtimeDir }, peer).memory;
    t.equal(
      new Set([memoryOf('/a', 'one'), memoryOf('/b', 'one'), memoryOf('/a', 'two'), undefined]).size,
      4,
    );
    chmodSync(runtimeDir, 0o777);
    t.equal(memoryOf('/a', 'one'), undefined);
  },
);

t.test('the log of an older agent: two starts in a row, and the bypass of a tunnel', async (t) => {
  const { at, periods, drift, checkMoments } = createEntry(t);
  await at(10, event('tunnel.passed_by', EXIT));
  await at(20, event('tunnel.resumed', EXIT));
  await at(100, agentStarted, ...FIRST_PASSES);
  t.same(periods(WEB), ['10-20 direct tunnel_blocked non-TCP', '20-100 unknown agent_crashed']);
  t.match(await drift(50), { state: 'unknown' });
  checkMoments();
});

t.test('a full disk, a restore and the end of a copied log are unknown', async (t) => {
  const { at, start, periods, drift, checkMoments, time, path } = createEntry(t);
  await at(30, event('log.stalled', ENTRY, { since: time(10) }), ...DOWN, ...UP);
  await at(60, event('log.restored', ENTRY, { backup_created_at: time(40), position: 1 }));
  await start(70);
  await at(70, ...FIRST_PASSES);
  await at(80, event('credential.used', 'x', { client_id: operator.actor.id }));
  const known = ['10-30 unknown log_stalled', '40-70 unknown log_restored'];
  t.same(periods(WEB), known);
  checkMoments();
  const copy = openLogReader({ path });
  t.teardown(() => copy.close());
  t.same(periods(WEB, copy), [...known, '80- unknown log_ended']);
  for (const second of [20, 50, 65, 90]) t.match(await drift(second, copy), { state: 'unknown' });
});

t.test('a gap that a member claims afterwards hides no bypass from an audit', async (t) => {
  for (const claim of [
    (since: string) => event('log.stalled', ENTRY, { since }),
    (since: string) => event('log.restored', ENTRY, { backup_created_at: since, position: 1 }),
  ]) {
    const { at, start, log, time } = createEntry(t);
    await at(20, ...DOWN);
    await at(30, ...UP);
    await at(40, ...DOWN);
    await at(60, claim(time(10)));
    await start(60);
    await at(60, ...FIRST_PASSES);
    const bypassed = (id: string, since: number) =>
      atOnce(
        periodsOf(log, { services: [id], isAudit: true, since: momentOf(time(since), 0) }),
      ).periods.flatMap(({ hidesBypass, from, until }) => (hidesBypass ? [[from, until]] : []));
    const [first, second] = [[20, 30].map(time), [40, 60].map(time)];
    t.strictSame(
      [bypassed(WEB, 0), bypassed(WEB, 50), bypassed(PAYROLL, 0)],
      [[first, second], [second], []],
    );
  }
});

t.test('a failed pass concerns the services that it names', async (t) => {
  const { at, stop, start, periods, checkMoments } = createEntry(t);
  await at(10, failure('firewall', 'no memory'));
  await at(20, ...FIRST_PASSES);
  await at(30, failure('tproxy', `${PAYROLL}: no address`), failure('network', 'no parent'));
  await at(40, pass('tproxy'), failure('iptun', 'no device'));
  await stop(50);
  await start(50);
  await at(50, failure('firewall', 'no memory'));
  const [first, ...rest] = ['10-20 unknown pass_failed', '40-50 unknown pass_failed non-TCP'];
  t.same(periods(WEB), [first, ...rest, '50- direct pass_failed']);
  t.same(periods(PAYROLL), [first, '30-40 unknown pass_failed', ...rest, '50- refused pass_failed']);
  checkMoments();
});

t.test('each damped outage is a period, also the one that a crash leaves open', async (t) => {
  const { log, path, at, kill, start, periods, checkMoments } = createEntry(t);
  const due: string[] = [];
  for (const begin of [0, 3_000])
    for (let second = begin + 60; second <= begin + 900; second += 60) {
      await at(second, ...DOWN, pass());
      await at(second + 20, ...UP, pass());
      due.push(`${second}-${second + 20} direct exit_down`);
    }
  await at(3_965, ...DOWN);
  await kill(3_975);
  const copy = openLogReader({ path });
  t.teardown(() => copy.close());
  t.same(periods(WEB, copy), [...due, '3965- unknown log_ended'], 'a copy has the open summary too');
  await start(4_000);
  await at(4_000, ...FIRST_PASSES);
  t.same(periods(WEB), [...due, '3965-3970 direct exit_down', '3970-4000 unknown agent_crashed']);
  t.match(atOnce(periodsOf(log, { limit: 2 })), {
    period_count: 64,
    periods: { length: 2, 1: { cause: 'agent_crashed' } },
  });
  checkMoments();
});

t.test('lengths', async (t) => {
  t.same([20, 9_960, 125_000, 11_400_000, 187_200_000].map(lengthText), [
    '0.1 s',
    '10 s',
    '2 min 5 s',
    '3 h 10 min',
    '2 d 4 h',
  ]);
});

const DAY_MS = 86_400_000;

t.test('a frozen agent and a sleeping machine are unknown, and quiet minutes record nothing', async (t) => {
  const { at, freeze, thaw, stop, periods, drift, checkMoments, log } = createEntry(t, true);
  await freeze(10.5);
  await thaw(74);
  await freeze(100.5);
  await thaw(103);
  await freeze(200.5);
  await thaw(260, 59_000);
  await at(290, ...DOWN);
  await freeze(300.5);
  await thaw(400, 80_000);
  await at(410, ...UP);
  const { head } = log;
  await freeze(700.5);
  t.equal(log.head, head);
  await stop(730);
  t.same(periods(WEB), [
    '10-74 unknown agent_paused',
    '201-260 unknown clock_stepped',
    '290-300 direct exit_down',
    '300-400 unknown agent_paused',
    '400-410 direct exit_down',
    '700-730 unknown agent_paused',
    '730- direct agent_stopped',
  ]);
  t.match(await drift(40), { state: 'unknown' });
  checkMoments();
});

for (const ms of [DAY_MS, 20_000, -20_000, -DAY_MS])
  t.test(`outages keep their times when the clock jumps by ${ms} ms and returns`, async (t) => {
    const { at, step, periods, checkMoments, log, time } = createEntry(t, true);
    const stated = (second: number) => isoTime(Date.parse(time(second)) + ms);
    const condition = { code: 'peer-unreachable', severity: 'warning', subject: 'london', text: 'down' };
    await at(50, ...DOWN, event('condition.began', ENTRY, { ...condition, since: time(50) }));
    await step(60.2, ms);
    // The agent has not noticed the step yet.
    await at(60.5, ...UP);
    await at(
      70,
      event('condition.ended', ENTRY, { ...condition, since: stated(50), until: stated(65), times: 1 }),
    );
    // The damper holds the last of these.
    const starts = [80, 90, 100, 110, 120];
    for (const second of starts) {
      await at(second, ...DOWN);
      if (second === 120) await step(126.5, -ms);
      await at(second + 8, ...UP);
    }
    t.same(
      periods(WEB),
      ['50-60.5', ...starts.map((one) => `${one}-${one + 8}`)].map((span) => `${span} direct exit_down`),
    );
    checkMoments();
    const episodes: object[] = [];
    atOnce(eachEpisode(log, {}, (one) => episodes.push(one)));
    t.match(episodes, { length: 1, 0: { since: time(50), until: time(65) } });
    const untilHlc = formatHlc(Date.parse(time(75)), 0);
    const sinceHlc = formatHlc(Date.parse(time(45)), 0);
    t.equal(
      log.read({ types: ['condition.ended'], sinceHlc, untilHlc }).length,
      1,
      'a search by time finds the event',
    );
  });

t.test('a step or a pause that is claimed afterwards dates no earlier event', async (t) => {
  const { at, periods, log } = createEntry(t);
  const stepped = (step_ms: number, after: number) => event('clock.stepped', ENTRY, { step_ms, after });
  await at(10, ...DOWN);
  const down = log.head;
  await at(37, ...UP);
  const up = log.head;
  await at(100, stepped(27_000, down), stepped(-27_000, up));
  t.same(periods(WEB).slice(0, 1), ['10-37 direct exit_down']);
  await at(110, ...DOWN);
  await at(130, ...UP);
  await at(200, event('agent.paused', ENTRY, { pause_ms: 95_000 }));
  t.same(periods(WEB).slice(-2), ['110-130 direct exit_down', '130-200 unknown agent_paused']);
});

t.test('a clock may return in several steps, roughly, or with a reboot', async (t) => {
  const { at, step, kill, start, periods } = createEntry(t, true);
  async function outage(second: number) {
    await at(second, event('service.unreachable', WEB, { reason: 'no link' }));
    await at(second + 5, event('service.reachable', WEB));
  }
  await step(10.5, 3_600_000);
  await outage(20);
  await step(30.5, 3_600_000);
  await outage(40);
  await step(50.5, -7_200_000);
  await at(52);
  t.same(periods(WEB), ['20-25 direct exit_down', '40-45 direct exit_down']);
  await step(100.5, DAY_MS);
  await outage(110);
  await step(120.5, 3_000 - DAY_MS);
  await at(122);
  t.same(periods(WEB).slice(2), ['101-104 unknown clock_stepped', '113-118 direct exit_down']);
  await step(200.5, DAY_MS);
  await outage(210);
  await kill(216);
  await step(250, -DAY_MS);
  await start(260);
  await at(260, ...FIRST_PASSES);
  t.same(periods(WEB).slice(4), ['213-218 direct exit_down', '218-263 unknown agent_crashed']);
});

for (const ms of [DAY_MS, -DAY_MS])
  t.test(`a host boots with a clock that is off by ${ms} ms, and sets it later`, async (t) => {
    const { at, step, stop, start, periods, checkMoments } = createEntry(t, true);
    await stop(10);
    await step(15, ms);
    await start(20);
    await at(21, ...FIRST_PASSES);
    await at(30, ...DOWN);
    await step(40.5, -ms);
    await at(50, ...UP);
    t.same(periods(WEB), [
      '10-20 direct agent_stopped',
      '20-21 direct agent_starting',
      '30-50 direct exit_down',
    ]);
    checkMoments();
  });
