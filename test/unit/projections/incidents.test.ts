/** An incident names its first cause, and each consequence once. */
import t from 'tap';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { incidentsOf } from '../../../projections/verdict/incidents.ts';
import { rosterOf } from '../../../projections/verdict/roster.ts';
import type { Account } from '../../../projections/verdict/story.ts';
import type { Cause, Lapse } from '../../../src/vocabulary/time/period.ts';

const time = (second: number) => new Date(second * 1_000).toISOString();
const period = (service: string, cause: Cause, from: number, until: number, more: Partial<Lapse> = {}) =>
  ({
    service,
    service_id: service,
    cause,
    traffic: 'direct',
    protocols: 'all',
    detail: null,
    on_failure: 'direct',
    from: time(from),
    until: time(until),
    ...more,
  }) as const;
const counted = (
  service: string,
  outcome: 'failed' | 'lingering' | 'unencrypted',
  from: number,
  until: number,
) =>
  period(service, outcome, from, until, {
    traffic: outcome === 'failed' ? 'failed' : 'direct',
    counted: { side: 'entry', outcome, count: 1, sample: null, suspect: null },
  });
const condition = (code: string, subject: string, from: number, until: number) =>
  ({
    code,
    subject,
    severity: 'critical',
    text: `${code} of ${subject}.`,
    since: time(from),
    until: time(until),
  }) as const;

const roster = rosterOf(
  Object.entries({ web: 'hq', pos: 'hq', logs: 'dr' }).map(([id, target_peer_id]) => ({
    id,
    name: id,
    source_peer_id: 'shop',
    target_peer_id,
  })),
  ['shop', 'hq', 'dr'].map((id) => ({ id, name: id })),
);
const told = (account: Partial<Account>) =>
  incidentsOf(evidenceOf(roster, [['shop', account]])).map(({ text, from, until, consequences }) => [
    `${Date.parse(from ?? '') / 1_000}-${Date.parse(until ?? '') / 1_000} ${text}`,
    ...consequences.map((one) => one.text),
  ]);

const OUTAGE = [
  period('web', 'tunnel_blocked', 8, 10, { protocols: 'non_tcp' }),
  period('web', 'exit_down', 10, 50, { detail: 'no link' }),
  period('pos', 'exit_down', 10, 45, { detail: 'no link', traffic: 'refused' }),
  counted('web', 'lingering', 50, 70),
];

t.test('an unreachable peer explains the outages of its services, and nothing else', async (t) => {
  const conditions = [
    condition('service-direct', 'web', 11, 50),
    condition('service-cut-off', 'pos', 11, 45),
    condition('peer-unreachable', 'hq', 30, 44),
  ];
  const others = [
    counted('web', 'unencrypted', 20, 25),
    period('logs', 'exit_down', 21, 40, { detail: 'port closed' }),
  ];
  t.same(told({ conditions, periods: [...OUTAGE, ...others] }), [
    [
      '8-70 peer-unreachable of hq',
      'service web: non-TCP traffic bypassed and NOT encrypted: tunnel blocked',
      'service web: bypassed and NOT encrypted: exit down (no link)',
      'service pos: rejected',
      'service web: partly bypassed and NOT encrypted: older direct connections continued',
    ],
    ['20-25 service web: bypassed and NOT encrypted: packets left unencrypted'],
    ['21-40 service logs: bypassed and NOT encrypted: exit down (port closed)'],
  ]);
});

t.test('without a condition, the cause that the periods share comes first', async (t) => {
  const later = [
    period('web', 'agent_stopped', 200, 210),
    period('web', 'agent_starting', 210, 211),
    period('web', 'exit_down', 300, 310, { detail: 'no link' }),
  ];
  t.same(told({ periods: [...OUTAGE, ...later] }), [
    [
      '8-70 exit down (no link)',
      'service web: non-TCP traffic bypassed and NOT encrypted: tunnel blocked',
      'service web: bypassed and NOT encrypted',
      'service pos: rejected',
      'service web: partly bypassed and NOT encrypted: older direct connections continued',
    ],
    [
      '200-211 agent stopped',
      'service web: bypassed and NOT encrypted',
      'service web: bypassed and NOT encrypted: agent started, rules not applied yet',
    ],
    ['300-310 service web: bypassed and NOT encrypted: exit down (no link)'],
  ]);
});

t.test('an outage beyond a hub explains the failed connections at the entry', async (t) => {
  const hub = { name: 'hq', service: 'hq-depot', is_whole: true };
  const periods = [
    counted('web', 'failed', 5, 40),
    period('web', 'exit_down', 10, 40, { traffic: 'refused', hub }),
  ];
  t.same(told({ periods }), [
    [
      '5-40 exit down',
      'service web: failed: connections did not open, or were reset',
      'service web: rejected at the hub hq (service hq-depot)',
    ],
  ]);
});

t.test('a crash explains nothing that began before it', async (t) => {
  const periods = [
    counted('web', 'failed', 9, 14),
    period('web', 'exit_down', 10, 14),
    period('web', 'agent_crashed', 14, 20, { traffic: 'unknown' }),
  ];
  t.match(
    told({ periods }).map(([head]) => head),
    [/^9-14 exit down/, /^14-20 .*agent crashed/],
  );
});
