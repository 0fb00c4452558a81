import t from 'tap';
import { availabilityOf, statesIn } from '../../../projections/history/availability.ts';
import { percentText } from '../../../src/audit/report-opening.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';

const LIFE = { from: 0, until: 100 };
const gateway = (peer_id: string, from = 0, until = 100) => ({ peer_id, from, until });
const outage = (site_ids: string[], from: number, until: number | null, more = {}) =>
  statesIn({
    ...{ cause: 'peer-unreachable', site_ids, consequences: [] },
    ...{ from: isoTime(from), until: until === null ? null : isoTime(until), ...more },
  });
const unknown = (peer_id: string, from: number, until: number) => [
  { peer_id, state: 'unknown', from, until },
];
const of = (gateways, ...states) =>
  availabilityOf(LIFE, gateways, (id) => states.flat().filter(({ peer_id }) => peer_id === id));
const NONE = { down: 0, possibly_down: 0, unknown: 0, available: 0, outages: 0 };

t.test('a site with two gateways is down only while neither is heard', async (t) => {
  const both = [gateway('a'), gateway('b')];
  t.strictSame(of(both, outage(['a'], 10, 50)), { ...NONE, available: 100 });
  t.strictSame(of(both, outage(['a'], 10, 50), outage(['b'], 40, 60)), {
    ...NONE,
    available: 90,
    down: 10,
    outages: 1,
  });
  t.strictSame(of(both, outage(['a'], 10, 50), unknown('b', 0, 100)), {
    ...NONE,
    available: 60,
    unknown: 40,
  });
});

t.test('a replaced gateway is one outage, with the time in which the site had none', async (t) => {
  t.strictSame(of([gateway('a', 0, 50), gateway('b', 70)], outage(['a'], 30, null)), {
    ...NONE,
    available: 60,
    down: 40,
    outages: 1,
  });
});

t.test('time without a record is unknown, unless another host missed the site', async (t) => {
  t.strictSame(of([gateway('a')], unknown('a', 20, 100), outage(['a'], 30, null)), {
    ...NONE,
    available: 20,
    unknown: 10,
    down: 70,
    outages: 1,
  });
});

t.test('an idle site, and a link with no end to blame, have bounds', async (t) => {
  const idle = outage(['a'], 10, 50, { began_by: isoTime(35) });
  t.strictSame(of([gateway('a')], idle), { ...NONE, available: 60, possibly_down: 25, down: 15, outages: 1 });
  t.strictSame(of([gateway('a')], outage(['a', 'b'], 10, 50)), {
    ...NONE,
    available: 60,
    possibly_down: 40,
    outages: 1,
  });
});

t.test('another fault is no outage, and a short outage is not rounded away', async (t) => {
  t.strictSame(outage(['a'], 10, 50, { cause: 'no_route' }), []);
  t.strictSame(
    [percentText(1e10 - 1, 1e10), percentText(7, 7), percentText(29, 100)],
    ['99.999', '100.000', '29.000'],
  );
});
