/** The times of one service, from the periods that its entry and its exit have recorded. */
import t from 'tap';
import {
  type Claim,
  claimOf,
  evidenceOf,
  plaintextClaims,
  plaintextTimes,
  releasedTimes,
  serviceTimes,
} from '../../../projections/history/service-times.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { countedLapse, type Lapse } from '../../../src/vocabulary/time/period.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../events/given-log.ts';

const ALL = { from: 0, until: 100_000 };
const ROSTER = {
  members: [],
  services: [{ id: 'web', name: 'web', from: null, plans: [{ from: null, entry: 'hq', exits: ['paris'] }] }],
};
const fault = (traffic, cause, protocols = 'all') =>
  ({ traffic, cause, protocols, detail: null, on_failure: 'reject' }) as Lapse;
const counted = (outcome) =>
  countedLapse({ side: 'entry', outcome, count: 9, sample: null, suspect: null }, 'reject');
const LAPSES = {
  down: fault('refused', 'exit_down'),
  noTunnel: fault('direct', 'tunnel_blocked', 'non_tcp'),
  unrouted: fault('direct', 'no_route'),
  blocked: fault('refused', 'no_route'),
  exempt: counted('exempt'),
  dropped: counted('dropped'),
};
const claim = (lapse: Lapse, from: number, until: number, peer = 'hq'): Claim =>
  claimOf(peer, { ...lapse, service_id: 'web', from: isoTime(from * 1_000), until: null }, until * 1_000);
const carried = (until = 100): Claim => ({
  ...claim(LAPSES.down, 0, until),
  traffic: 'encrypted',
  cause: '',
});
const readable: typeof serviceTimes = (roster, range, claims) =>
  plaintextTimes(range, plaintextClaims(roster, range, claims));
const told = (claims: readonly Claim[], word: (one: Claim) => string = ({ traffic }) => traffic) =>
  claims.map((one) => `${one.from / 1_000}-${one.until / 1_000} ${word(one)} ${one.cause}`.trim());

t.test('a part of a service does not hide the state of the rest', async (t) => {
  const { unrouted, blocked, exempt, down } = LAPSES;
  const claims = [carried(90), claim(blocked, 5, 100), claim(unrouted, 10, 100), claim(down, 30, 40)];
  claims.push(claim(exempt, 20, 50), claim(exempt, 85, 95, 'paris'));
  t.strictSame(told(serviceTimes(ROSTER, ALL, claims)), [
    ...['0-20 encrypted', '20-30 plaintext exempt', '30-40 rejected exit_down', '40-50 plaintext exempt'],
    ...['50-85 encrypted', '85-90 plaintext exempt', '90-100 unknown no_record'],
  ]);
  t.strictSame(told(readable(ROSTER, ALL, claims), evidenceOf), [
    ...['10-20 possible no_route', '20-50 counted exempt', '50-85 possible no_route'],
    ...['85-95 counted exempt', '95-100 possible no_route'],
  ]);
  t.strictSame(
    told(releasedTimes(ROSTER, ALL, claims)),
    ['0-5 encrypted', '5-10 rejected no_route', '10-100 plaintext no_route'],
    'a bundle of 1.10 keeps its figures',
  );
});

t.test('time in which either end dropped the traffic is not encrypted', async (t) => {
  const claims = [carried(), claim(LAPSES.dropped, 10, 55), claim(counted('failed'), 70, 80, 'paris')];
  t.strictSame(told(serviceTimes(ROSTER, ALL, [...claims, claim(LAPSES.dropped, 0, 100, 'rome')])), [
    ...[
      '0-10 encrypted',
      '10-55 failed dropped',
      '55-70 encrypted',
      '70-80 failed failed',
      '80-100 encrypted',
    ],
  ]);
});

for (const seed of seeds('1-20'))
  t.test(`seed ${seed}: each second has the same period in every range`, async (t) => {
    const random = seededRandom(seed);
    const below = (limit: number) => Math.floor(random.fraction() * limit);
    const claims = [
      carried(80),
      ...Object.values(LAPSES).map((one) => claim(one, below(70), 30 + below(70))),
    ];
    const cuts = [0, below(50), 50 + below(50), 100].map((second) => second * 1_000);
    const bySecond = (all: readonly Claim[]) =>
      all.flatMap(({ from, until, cause }) =>
        Array.from({ length: (until - from) / 1_000 }, (_, at) => `${from / 1_000 + at} ${cause}`),
      );
    for (const times of [serviceTimes, readable])
      t.strictSame(
        bySecond(cuts.slice(1).flatMap((until, at) => times(ROSTER, { from: cuts[at], until }, claims))),
        bySecond(times(ROSTER, ALL, claims)),
      );
  });

t.test('a network without a route stays readable after its service has gone', async (t) => {
  const roster = { ...ROSTER, services: [{ ...ROSTER.services[0], until: isoTime(40_000) }] };
  const claims = [claim(LAPSES.noTunnel, 30, 50), claim(LAPSES.unrouted, 40, 100)];
  t.strictSame(told(readable(roster, ALL, claims), evidenceOf), [
    '30-40 possible tunnel_blocked',
    '40-100 possible no_route',
  ]);
});
