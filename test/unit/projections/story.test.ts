/** One fault is one incident that names its site, whichever members tell of it. */

import t from 'tap';
import { collect } from '../../../projections/verdict/collect.ts';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { storyOf } from '../../../projections/verdict/merge.ts';
import type { Roster } from '../../../projections/verdict/roster.ts';
import type { Account } from '../../../projections/verdict/story.ts';
import { fateLines, headlineOf } from '../../../projections/verdict/story-text.ts';
import { timelineOf } from '../../../projections/verdict/timeline.ts';
import { CONDITIONS } from '../../../src/health/table.ts';
import { FURTHER_SUBJECTS, PROBLEMS } from '../../../src/vocabulary/problems.ts';
import type { Cause, Lapse } from '../../../src/vocabulary/time/period.ts';
import { CAUSES } from '../../../src/vocabulary/time/period.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';

const members = ['hq', 'shop', 'depot', 'dr'];
const services = [
  { name: 'web', entry: 'shop', exits: ['hq', 'dr'], on_failure: 'direct' },
  { name: 'tills', entry: 'hq', exits: ['shop'], on_failure: 'reject' },
  { name: 'mail', entry: 'depot', exits: ['hq'], on_failure: 'direct' },
  { name: 'stock', entry: 'depot', exits: ['hq'], on_failure: 'reject' },
] as const;
const thing = (id: string) => ({ id, name: id, from: null, until: null });
const roster: Roster = {
  members: members.map(thing),
  services: services.map(({ name, ...plan }) => ({ ...thing(name), plans: [{ from: null, ...plan }] })),
};

const time = (second: number) => new Date(second * 1_000).toISOString();
const end = (second?: number) => (second === undefined ? null : time(second));
function period(service: string, cause: Cause, from: number, until?: number, more: Partial<Lapse> = {}) {
  const on_failure = services.find(({ name }) => name === service)?.on_failure ?? 'direct';
  const traffic = on_failure === 'reject' ? 'refused' : 'direct';
  const lapse: Lapse = { cause, traffic, on_failure, protocols: 'all', detail: null, ...more };
  return { ...lapse, service, service_id: service, from: time(from), until: end(until) };
}
const failed = (service: string, from: number, until?: number) =>
  period(service, 'failed', from, until, {
    traffic: 'failed',
    counted: { side: 'entry', outcome: 'failed', count: 1, sample: null, suspect: null },
  });
const condition = (code: string, subject: string | null, from: number, until?: number) =>
  ({ code, subject, severity: 'warning', text: `${code}.`, since: time(from), until: end(until) }) as const;
const lost = (peer: string, from: number, until?: number) => condition('peer-unreachable', peer, from, until);
const down = (cause: string, from: number, until?: number) => ({
  cause,
  from: time(from),
  until: end(until),
});

const accountsOf = (given: Record<string, Partial<Account>>) =>
  Object.entries(given).map(([peer_id, one]) => ({ peer_id, conditions: [], periods: [], ...one }));

function story(given: Record<string, Partial<Account>>, known = roster) {
  const missing = members.filter((id) => !(id in given)).map((id) => [id, 'timeout'] as const);
  return storyOf(evidenceOf(known, [...Object.entries(given), ...missing]));
}

/** The story of one second, from hosts that reply with `first`, and with `again` when they are asked for an earlier start. */
async function storyAt(second: number, first: Record<string, Partial<Account>>, again: typeof first) {
  const range = { since: time(second), until: time(second) };
  const outline = {
    ...range,
    peer_id: 'hq',
    is_limited: false,
    roster,
    foci: [],
    changes: [],
    has_older_changes: false,
  };
  const records = async (_, { since }) =>
    new Map(accountsOf(since === range.since ? first : again).map((one) => [one.peer_id, one]));
  return storyOf(await collect({ outline: async () => outline, records }, range));
}
const told = (given: Record<string, Partial<Account>>, known = roster) =>
  story(given, known).incidents.map((one) => [
    headlineOf(one, (at) => String(Date.parse(at) / 1_000)),
    ...fateLines(one, 3),
  ]);

