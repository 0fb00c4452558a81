import t from 'tap';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { merge } from '../../../projections/verdict/merge.ts';
import { rosterOf } from '../../../projections/verdict/roster.ts';
import { spanIndex } from '../../../projections/verdict/span-index.ts';
import { distance } from '../../../projections/verdict/spans.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import fc from '../../properties.ts';

const START = Date.UTC(2026, 0, 1);
const DAY_MS = 86_400_000;

t.test('the index finds the spans that a comparison of all finds, in their order', async (t) => {
  const ms = fc.oneof(fc.nat(300_000), fc.nat(400 * DAY_MS));
  const span = fc.tuple(fc.option(ms), fc.option(ms)).map(([from, length]) => ({
    from: from === null ? null : isoTime(START + from),
    until: length === null ? null : isoTime(START + (from ?? 0) + length),
  }));
  const property = fc.property(fc.array(span), span, span, fc.nat(60_000), (spans, grown, asked, slack) => {
    const index = spanIndex(spans);
    if (spans[0]) index.add(Object.assign(spans[0], grown));
    const found = index.near(asked, slack);
    const due = spans.filter((one) => distance(one, asked) <= slack);
    return found.length === due.length && found.every((one, at) => one === due[at]);
  });
  await t.resolves(fc.assert(property));
});

/** Rome is cut off once a day. Paris reaches it through the hub. */
function dailyOutages(days: number) {
  const peers = ['hq', 'paris', 'rome'].map((id) => ({ id, name: id }));
  const services = ['paris-hq', 'hq-paris', 'rome-hq', 'hq-rome'].map((id) => {
    const [source_peer_id, target_peer_id] = id.split('-');
    return { id, name: id, source_peer_id, target_peer_id };
  });
  const daily = (one: (from: string, until: string) => object, lengthMs = 60_000) =>
    Array.from({ length: days }, (_, day) =>
      one(isoTime(START + day * DAY_MS), isoTime(START + day * DAY_MS + lengthMs)),
    );
  const down = (service_id: string) => (from: string, until: string) => ({
    ...{ service_id, service: service_id, from, until, detail: null },
    ...{ traffic: 'refused', protocols: 'all', cause: 'exit_down', on_failure: 'reject' },
  });
  const lost = (subject: string) => (since: string, until: string) => ({
    ...{
      code: 'peer-unreachable',
      severity: 'warning',
      subject,
      text: `peer ${subject} is down`,
      since,
      until,
    },
  });
  const hub = { name: 'hq', service: 'hq-rome', is_whole: false };
  const atHub = daily((from, until) => ({
    exit_id: 'hq',
    period: { ...down('paris-hq')(from, until), hub },
  }));
  const uses = daily(
    (from, until) => ({ service_id: 'paris-hq', tcp: 'hq', tunnel: 'hq', from, until }),
    DAY_MS,
  );
  const accounts = [
    {
      peer_id: 'hq',
      conditions: daily(lost('rome')),
      periods: daily(down('hq-rome')),
      hubs: { uses: [], periods: atHub },
    },
    { peer_id: 'paris', conditions: [], periods: [], hubs: { uses, periods: [] } },
    { peer_id: 'rome', conditions: daily(lost('hq')), periods: daily(down('rome-hq')) },
  ];
  return evidenceOf(
    rosterOf(services, peers),
    accounts.map((one) => [one.peer_id, one]),
  );
}

/** Every comparison of two spans looks their times up in a map. */
function lookupsOf(run: () => unknown): number {
  const { get } = Map.prototype;
  let count = 0;
  Map.prototype.get = function (key) {
    count += 1;
    return get.call(this, key);
  };
  try {
    run();
  } finally {
    Map.prototype.get = get;
  }
  return count;
}

t.test('the merge costs as much for each outage of a year as for each of a month', async (t) => {
  const { merged } = merge(dailyOutages(30));
  t.same(
    merged.map(({ incident }) => [incident.sites, incident.services.length]),
    Array(30).fill([['rome'], 3]),
  );
  const [month, year] = [30, 360].map((days) => lookupsOf(() => merge(dailyOutages(days))) / days);
  t.ok(year < 1.2 * month, `${year} lookups a day, beside ${month}`);
});
