import { constants } from 'node:os';
import t from 'tap';
import type { TproxyStats } from '../../../../src/engines/tproxy/contract.ts';
import { createFailures } from '../../../../src/engines/tproxy/failures.ts';

const flowTo = (destination: string) => ({ source: '10.1.0.2', destination, port: 80 });

function scene() {
  let [now, inRow] = [0, 0];
  const entry = { bytesOut: 0, detail: { broken: 0 } };
  const failures = createFailures({
    clock: { monotonic: () => now },
    services: () => ({ svc: { entry } }) as unknown as TproxyStats['services'],
  });
  return {
    entry,
    failures,
    fail(...hosts: string[]) {
      for (const host of hosts)
        failures.note({
          kind: 'dial-failed',
          service: 'svc',
          flow: flowTo(host),
          error: constants.errno.EHOSTUNREACH,
          inRow: ++inRow,
          waitedMs: 0,
        });
    },
    answer() {
      inRow = 0;
      failures.note({ kind: 'found', service: 'svc' });
    },
    look(seconds: number, each = () => {}) {
      return Array.from({ length: seconds }, () => {
        now += 1_000;
        each();
        return failures.take();
      }).flat();
    },
  };
}

t.test('a dead host is no fault while other destinations answer or send', async (t) => {
  const { fail, answer, look, entry } = scene();
  fail(...Array(6).fill('10.2.0.9'));
  t.same(look(1), []);
  answer();
  t.same(look(9), []);
  const download = () => {
    entry.bytesOut += 1_000;
    fail('10.2.0.9');
  };
  t.same(look(30, download), []);
});

t.test('dials that keep failing count from the first, each once', async (t) => {
  const { fail, answer, look, failures } = scene();
  fail('10.2.0.9', '10.2.0.9');
  t.same(look(5), []);
  fail('10.2.0.9');
  t.match(look(3), { length: 1, 0: { side: 'entry', count: 3, firstAgoMs: 6_000, reason: /no route/ } });
  fail('10.2.0.8');
  t.match(look(3), {
    length: 1,
    0: { count: 1, flow: { source: '10.1.0.2', destination: '10.2.0.8', port: 80 } },
  });
  t.match(failures.lostDials('svc'), { count: 4 });
  fail('10.2.0.8');
  answer();
  t.match(look(3), { length: 1, 0: { count: 1, isUnanswered: false } }, 'also the last one before an answer');
  t.equal(failures.lostDials('svc'), undefined);
});

t.test('several lost hosts are a fault beside a download', async (t) => {
  const { fail, look, entry } = scene();
  fail('10.2.0.7', '10.2.0.8', '10.2.0.9');
  t.match(
    look(3, () => entry.bytesOut++),
    [{ count: 3 }],
  );
});

t.test('one event stands for all the resets that the relay counted', async (t) => {
  const { failures, look, entry } = scene();
  for (const [total, count] of [
    [5_000, 5_000],
    [5_002, 2],
  ]) {
    entry.detail.broken = total as number;
    failures.note({
      kind: 'broken',
      service: 'svc',
      flow: flowTo('10.2.0.9'),
      reason: 'no link came in time',
    });
    t.match(look(3), { length: 1, 0: { count, reason: 'reset: no link came in time' } });
  }
});

t.test('a source that the exit refuses is a failure, but no lost server', async (t) => {
  const { look, failures } = scene();
  const refused = { service: 'svc', flow: flowTo('10.2.0.9'), error: constants.errno.EACCES, waitedMs: 0 };
  for (const inRow of [1, 2, 3]) failures.note({ kind: 'dial-failed', ...refused, inRow });
  t.match(look(3), [{ count: 3, reason: /forbids/ }]);
  t.equal(failures.lostDials('svc', true), undefined);
  t.match(failures.lostDials('svc', false), { count: 3 });
});