t.test('the head office says what follows from a dead branch, also through its hub', async (t) => {
  const hub = { name: 'hq', service: 'tills', is_whole: true };
  const given = {
    hq: {
      conditions: [lost('shop', 100), condition('uplink-down', 'wan0 of peer shop', 105)],
      periods: [period('tills', 'exit_down', 108)],
      hubs: {
        uses: [],
        periods: [{ exit_id: 'hq', period: period('stock', 'exit_down', 108, undefined, { hub }) }],
      },
    },
    depot: {
      periods: [failed('stock', 110)],
      hubs: {
        uses: [{ service_id: 'stock', tcp: 'hq', tunnel: 'hq', from: time(0), until: null }],
        periods: [],
      },
    },
    dr: { conditions: [lost('shop', 98)] },
  };
  t.strictSame(told(given), [
    [
      'shop is down since 98; 3 services are affected',
      'probably bypassed (NOT encrypted): web',
      'rejected: stock and tills',
    ],
  ]);
  t.strictSame(story(given).missing, [{ peer_id: 'shop', host: 'shop', error: 'timeout', explained: true }]);
});

t.test('a fault beyond a hub is never blamed on the link to that hub', async (t) => {
  const hub = { name: 'hq', service: 'tills', is_whole: true };
  const beyond = (cause: Cause) => ({ periods: [period('stock', cause, 130, undefined, { hub })] });
  const hq = { conditions: [lost('shop', 100)], periods: [period('tills', 'tunnel_blocked', 108)] };
  t.match(told({ hq, depot: beyond('exit_down') }), { length: 1, 0: [/^shop is down/, /web/, /stock/] });
  for (const cause of ['exit_down', 'agent_crashed'] as const)
    t.match(
      told({ hq: {}, depot: beyond(cause) }),
      { length: 1, 0: [/^on depot since 130: .*hub hq/] },
      cause,
    );
});

t.test('a crash is one incident, although no other member has named the host', async (t) => {
  t.strictSame(
    told({
      hq: { periods: [period('tills', 'agent_crashed', 95, 120, { traffic: 'unknown' })] },
      shop: {
        conditions: [condition('service-on-fallback', 'web', 110, 140)],
        periods: [failed('web', 101, 112)],
      },
      depot: { periods: [period('mail', 'exit_down', 105, 128), period('stock', 'exit_down', 105, 128)] },
      dr: {},
    }),
    [
      [
        'hq was down from 95 to 120: agent crashed; 4 services were affected',
        'bypassed (NOT encrypted): mail',
        'rejected: stock',
        'unknown: tills',
        'on a fallback exit: web',
      ],
    ],
  );
});

t.test('a crash explains nothing about a service that was created after it', async (t) => {
  const accounts = {
    ...{ hq: {}, depot: {}, dr: {} },
    shop: { downtimes: [down('agent_crashed', 95, 120)], periods: [period('web', 'lingering', 126, 140)] },
  };
  const blamed = (created: number) => {
    const services = roster.services.map((one) => ({ ...one, from: time(created) }));
    const [crash] = story(accounts, { ...roster, services }).incidents;
    return crash.services.map(({ name }) => name);
  };
  t.strictSame([blamed(0), blamed(125)], [['web'], []]);
});

t.test('a lasting failure belongs to the outage in which it began, and not to a later crash', async (t) => {
  const { incidents } = story({
    ...{ depot: {}, dr: {} },
    shop: { downtimes: [down('agent_crashed', 90, 112)] },
    hq: { downtimes: [down('agent_crashed', 150, 170)], periods: [failed('web', 111)] },
  });
  t.strictSame(
    incidents.map(({ sites, services }) => [...sites, ...services.map(({ name }) => name)]),
    [['shop', 'web'], ['hq']],
  );
});

t.test('both ends of a dead uplink blame each other, and the isolated one is at fault', async (t) => {
  const twice = (peer: string) => [lost(peer, 130, 200), lost(peer, 1_030, 1_100)];
  t.strictSame(
    told({ hq: { conditions: twice('depot') }, depot: { conditions: twice('hq') }, shop: {}, dr: {} }),
    [['depot was cut off from hq from 130 to 200'], ['depot was cut off from hq from 1030 to 1100']],
  );
  t.strictSame(
    told({ hq: { conditions: [lost('shop', 1)] }, shop: { conditions: [lost('hq', 2)] }, depot: {}, dr: {} }),
    [['shop is unreachable from hq since 1']],
  );
});

