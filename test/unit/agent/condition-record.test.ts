import t from 'tap';
import { createConditionRecord } from '../../../src/agent/condition-record.ts';
import type { Finding } from '../../../src/health/contract.ts';
import { evaluate } from '../../../src/health/evaluate.ts';

const warning = (subject: string, severity: Finding['severity'] = 'warning'): Finding => ({
  code: 'any-condition',
  severity,
  area: 'peers',
  symptoms: [],
  subject,
  text: `${subject} is ill.`,
  remedy: 'Wait.',
  steps: [],
});
const leak = (since: number, last: number, count: number) =>
  evaluate({
    now: last,
    deviations: [
      {
        service_id: 'svc_1',
        name: 'web',
        onFailure: 'direct',
        side: 'entry',
        outcome: 'unencrypted',
        count,
        since,
        last,
        sample: null,
        suspect: null,
      },
    ],
  }).findings;

function scene() {
  let now = 0;
  const record = createConditionRecord('peer_1', { now: () => now, monotonic: () => now });
  /** One review a second. */
  const pass = (seconds: number, findings: (ms: number) => readonly Finding[]) =>
    Array.from({ length: seconds }, () => {
      now += 1_000;
      return record.review(findings(now));
    }).flat();
  const freeze = (seconds: number): void => {
    now += seconds * 1_000;
  };
  return { pass, freeze, finish: record.finish };
}
const second = (n: number) => new Date(n * 1_000).toISOString();

t.test(
  'a passing condition and a note leave no event; a lasting one is dated from its first sight',
  async (t) => {
    const { pass, finish } = scene();
    t.same(
      [
        ...pass(29, () => [warning('starting')]),
        ...pass(4, () => [warning('a')]),
        ...pass(31, () => [warning('a', 'info')]),
      ],
      [],
    );
    t.match(
      pass(600, () => [warning('a')]),
      { length: 2, 1: { type: 'condition.began', entity: 'peer_1', data: { since: second(65) } } },
    );
    t.same(finish(), [], 'the stop of the agent ends it');
    t.match(
      pass(9, () => []),
      {
        length: 1,
        0: { type: 'condition.ended', data: { since: second(65), until: second(665), times: 1 } },
      },
    );
  },
);

t.test('a deviation is recorded at once, from its first packet to its last', async (t) => {
  const { pass, finish } = scene();
  t.match(
    pass(1, () => leak(200, 900, 2)),
    [{ type: 'drift.traffic_began', entity: 'svc_1', data: { since: second(0.2) } }],
  );
  t.same(
    pass(12, () => leak(200, 3_000, 40)),
    [],
  );
  t.match(
    pass(1, () => leak(13_500, 14_000, 1)),
    [
      { type: 'drift.traffic_ended', data: { until: second(3), traffic: { count: 40 } } },
      { type: 'drift.traffic_began', data: { since: second(13.5) } },
    ],
  );
  t.match(
    finish(),
    [{ type: 'drift.traffic_counted', data: { traffic: { count: 1 } } }],
    'a stop is no repair',
  );
  pass(5, () => leak(13_500, 14_000, 1));
  t.match(finish(), [{ type: 'drift.traffic_ended', data: { until: second(14), traffic: { count: 1 } } }]);
});

t.test('a day of flapping costs 40 events and two in ten minutes, and loses no packet', async (t) => {
  const { pass } = scene();
  const CYCLE_MS = 12_000;
  const flapping = (ms: number) => {
    const since = ms - (ms % CYCLE_MS);
    return ms - since >= 1_000 && ms - since <= 10_000 ? leak(since, since + 1_000, 3) : [];
  };
  const events = [...pass(86_400, flapping), ...pass(600, () => [])];
  t.ok(events.length <= 40 + 2 * 145, `${events.length} events`);
  const ends = events.flatMap((event) => (event.type === 'drift.traffic_ended' ? [event.data] : []));
  t.equal(ends.length * 2, events.length);
  t.equal(
    ends.reduce((sum, { times }) => sum + times, 0),
    7_200,
  );
  t.equal(
    ends.reduce((sum, { traffic }) => sum + (traffic?.count ?? 0), 0),
    3 * 7_200,
  );
  t.equal(ends.at(-1)?.until, second(86_400 - 11), 'a delayed end has its real time');
});

