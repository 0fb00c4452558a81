import t from 'tap';
import { makeRunner, makeShelf, serviceId } from './harness.ts';

t.test('nothing is touched before the log was read and the agent bootstrapped', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry], { ready: false });
  await run.reconcilers.start();
  await run.clock.advance(1_000);
  await run.reconcilers.sync();
  t.equal(shelf.observed, 0);
  t.match(run.reconcilers.serviceStatus(serviceId(1)), {
    firewall: { state: 'pending', reason: 'waiting for the event log to be read' },
  });
  run.state.caughtUp = true;
  run.changed('cluster');
  await run.clock.advance(10);
  t.equal(shelf.observed, 0);
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall.reason, 'waiting for bootstrap');
  run.state.bootstrapped = true;
  run.changed('cluster');
  await run.clock.advance(10);
  t.equal(shelf.there, 'a');
  t.match(run.reconcilers.serviceStatus(serviceId(1)), { firewall: { state: 'applied', reason: null } });
});

t.test(
  'an idle host observes everything every ten minutes, and within a minute of new traffic',
  async (t) => {
    const { entry } = makeShelf();
    const prepare = t.capture(entry.passable, 'prepare', entry.passable.prepare);
    const fullPasses = () => prepare().filter(({ args }) => args[1] === 'full').length;
    let isIdle = true;
    const run = makeRunner([entry], { isIdle: () => isIdle });
    await run.reconcilers.start();
    await run.clock.advance(1_500_000);
    t.equal(fullPasses(), 3);
    isIdle = false;
    await run.clock.advance(60_000);
    t.equal(fullPasses(), 1);
  },
);

t.test('transitions become events, passes do not', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  t.match(run.recorded, [
    {
      type: 'reconcile.applied',
      entity: 'reconciler:firewall',
      data: { reconciler: 'firewall', position: 7, changes: 1 },
    },
  ]);
  run.types();
  await run.clock.advance(600_000);
  t.equal(shelf.observed, 11, 'a resync each minute');
  t.strictSame(run.types(), []);
  shelf.desired = 'b';
  run.changed('firewall');
  run.changed('firewall');
  run.changed('routes');
  await run.clock.advance(10);
  t.equal(shelf.there, 'b');
  t.equal(shelf.observed, 12, 'wakes of one transaction are one pass');
  t.strictSame(run.types(), ['reconcile.applied']);
  t.match(
    run.lines.map((line) => `${line.level} ${line.reconciler} ${line.text}`),
    ['info firewall applied', 'info firewall applied'],
  );
});

t.test('a host that needs nothing says once that it is in place', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.there = 'a';
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  t.match(run.recorded, [{ type: 'reconcile.applied', data: { changes: 0 } }]);
});

t.test('a foreign change is drift: found with its culprit, repaired within milliseconds', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  run.types();
  shelf.there = 'z';
  run.notice({ subsystem: 'route' });
  await run.clock.advance(1_000);
  t.equal(shelf.there, 'z', 'what it does not watch does not wake it');
  shelf.item = 'chain guard';
  run.notice({ pid: 4711, program: 'nft' });
  run.notice({ subsystem: 'rule' });
  await run.clock.advance(5);
  t.equal(shelf.there, 'a');
  t.match(run.recorded, [
    {
      type: 'drift.found',
      data: {
        differences: [{ item: 'chain guard', desired: 'a', observed: 'z' }],
        total: 1,
        pid: 4711,
        program: 'nft',
      },
    },
    { type: 'drift.repaired', data: { total: 1 } },
    { type: 'reconcile.applied' },
  ]);
  run.types();
  shelf.there = 'y';
  run.notice({ subsystem: 'link', overrun: true });
  await run.clock.advance(5);
  t.match(run.recorded[0], { type: 'drift.found', data: { pid: null, program: null } });
});

