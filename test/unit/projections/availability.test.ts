import t from 'tap';
import { availabilityOf, withHolders } from '../../../projections/history/availability.ts';
import { hostStates } from '../../../projections/history/hearing.ts';
import { percentText } from '../../../src/audit/report-opening.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';

/** Times are in seconds. Each branch has a service to the hub, and `a` has one to `b`. */
const at = (s: number | null) => (s === null ? null : isoTime(1_000 * s));
const always = { from: at(0), until: null };
const ROSTER = {
  members: ['hq', 'a', 'b'].map((id) => ({ id, name: id, ...always })),
  services: ['a hq', 'b hq', 'a b'].map((id) => {
    const [entry, ...exits] = id.split(' ');
    return { id, name: id, ...always, plans: [{ from: at(0), entry, exits }] };
  }),
};
const silence = (id: string, from: number, until: number | null, noticed = from + 1) => ({
  ...{ code: 'peer-unreachable', about: { id }, since: at(from), until: at(until), began_by: at(noticed) },
});
const lan = (from: number, until: number) => ({
  ...{ code: 'site-lan-unreachable', severity: 'critical', since: at(from), until: at(until) },
});
const downtime = (cause: string, from: number, until: number) => ({
  cause,
  from: at(from),
  until: at(until),
});

/** The figures of a site that differ from zero, apart from its available time. */
function figures(records, gateways: readonly string[], holders = [], roster = ROSTER) {
  const accounts = ROSTER.members.map(({ id }) => ({ peer_id: id, conditions: [], ...records[id] }));
  const life = { from: 0, until: 1_000_000 };
  const statesOf = withHolders(hostStates(roster, accounts), { holders });
  const found = availabilityOf(
    life,
    gateways.map((peer_id) => ({ peer_id, ...life })),
    statesOf,
  );
  return Object.fromEntries(
    ['down', 'possibly_down', 'unknown'].flatMap((state) =>
      found[state] ? [[state, found[state] / 1_000]] : [],
    ),
  );
}
const ofAll = (records) => ['hq', 'a', 'b'].map((id) => figures(records, [id]));

t.test('a site is down only while no member hears it', async (t) => {
  const link = { a: { conditions: [silence('b', 100, 200)] }, b: { conditions: [silence('a', 100, 200)] } };
  t.strictSame(ofAll(link), [{}, {}, {}], 'a dead link has a detour');
  t.strictSame(ofAll({ ...link, hq: { conditions: [silence('a', 150, 300)] } }), [{}, { down: 50 }, {}]);
  const idle = { conditions: [silence('a', 100, 200, 130)] };
  t.strictSame(
    ofAll({ hq: idle, b: idle }),
    [{}, { down: 70, possibly_down: 30 }, {}],
    'an idle site has bounds',
  );
});

t.test('a member that does not run is no witness', async (t) => {
  const stopped = { downtimes: [downtime('agent_stopped', 100, 200)] };
  const hq = { conditions: [silence('a', 99, 201), silence('b', 99, 201)] };
  t.strictSame(ofAll({ hq, a: stopped, b: stopped }), [{}, { down: 100 }, { down: 100 }]);
  const gone = { ends_at: at(100) };
  const lasting = { conditions: [silence('a', 100, null), silence('b', 100, null)] };
  t.strictSame(ofAll({ hq: lasting, a: gone, b: gone }), [{}, { down: 900 }, { down: 900 }]);
});

t.test('a crash is dated by the last packet, and a lost record by the other members', async (t) => {
  const witness = { conditions: [silence('hq', 150, 200)] };
  for (const cause of ['agent_crashed', 'log_restored'])
    t.strictSame(ofAll({ hq: { downtimes: [downtime(cause, 20, 200)] }, a: witness, b: witness }), [
      { down: 50 },
      {},
      {},
    ]);
  t.strictSame(figures({ a: { ends_at: at(400) } }, ['a']), { unknown: 600 }, 'its LAN is unknown');
});