t.test('a brief outage of one link blames neither end, because other hosts may have missed it', async (t) => {
  const silence = (peer: string, until: number) => ({ ...lost(peer, 100, until), began_by: time(102) });
  const headlineFor = (until: number, ...branches: string[]) =>
    told({
      ...{ shop: {}, dr: {} },
      hq: { conditions: branches.map((one) => silence(one, until)) },
      ...Object.fromEntries(branches.map((one) => [one, { conditions: [silence('hq', until)] }])),
    }).join();
  t.equal(headlineFor(104, 'depot'), 'depot was unreachable from hq from 100 to 104');
  t.equal(headlineFor(105, 'depot'), 'depot was cut off from hq from 100 to 105');
  t.equal(headlineFor(104, 'depot', 'shop'), 'hq was cut off from shop and depot from 100 to 104');
});

t.test("a silence dates the loss of a peer's traffic too, so it joins no earlier outage", async (t) => {
  const silence = (peer: string, from: number, until: number) => ({
    ...lost(peer, from, until),
    began_by: time(from + 1),
  });
  const [[headline]] = told({
    hq: {
      conditions: [silence('depot', 100, 104), silence('shop', 104, 131)],
      periods: [period('tills', 'exit_down', 111, 132)],
    },
    depot: {
      conditions: [silence('hq', 100, 104)],
      periods: [
        period('stock', 'exit_down', 111, 114, { hub: { name: 'hq', service: 'tills', is_whole: true } }),
      ],
    },
    ...{ shop: {}, dr: {} },
  });
  t.equal(headline, 'depot was unreachable from hq from 100 to 104');
});

t.test('two branches that fail in turn do not make the hub look cut off', async (t) => {
  const silence = (peer: string, from: number) => ({
    ...lost(peer, from, from + 7),
    began_by: time(from + 2),
  });
  const { incidents } = story({
    hq: { conditions: [silence('shop', 100), silence('depot', 111)] },
    shop: { downtimes: [down('agent_crashed', 95, 106)] },
    depot: { conditions: [silence('hq', 111)] },
    dr: {},
  });
  t.strictSame(
    incidents.map(({ sites }) => sites),
    [['shop'], ['depot']],
  );
});

t.test('a site that has lost one link is not cut off before it loses the others', async (t) => {
  const silence = (peer: string, from: number) => ({ ...lost(peer, from, 170), began_by: time(from + 2) });
  t.strictSame(
    told({
      hq: { conditions: [silence('shop', 100)] },
      dr: { conditions: [silence('shop', 140)] },
      shop: { conditions: [silence('hq', 100), silence('dr', 140)] },
      depot: {},
    }),
    [['shop was unreachable from hq from 100 to 170'], ['shop was cut off from dr from 140 to 170']],
  );
});

t.test('a host that was heard between two crashes has had two outages', async (t) => {
  const silence = (from: number, until: number) => ({
    ...lost('depot', from, until),
    began_by: time(from + 2),
  });
  const downtimes = [down('agent_crashed', 95, 108), down('agent_crashed', 108, 124)];
  t.strictSame(
    story({
      hq: { conditions: [silence(100, 109), silence(115, 125)] },
      depot: { downtimes },
      shop: {},
      dr: {},
    }).incidents.map(({ from, until }) => [from, until]),
    [[100, 109].map(time), [115, 125].map(time)],
  );
});

t.test("a hub that takes a former member's name keeps its own faults", async (t) => {
  const hub = { name: 'hq', service: 'tills', is_whole: true };
  const uses = [{ service_id: 'stock', tcp: 'hq', tunnel: 'hq', from: time(0), until: null }];
  const periods = [{ exit_id: 'hq', period: period('stock', 'agent_crashed', 100, 120, { hub }) }];
  const given = {
    hq: { periods: [period('tills', 'agent_crashed', 100, 120)], hubs: { uses: [], periods } },
    depot: { hubs: { uses, periods: [] } },
  };
  const former = { id: 'former', name: 'hq', from: null, until: time(500) };
  t.strictSame(told(given, { ...roster, members: [former, ...roster.members] }), told(given));
});

t.test("a hub keeps its faults if its log has a name that is another member's by now", async (t) => {
  const uses = [{ service_id: 'stock', tcp: 'hq', tunnel: 'hq', from: time(0), until: null }];
  function toldAs(name: string) {
    const hub = { name, service: 'tills', is_whole: true };
    const periods = [{ exit_id: 'hq', period: period('stock', 'exit_down', 100, 120, { hub }) }];
    return told({
      hq: { periods: [period('tills', 'exit_down', 100, 120)], hubs: { uses: [], periods } },
      depot: { hubs: { uses, periods: [] } },
      dr: {},
    });
  }
  t.strictSame(toldAs('dr'), toldAs('hq'));
});