t.test('a program is named only when no other can have made the change', async (t) => {
  const nft = { pid: 1, program: 'nft' };
  const docker = { pid: 2, program: 'dockerd' };
  const nobody = { pid: null, program: null };
  for (const [why, item, before, during, named] of [
    ['one commit', 'table inet arctic', [nft], undefined, nft],
    ['the change is not in nftables', 'ip rule 92', [nft, { subsystem: 'rule' }], undefined, nobody],
    ['two programs', 'chain guard', [nft, docker], undefined, nobody],
    ['one program twice', 'chain guard', [nft, { ...nft, pid: 3 }], undefined, { pid: null, program: 'nft' }],
    ['lost notices', 'chain guard', [{ overrun: true }, nft], undefined, nobody],
    ['a commit during the pass', 'chain guard', [docker], nft, nobody],
  ] as const) {
    const { shelf, entry } = makeShelf();
    const run = makeRunner([entry]);
    await run.reconcilers.start();
    await run.clock.advance(10);
    run.types();
    Object.assign(shelf, { item, there: 'z', meanwhile: () => during && run.notice(during) });
    for (const notice of before) run.notice(notice);
    await run.clock.advance(5);
    t.hasStrict(run.recorded[0], { type: 'drift.found', data: named }, why);
  }
});

t.test('a desired state that changes while observing is no drift', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  run.types();
  shelf.meanwhile = () => {
    shelf.desired = 'b';
  };
  await run.clock.advance(60_000);
  t.equal(shelf.there, 'b');
  t.strictSame(run.types(), ['reconcile.applied']);
});

t.test('a failure backs off from 100 ms to a minute, and is told once', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.failWith = new Error('EPERM');
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(99);
  t.equal(shelf.observed, 1);
  await run.clock.advance(2);
  t.equal(shelf.observed, 2);
  await run.clock.advance(200);
  t.equal(shelf.observed, 3);
  await run.clock.advance(600_000);
  t.ok(shelf.observed > 15 && shelf.observed < 25, `${shelf.observed} attempts in ten minutes`);
  t.strictSame(run.types(), ['reconcile.failed']);
  t.match(run.reconcilers.status(), [
    { state: 'failed', last_error: 'EPERM', applied_digest: null, next_run_at: /^20/ },
  ]);
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall, { state: 'failed', reason: 'EPERM' });
  shelf.failWith = new Error('ENOMEM');
  await run.clock.advance(120_000);
  t.strictSame(run.types(), ['reconcile.failed'], 'another reason is another event');
  shelf.failWith = undefined;
  await run.reconcilers.sync();
  t.strictSame(run.types(), ['reconcile.applied']);
  t.match(run.reconcilers.status(), [{ state: 'applied', last_error: null, consecutive_failures: 0 }]);
  shelf.failWith = new Error('ENOMEM');
  shelf.desired = 'c';
  run.changed('firewall');
  await run.clock.advance(5);
  t.strictSame(run.types(), ['reconcile.failed'], 'after a success the same reason is news again');
});

t.test('a stale generation is looked at again at once, not failed', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.staleTimes = 3;
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(5);
  t.equal(shelf.there, 'a');
  t.equal(shelf.observed, 4);
  t.strictSame(run.types(), ['reconcile.applied']);
});

t.test('a problem of one service fails that service alone', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.problems = [{ service_id: serviceId(1), reason: 'name taken' }];
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(5);
  t.equal(shelf.there, 'a');
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall, { state: 'failed', reason: 'name taken' });
  t.match(run.reconcilers.serviceStatus(serviceId(2)).firewall, { state: 'applied' });
  t.strictSame(run.types(), ['reconcile.applied', 'reconcile.failed']);
  shelf.problems = [];
  await run.clock.advance(1_000);
  t.strictSame(run.types(), ['reconcile.applied']);
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall, { state: 'applied' });
});