t.test('a condition that flaps for a day is seven episodes', async (t) => {
  const { pass } = scene();
  const events = [
    ...pass(86_400, (ms) => (ms % 60_000 > 30_000 ? [warning('a')] : [])),
    ...pass(600, () => []),
  ];
  t.equal(events.length, 1 + 14, 'its subject is identified once');
  t.match(events.at(-1), { type: 'condition.ended', data: { times: 1_440 - 6, until: second(86_400) } });
});

t.test('thousands of subjects of one condition are eleven episodes', async (t) => {
  const { pass } = scene();
  const all = Array.from({ length: 2_000 }, (_, n) => warning(`service-${n}`));
  const events = pass(40, () => all);
  t.equal(events.length, 2 * 11);
  t.match(events.at(-1)?.data, { text: /^1990 more/ });
  t.same(
    pass(10, () => all.toReversed()),
    [],
  );
});

t.test('a subject is identified again when its name belongs to another peer', async (t) => {
  const { pass } = scene();
  const of = (id: string) => () => [{ ...warning('a'), about: { kind: 'peer', id, name: 'a' } as const }];
  const events = ['peer_2', 'peer_2', 'peer_3'].flatMap((id) => [...pass(60, of(id)), ...pass(60, () => [])]);
  t.same(
    events.flatMap(({ type, data }) => (type === 'condition.identified' ? data.about.id : [])),
    ['peer_2', 'peer_3'],
  );
});

t.test('a condition does not end before it began, although the clock was set back', async (t) => {
  const time = { monotonic: 0, offset: 1_000_000 };
  const record = createConditionRecord('peer_1', {
    now: () => time.monotonic + time.offset,
    monotonic: () => time.monotonic,
  });
  record.review([warning('a')]);
  time.monotonic = 60_000;
  record.review([warning('a')]);
  time.offset -= 600_000;
  t.match(record.review([]), [{ data: { since: second(400), until: second(460) } }]);
});

t.test('a count that grows is recorded whenever its age has doubled', async (t) => {
  const { pass } = scene();
  const events = pass(86_400, (ms) => leak(200, ms, ms / 100));
  const counts = events.flatMap((one) =>
    one.type === 'drift.traffic_counted' ? [one.data.traffic?.count] : [],
  );
  t.strictSame(counts.slice(0, 4), [310, 610, 1_210, 2_410]);
  t.equal(events.length, 13);
});

for (const stepMs of [-600_000, 600_000])
  t.test(`a step of the wall clock by ${stepMs} ms keeps the length of counted traffic`, async (t) => {
    let [now, offset] = [0, 1_000_000];
    const record = createConditionRecord('peer_1', { now: () => now + offset, monotonic: () => now });
    const events = [];
    for (now = 1_000; now <= 20_000; now += 1_000) {
      if (now === 8_000) offset += stepMs;
      events.push(...record.review(now < 15_000 ? leak(offset, offset + 4_000, 7) : []));
    }
    const [since, until] = [second(offset / 1_000), second(offset / 1_000 + 4)];
    t.match(events, {
      length: 2,
      1: { type: 'drift.traffic_ended', data: { since, until, traffic: { count: 7 } } },
    });
  });

t.test('a condition that is gone after a pause of the agent ends at its last sight', async (t) => {
  const { pass, freeze } = scene();
  pass(40, () => [warning('a'), warning('b')]);
  freeze(60);
  t.match(
    pass(1, () => [warning('b')]),
    { length: 1, 0: { data: { subject: 'a', until: second(40) } } },
  );
});