t.test('a host that reaches nobody does not call the others dead', async (t) => {
  const headlines = (given: Record<string, Partial<Account>>) => told(given).map(([headline]) => headline);
  t.strictSame(headlines({ hq: { conditions: [lost('shop', 1), lost('depot', 5), lost('dr', 9)] } }), [
    'hq is cut off from shop, depot and dr since 1; 3 services are affected',
  ]);
  t.match(headlines({ depot: { conditions: [lost('hq', 1)] } }), [/^hq is unreachable from depot since 1/]);
  t.match(headlines({ shop: { conditions: [lost('hq', 1)] } }), [/^hq is down since 1/]);
  t.strictSame(headlines({ hq: { conditions: [lost('depot', 1), lost('dr', 500)] }, shop: {} }), [
    'depot is down since 1; 2 services are affected',
    'dr is down since 500',
  ]);
  const peers = [{ id: 'depot', state: 'unreachable', reason: 'license mismatch', reason_code: 'other' }];
  t.match(headlines({ hq: { conditions: [lost('depot', 1)], peers }, shop: {} }), [
    /^depot is unreachable from hq since 1: license mismatch/,
  ]);
});

t.test('a dead LAN and a dead uplink are one incident each, and other faults stay apart', async (t) => {
  const ofPeer = condition('uplink-down', 'wan1 of peer hq', 50);
  const license = condition('license-warning', null, 1);
  t.strictSame(
    told({
      hq: {
        conditions: [
          ...['web', 'mail'].map((name) => condition('service-dials-fail', name, 12)),
          ...[condition('uplink-down', 'wan1', 52), license],
        ],
        periods: [failed('web', 10), failed('mail', 10)],
      },
      shop: { conditions: [ofPeer, license], periods: [failed('web', 10)] },
      depot: { conditions: [ofPeer], periods: [failed('mail', 10), period('stock', 'pass_failed', 70)] },
    }).map(([headline]) => headline),
    [
      'on hq and shop since 1: license-warning',
      'hq cannot reach the servers in its network since 12; 2 services are affected',
      'on hq since 50: uplink-down',
      'on depot since 70: service stock: rejected: a reconciler failed; 1 service is affected',
    ],
  );
});

t.test('an incident at one moment has the start that it has in the report', async (t) => {
  const tcp = period('web', 'exit_down', 118, 140);
  const tunnel = period('web', 'tunnel_blocked', 100, 118, { protocols: 'non_tcp' });
  const other = period('mail', 'agent_crashed', 60, 70, { traffic: 'unknown' });
  const first = { shop: { periods: [tcp] }, depot: {} };
  t.match(story(first).incidents, { length: 1, 0: { from: time(118) } });
  const whole = await storyAt(125, first, { shop: { periods: [tunnel, tcp] }, depot: { periods: [other] } });
  t.match(whole.incidents, { length: 1, 0: { from: time(100), until: time(140) } });
  const unanswered = await storyAt(125, first, {});
  t.strictSame(
    unanswered.incidents,
    story(first).incidents,
    'a host that no longer replies keeps its incident',
  );
});

t.test('an outage stays in the story when an earlier fault takes one of its consequences', async (t) => {
  const now = [period('mail', 'exit_down', 118), failed('mail', 120)];
  const earlier = [period('mail', 'no_route', 100, 110), ...now];
  const { incidents } = await storyAt(125, { depot: { periods: now } }, { depot: { periods: earlier } });
  t.match(incidents.at(-1), { cause: 'exit_down', from: time(118), until: null });
});

t.test('a dead exit is to blame, although the entry has restarted just before', async (t) => {
  const { incidents } = story({
    hq: { downtimes: [down('agent_stopped', 85, 86), down('agent_crashed', 100)] },
    depot: {
      downtimes: [down('agent_stopped', 87, 88)],
      periods: [failed('mail', 100, 110), period('mail', 'exit_down', 112)],
    },
  });
  t.same(
    incidents.filter((one) => one.services.some(({ name }) => name === 'mail')).flatMap(({ sites }) => sites),
    ['hq'],
  );
  t.match(incidents[0], { sites: ['hq'], cause: 'agent_crashed' }, 'the restart does not hide the crash');
});