t.test('a service that fails in every attempt is tried again, and is recorded once', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.service = serviceId(1);
  shelf.unmet = [{ service_id: serviceId(1), reason: 'device busy' }];
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(600_000);
  t.ok(shelf.applied > 10);
  t.strictSame(run.types(), ['reconcile.applied', 'reconcile.failed']);
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall, { state: 'failed', reason: 'device busy' });
  t.match(run.reconcilers.serviceStatus(serviceId(2)).firewall, { state: 'applied' });
  shelf.unmet = [];
  await run.clock.advance(60_000);
  t.strictSame(run.types(), ['reconcile.applied']);
  t.match(run.reconcilers.serviceStatus(serviceId(1)).firewall, { state: 'applied' });
});

t.test('what a problem kept from being done is no drift when it is done', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.there = 'a';
  shelf.problems = [{ service_id: serviceId(1), reason: 'the parent interface is missing' }];
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(5);
  run.types();
  shelf.problems = [];
  shelf.service = serviceId(1);
  shelf.there = '';
  await run.clock.advance(1_000);
  t.equal(shelf.there, 'a');
  t.strictSame(run.types(), ['reconcile.applied']);
  shelf.there = '';
  run.notice({});
  await run.clock.advance(1_000);
  t.strictSame(
    run.types(),
    ['drift.found', 'drift.repaired', 'reconcile.applied'],
    'without a problem it is',
  );
});

t.test('somebody who fights back is answered more slowly', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  for (let round = 0; round < 300; round += 1) {
    shelf.there = 'z';
    run.notice({});
    await run.clock.advance(100);
  }
  const types = run.types();
  const repairs = types.filter((type) => type === 'drift.repaired').length;
  t.ok(repairs >= 6 && repairs <= 15, `${repairs} repairs in 30 s of fight`);
  const [report] = await run.reconcilers.drift();
  const [status] = run.reconcilers.status();
  t.match(report, { differences: [{ item: 'shelf' }], repair_at: status?.next_run_at });
  t.ok(Date.parse(report?.repair_at ?? '') > run.clock.now(), 'repair waits, and is said to');
  const service = () => run.reconcilers.serviceStatus('svc_1' as never).firewall;
  t.match(
    service(),
    { state: 'failed', reason: /keeps changing shelf back/ },
    'the verdict cannot say carried',
  );
  t.equal(types.at(-1), 'reconcile.failed', 'nor can the history');
  await run.clock.advance(300_000);
  t.match(await run.reconcilers.drift(), [{ differences: { length: 0 }, repair_at: null }], 'in peace');
  t.same([service().state, run.types().at(-1)], ['applied', 'reconcile.applied']);
});

t.test('the runner reports when the log is applied, with or without a change', async (t) => {
  const { shelf, entry } = makeShelf();
  shelf.failWith = new Error('EPERM');
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  const seen: string[] = [];
  const ask = () => void run.reconcilers.applied('firewall').then(() => seen.push(shelf.there));
  ask();
  await run.clock.advance(1_000);
  t.strictSame(seen, []);
  shelf.failWith = undefined;
  await run.clock.advance(5_000);
  ask();
  await run.clock.advance(0);
  t.strictSame(seen, ['a', 'a']);
});

t.test('drift is reported without being touched', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  shelf.there = 'z';
  t.match(await run.reconcilers.drift(), [
    {
      reconciler: 'firewall',
      differences: [{ item: 'shelf', desired: 'a', observed: 'z' }],
      repair_at: null,
    },
  ]);
  t.equal(shelf.there, 'z');
  await run.reconcilers.sync();
  t.equal(shelf.there, 'a');
  Object.assign(shelf, { desired: 'b', inputs: 'a record has expired' });
  t.match(
    await run.reconcilers.drift(),
    [{ differences: { length: 0 } }],
    'a new fact of the host is no drift',
  );
  t.equal(shelf.there, 'b');
});