t.test('a site is down without its LAN, and a pair only if no gateway can serve it', async (t) => {
  t.strictSame(ofAll({ a: { conditions: [lan(100, 140)] } }), [{}, { down: 40 }, {}]);
  const stopped = (from: number, until: number) => ({ downtimes: [downtime('agent_stopped', from, until)] });
  t.strictSame(figures({ a: stopped(10, 50), b: stopped(40, 60) }, ['a', 'b']), { down: 10 });
  const holders = [{ id: 'a', from: at(0), until: at(110) }];
  t.strictSame(
    figures({ a: { conditions: [lan(100, 140)] } }, ['a', 'b'], holders),
    { down: 10 },
    'until the failover',
  );
});

t.test('a site is down while its firewall passes no client', async (t) => {
  const closed = (subject: string, severity: string, times = 1) => ({
    a: { conditions: [{ ...lan(100, 140), code: 'host-firewall-obstructs', subject, severity, times }] },
  });
  t.strictSame(ofAll(closed('outward inward', 'critical')), [{}, { down: 40 }, {}]);
  t.strictSame(ofAll(closed('inward', 'warning')), [{}, {}, {}], 'its own clients still work');
  t.strictSame(
    figures(closed('outward inward', 'critical', 3), ['a']),
    { possibly_down: 40 },
    'it has flapped',
  );
});

t.test('a site is down until its agent has applied the rules', async (t) => {
  const restart = (cause: string, traffic: string) => ({
    a: {
      downtimes: [downtime('agent_stopped', 100, 102)],
      periods: [{ ...downtime(cause, 102, 113), traffic }],
    },
  });
  t.strictSame(ofAll(restart('agent_starting', 'refused')), [{}, { down: 13 }, {}]);
  t.strictSame(figures(restart('pass_failed', 'refused'), ['a']), { down: 13 }, 'its first pass fails');
  t.strictSame(figures(restart('pass_failed', 'unknown'), ['a']), { down: 2 }, 'earlier rules still work');
});

t.test('a slow join is no outage', async (t) => {
  /** `a` is admitted at 100, and is the only branch. */
  function afterJoin(connected: number, lost: (peer: string) => object) {
    const from = at(connected);
    const roster = {
      sites: [{ is_hub: true }],
      members: [ROSTER.members[0], { ...ROSTER.members[1], from: at(100) }],
      services: [{ ...ROSTER.services[0], from, plans: [{ from, entry: 'a', exits: ['hq'] }] }],
    };
    const records = { hq: { conditions: [lost('a')] }, a: { conditions: [lost('hq')] } };
    return ['hq', 'a'].map((id) => figures(records, [id], [], roster));
  }
  const byGossip = (from: number, until: number | null) => (peer: string) => ({
    ...silence(peer, from, until),
    began_by: undefined,
  });
  t.strictSame(afterJoin(168, byGossip(130, 170)), [{}, { unknown: 40 }], 'it names its site');
  t.strictSame(afterJoin(100, byGossip(130, 170)), [{}, { unknown: 40 }], 'its site was declared');
  t.strictSame(afterJoin(100, byGossip(130, null))[1], { down: 300, unknown: 570 }, 'it never arrives');
  t.strictSame(afterJoin(100, byGossip(200, 240))[1], { down: 40 }, 'a later outage');
  t.strictSame(afterJoin(100, (peer) => silence(peer, 130, 170))[1], { down: 40 }, 'it had carried traffic');
});

t.test('a short outage is not rounded away', async (t) => {
  t.strictSame(
    [percentText(1e10 - 1, 1e10), percentText(7, 7), percentText(29, 100)],
    ['99.999', '100.000', '29.000'],
  );
});

t.test('a link between two branches is no witness, because nobody records its silence', async (t) => {
  const records = { hq: { conditions: [silence('a', 100, 160)] } };
  const roster = {
    ...ROSTER,
    services: ROSTER.services.map((one) => ({ ...one, is_site_service: true })),
    sites: ['hq', 'a', 'b'].map((id) => ({ gateway_ids: [id], is_hub: id === 'hq', is_branch: id !== 'hq' })),
  };
  t.strictSame(figures(records, ['a'], [], roster), { down: 60 });
  t.strictSame(figures(records, ['a']), {}, "an operator's service between them is one");
});