t.test('a dead tunnel belongs to the outage of its time, not to the next', async (t) => {
  const { incidents } = story({
    hq: { downtimes: [down('agent_crashed', 100, 130)] },
    depot: {
      downtimes: [down('agent_stopped', 135, 136)],
      periods: [period('mail', 'tunnel_blocked', 105, 130, { protocols: 'non_tcp' })],
    },
  });
  t.same(
    incidents.filter((one) => one.services.length > 0).flatMap(({ sites }) => sites),
    ['hq'],
  );
});

/** The sites of the incidents, after each given site has lost its uplinks for a time. Two branches do not watch each other. */
function blamedFor(cuts: Record<string, readonly [number, number]>, chance: () => number) {
  const watched = { hq: ['shop', 'depot', 'dr'], shop: ['hq', 'dr'], depot: ['hq'], dr: ['hq', 'shop'] };
  const accounts = Object.entries(watched).map(([host, peers]) => {
    const conditions = peers.flatMap((peer) => {
      const cut = cuts[host] ?? cuts[peer];
      return cut ? lost(peer, cut[0] + 25 + 4 * chance(), cut[1] + 4 * chance()) : [];
    });
    return [host, { conditions }];
  });
  return story(Object.fromEntries(accounts)).incidents.map(({ sites }) => sites.toSorted().join());
}

t.test('two branches that fail within a minute are two incidents, and the hub alone is one', async (t) => {
  for (let seed = 1; seed <= 200; seed += 1) {
    const chance = seededRandom(seed).fraction;
    const [length, later] = [35 + 100 * chance(), 20 + 40 * chance()];
    const [first, second] = chance() < 0.5 ? ['shop', 'depot'] : ['depot', 'shop'];
    const blamed = blamedFor({ [first]: [0, length], [second]: [later, later + length] }, chance);
    // While shop is gone too, depot and hq have each lost all their partners.
    t.match(blamed.sort().join(' '), /^depot(,hq)? shop$/, `seed ${seed}`);
    t.same(blamedFor({ hq: [0, length] }, chance), ['hq'], `seed ${seed}`);
  }
});

t.test('the ends of a service overrule a member that cannot read its routes', async (t) => {
  const blind = { conditions: [condition('service-without-route', 'mail', 100)] };
  const sitesIn = (given: Record<string, Partial<Account>>) =>
    story(given).incidents.flatMap(({ sites }) => sites);
  t.strictSame(sitesIn({ hq: {}, depot: {}, dr: blind }), []);
  t.strictSame(sitesIn({ hq: {}, depot: blind }), ['depot']);
  t.strictSame(sitesIn({ dr: blind }), ['dr']);
});

t.test('every problem in the table exists, and none explains one that precedes it', async (t) => {
  const onlyInStoredHistory = [
    ...['invitations', 'locks', 'roles', 'access-rules', 'routes'].map((what) => `peer-ignores-${what}`),
    ...['license-suspended', 'removal-not-final', 'uplink-ignored'],
  ];
  const known = [...Object.keys(CAUSES), ...CONDITIONS.map(({ code }) => code), ...onlyInStoredHistory];
  t.same(
    Object.keys(PROBLEMS).filter((code) => !known.includes(code)),
    [],
  );
  const rows = Object.values(PROBLEMS).flatMap(({ explains }) => explains ?? []);
  const isWrong = ({ rank, effects }) =>
    effects.some((code) => (PROBLEMS[code].explains?.rank ?? Number.POSITIVE_INFINITY) <= rank) ||
    rows.some((one) => one.rank === rank && String(one.effects) !== String(effects));
  t.same(rows.filter(isWrong), []);
});

t.test('the ID of a subject counts, and its name only in the reply of an older agent', async (t) => {
  const blamed = (about: object | null | undefined) =>
    story({ hq: { conditions: [{ ...condition('peer-clock-skew', 'shop', 1), about }] } }).incidents[0]
      .site_ids;
  t.same(blamed({ kind: 'peer', id: 'depot', name: 'shop' }), ['hq', 'depot']);
  t.same(blamed(undefined), ['hq', 'shop']);
  const about = { kind: 'peer', id: 'dr', name: 'dr', uplink: 'lte' };
  t.match(story({ hq: { conditions: [{ ...condition('uplink-down', 'any words', 1), about }] } }).incidents, [
    { site_ids: ['dr'] },
  ]);
});