t.test(
  'who only observes leaves the host as it is at the end, too; to uninstall is another matter',
  async (t) => {
    const { shelf, entry } = makeShelf();
    const run = makeRunner([entry], { observeOnly: true });
    await run.reconcilers.start();
    await run.clock.advance(10);
    t.strictSame(run.types(), ['drift.found']);
    await run.reconcilers.stop();
    await run.reconcilers.cleanup('shutdown');
    t.same([shelf.applied, shelf.cleaned], [0, []]);
    await run.reconcilers.cleanup('all');
    t.strictSame(shelf.cleaned, ['all']);
  },
);

t.test('stop ends every timer; cleanup still works', async (t) => {
  const { shelf, entry } = makeShelf();
  const run = makeRunner([entry]);
  await run.reconcilers.start();
  await run.clock.advance(10);
  await run.reconcilers.stop();
  const { observed } = shelf;
  run.changed('firewall');
  run.notice({});
  await run.clock.advance(600_000);
  t.equal(shelf.observed, observed);
  await run.reconcilers.cleanup('shutdown');
  t.strictSame(shelf.cleaned, ['shutdown']);
});

t.test('the passes of one change are recorded together, and none is lost', async (t) => {
  const [first, second] = [makeShelf(), makeShelf()];
  const other = { ...second.entry, passable: { ...second.entry.passable, name: 'iptun' as const } };
  const runner = makeRunner([first.entry, other]);
  await runner.reconcilers.start();
  await runner.clock.advance(0);
  t.equal(runner.state.transactions, 2, 'the first passes date the end of the start, so they do not wait');
  runner.types();
  first.shelf.desired = second.shelf.desired = 'c';
  runner.changed('firewall');
  await runner.clock.advance(0);
  t.strictSame(runner.types(), ['reconcile.applied', 'reconcile.applied']);
  t.equal(runner.state.transactions, 3);
  first.shelf.desired = 'b';
  runner.changed('firewall');
  await runner.clock.advance(20);
  t.strictSame(runner.types(), ['reconcile.applied']);
});

t.test('any number of notices during a long pass cause one more pass', async (t) => {
  const { shelf, entry } = makeShelf();
  let finish = (): void => undefined;
  const slow = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const prepare: typeof entry.passable.prepare = (...all) => slow.then(() => entry.passable.prepare(...all));
  const runner = makeRunner([{ ...entry, passable: { ...entry.passable, prepare } }]);
  await runner.reconcilers.start();
  for (let n = 0; n < 20; n += 1) {
    runner.notice({});
    await runner.clock.advance(10);
  }
  finish();
  await runner.clock.advance(10);
  t.equal(shelf.observed, 2);
});

/** A runner whose observations take half a second. */
async function startSlowRunner() {
  const { shelf, entry } = makeShelf();
  const prepare: typeof entry.passable.prepare = async (...all) => {
    await new Promise<void>((resolve) => runner.clock.after(500, resolve));
    return entry.passable.prepare(...all);
  };
  const runner = makeRunner([{ ...entry, passable: { ...entry.passable, prepare } }]);
  await runner.reconcilers.start();
  await runner.clock.advance(1_000);
  return { shelf, runner };
}

t.test('one slow pass that found nothing does not delay the next repair', async (t) => {
  const { shelf, runner } = await startSlowRunner();
  runner.notice({});
  await runner.clock.advance(510);
  t.equal(shelf.observed, 2);
  shelf.there = 'z';
  runner.notice({ subsystem: 'rule' });
  await runner.clock.advance(510);
  t.equal(shelf.there, 'a');
});

t.test('a stream of notices about other programs costs a fifth of the time', async (t) => {
  const { shelf, runner } = await startSlowRunner();
  async function passesIn(seconds: number): Promise<number> {
    const before = shelf.observed;
    for (let n = 0; n < seconds * 10; n += 1) {
      runner.notice({});
      await runner.clock.advance(100);
    }
    return shelf.observed - before;
  }
  await passesIn(10);
  t.equal(await passesIn(50), 20);
});