t.test('a rename in the middle of an outage leaves one incident, under the present names', async (t) => {
  const renamed = (one, names: Record<string, string>) =>
    one.id in names
      ? {
          ...one,
          name: names[one.id],
          names: [
            { name: one.id, from: null, until: time(150) },
            { name: names[one.id], from: time(150), until: null },
          ],
        }
      : one;
  // Another member takes the name that has become free.
  const known = {
    members: roster.members.map((one) => renamed(one, { shop: 'paris', dr: 'shop' })),
    services: roster.services.map((one) => renamed(one, { tills: 'cash' })),
  };
  const conditions = [
    ...[lost('shop', 100, 150), lost('paris', 150, 200)],
    ...[condition('service-cut-off', 'tills', 101, 150), condition('service-cut-off', 'cash', 150, 200)],
  ];
  const hq = { conditions, periods: [period('tills', 'exit_down', 100, 200)] };
  t.strictSame(told({ hq, depot: {}, dr: {} }, known), [
    [
      'paris was down from 100 to 200; 2 services were affected',
      'probably bypassed (NOT encrypted): web',
      'rejected: cash',
    ],
  ]);
});

t.test("a hub's deleted service keeps its faults when another one takes its name", async (t) => {
  const hub = { name: 'hq', service: 'tills', service_id: 'tills', is_whole: true };
  const given = {
    hq: { periods: [period('tills', 'exit_down', 108, 130)] },
    depot: { periods: [period('stock', 'exit_down', 108, 130, { hub })] },
  };
  const changes = { tills: { until: time(500) }, mail: { name: 'tills' } };
  const services = roster.services.map((one) => ({ ...one, ...changes[one.id] }));
  t.strictSame(told(given, { ...roster, services }), told(given));
});

t.test('a hub is named as it is now, also if its former name has a new holder', async (t) => {
  const swapped = { hq: 'dr', dr: 'hq' };
  const members = roster.members.map((one) => {
    const name = swapped[one.id] ?? one.id;
    const names = [
      { name: one.id, from: null, until: time(500) },
      { name, from: time(500), until: null },
    ];
    return { ...one, name, names };
  });
  const hub = { name: 'dr', service: 'tills', is_whole: true };
  const depot = { periods: [period('stock', 'exit_down', 108, 130, { hub })] };
  const hq = { periods: [period('tills', 'exit_down', 108, 130)] };
  t.match(story({ hq, depot, dr: {} }, { ...roster, members }).incidents, {
    length: 1,
    0: { site_ids: ['shop'] },
  });
});

t.test('an outage is blamed on the exit that the service had then', async (t) => {
  const plans = [
    { from: null, entry: 'depot', exits: ['dr'] },
    { from: time(500), entry: 'depot', exits: ['hq'] },
  ];
  const known = { ...roster, services: [{ ...thing('mail'), plans }] };
  const depot = { periods: [period('mail', 'exit_down', 100, 130)] };
  t.match(story({ hq: {}, depot }, known).incidents, [{ sites: ['dr'] }]);
});

t.test('a deleted route is no incident, and explains no later fault', async (t) => {
  const lan = { conditions: [condition('service-dials-fail', 'mail', 305, 330)] };
  for (const until of [undefined, 900]) {
    const periods = [
      period('mail', 'no_route', 100, until),
      failed('mail', 100, 101),
      failed('mail', 300, 330),
    ];
    const { incidents, unrouted } = story({ hq: {}, depot: { periods }, dr: lan });
    const causes = (all) => all.map(({ cause, consequences }) => [cause, consequences.length]);
    t.same(causes([...unrouted, ...incidents]), [
      ['no_route', 2],
      ['service-dials-fail', 2],
    ]);
    t.equal(unrouted.length, until ? 0 : 1, 'only a route that came back was an incident');
  }
});

t.test('a network that loses its route at several sites is one incident', async (t) => {
  const at = (service, detail) => ({ periods: [period(service, 'no_route', 100, 200, { detail })] });
  const sitesWith = (other) =>
    story({ hq: {}, shop: at('web', 'any -> 10.1.0.0/24'), depot: at('mail', other) }).incidents.map(
      ({ sites, services }) => `${sites.toSorted()} ${services.length}`,
    );
  t.strictSame(sitesWith('any -> 10.1.0.0/24'), ['depot,shop 2']);
  t.strictSame(sitesWith('any -> 10.2.0.0/24').sort(), ['depot 1', 'shop 1']);
});

t.test('the stretch that a restored host has lost is unknown, and no outage', async (t) => {
  const branch = { conditions: [lost('hq', 880, 905)] };
  t.strictSame(
    told({
      hq: { downtimes: [down('agent_stopped', 0, 1), down('log_restored', 1, 900)] },
      ...{ shop: branch, depot: branch, dr: {} },
    }).map(([headline]) => headline),
    [
      'hq was down from 0 to 1: agent stopped',
      'the state of hq is unknown from 1 to 900: log rewound, or restored from a backup or snapshot',
      'hq was down from 880 to 905; 1 service was affected',
    ],
  );
});

t.test('a removal is one incident, and so is a wrong clock', async (t) => {
  const members = roster.members.map((one) => (one.id === 'depot' ? { ...one, until: time(100) } : one));
  const orphans = {
    conditions: ['mail', 'stock'].map((name) => condition('service-without-peer', name, 102)),
  };
  const depot = {
    conditions: [lost('hq', 101), condition('left-cluster', null, 130)],
    periods: [period('mail', 'exit_down', 100, 110), period('mail', 'entry_removed', 110)],
  };
  t.match(story({ hq: orphans, shop: orphans, dr: {}, depot }, { ...roster, members }).incidents, {
    length: 1,
    0: { summary: 'depot is no longer a member' },
  });
  const skew = (peer: string) => condition('peer-clock-skew', peer, 100);
  const shop = { conditions: [skew('hq'), skew('dr'), condition('changes-refused', null, 100)] };
  t.match(story({ hq: { conditions: [skew('shop')] }, dr: { conditions: [skew('shop')] }, shop }).incidents, {
    length: 1,
    0: { summary: 'the clock of shop is wrong' },
  });
});

t.test('the crash of an entry does not explain an exit that was down before it', async (t) => {
  const periods = [period('mail', 'exit_down', 70, 100), period('mail', 'exit_down', 106)];
  const { incidents } = story({ depot: { downtimes: [down('agent_crashed', 100, 105)], periods } });
  t.same(
    incidents.map(({ cause }) => cause),
    ['exit_down', 'agent_crashed'],
  );
});

t.test('the record that stands for further lost peers is no outage', async (t) => {
  const { incidents } = story({
    hq: { conditions: [lost(FURTHER_SUBJECTS, 10)] },
    shop: {},
    depot: {},
    dr: {},
  });
  t.match(incidents, { length: 1, 0: { summary: 'on hq', sites: ['hq'] } });
});

t.test("a branch's timeline has the outages of the hub, and not those of another branch", async (t) => {
  const ends = ['shop hq', 'hq shop', 'depot hq', 'hq depot'];
  const sites = ['hq', 'shop', 'depot'];
  const star: Roster = {
    members: sites.map(thing),
    sites: sites.map((id) => ({
      id: `site_${id}`,
      name: id,
      is_hub: id === 'hq',
      gateway_ids: [id],
      holders: [],
    })),
    services: ends.map((id) => {
      const [entry = '', ...exits] = id.split(' ');
      return { ...thing(id), is_site_service: true, plans: [{ from: null, entry, exits }] };
    }),
  };
  const accounts = {
    depot: { downtimes: [down('agent_crashed', 100, 150)] },
    hq: {
      downtimes: [down('agent_crashed', 500, 550)],
      periods: [period('hq depot', 'exit_down', 107, 151)],
    },
    shop: { periods: [failed('shop hq', 150, 151), period('shop hq', 'exit_down', 507, 551)] },
  };
  const shownFor = (filter: string, members: string[], services: string[]) =>
    timelineOf({
      ...evidenceOf(star, Object.entries(accounts)),
      ...{ since: time(0), until: time(900), changes: [], foci: [{ filter, members, services }] },
    }).entries.map(({ text }) => text);
  const [ofDepot, ofHub] = ['depot', 'hq'].map((site) => `${site} was down: agent crashed`);
  t.strictSame(shownFor('site', ['shop'], ends.slice(0, 2)), [ofHub]);
  t.strictSame(shownFor('site', ['hq'], ends), [ofDepot, ofHub]);
  t.strictSame(
    shownFor('service', [], ['shop hq']),
    [ofDepot, ofHub],
    'its connections to depot have failed',
  );
});
