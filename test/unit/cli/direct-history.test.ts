/** `which --since` for a flow between two branches that have had a direct path. Times are seconds. */
import t, { type Test } from 'tap';
import type { FlowFate } from '../../../projections/flow/fate.ts';
import { flowPeriods, type Outage } from '../../../projections/flow/periods.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { cluster } from '../compose/played-cluster.ts';

t.setTimeout(180_000);

const BY_AGENT = { actor: { kind: 'system', id: null, address: null }, correlationId: 'test' } as const;

/** The agent is the gateway of the branch `hq`, and loses its hub `twin` from 100 to 200. A step is a way to paris, or `restart`. */
async function periodsAfter(t: Test, steps: Readonly<Record<number, string>>, address = '10.1.0.9') {
  const { agent, apply, good } = await cluster(t);
  const names = ['hq', 'paris', 'rome', 'twin'];
  await apply({
    sites: names.map((name, at) => ({ name, networks: [`10.${at}.0.0/24`], hub: name === 'twin' })),
  });
  const paris = agent.views.sites().all.find(({ name }) => name === 'paris');
  const toHub = agent.views.services.list().find(({ name }) => name === 'hq-twin').id;
  const own = agent.identity.peerId;
  const started = {
    type: 'agent.started',
    entity: own,
    data: { version: '2.0.0', node: 'v26.0.0', kernel: '6.1.0' },
  };
  const passes = ['firewall', 'iptun'].map((reconciler) => ({
    ...{ type: 'reconcile.applied', entity: `reconciler:${reconciler}` },
    data: { reconciler, digest: '0'.repeat(64), position: agent.log.head, changes: 1 },
  }));
  const events = {
    start: [started, ...passes],
    restart: [{ type: 'agent.stopped', entity: own, data: { reason: 'SIGTERM' } }, started, ...passes],
    lost: [{ type: 'service.unreachable', entity: toHub, data: { reason: 'no response' } }],
    back: [{ type: 'service.reachable', entity: toHub, data: {} }],
    end: [],
  };
  const first = agent.clock.now();
  for (const [second, step] of Object.entries({
    1: 'start',
    100: 'lost',
    200: 'back',
    300: 'end',
    ...steps,
  })) {
    agent.clock.advance(first + 1_000 * Number(second) - agent.clock.now());
    const way = {
      type: 'site.way_changed',
      entity: paris.id,
      data: { peer_id: paris.gateways[0], reason: step },
    };
    for (const event of events[step] ?? [way]) agent.log.append([event], BY_AGENT);
  }
  const { periods } = JSON.parse(await good(`which ${address} --since ${isoTime(first + 50_000)} --json`));
  return periods
    .map(({ from, outcome }) => `${Math.round((Date.parse(from) - first) / 1_000)} ${outcome}`)
    .join(', ');
}

t.test("the hub's outage counts only while the entry's record has the pair on the hub", async (t) => {
  const onHub = '50 allowed, 100 down, 200 allowed';
  t.equal(await periodsAfter(t, {}), onHub);
  t.equal(await periodsAfter(t, { 10: 'better' }), '50 allowed');
  t.equal(await periodsAfter(t, { 10: 'better' }, '10.2.0.9'), onHub, 'another branch');
  t.equal(await periodsAfter(t, { 10: 'better' }, '10.3.0.9'), onHub, 'the hub itself');
  t.equal(await periodsAfter(t, { 10: 'better', 20: 'restart' }), onHub, 'a restart ends the path');
  t.equal(
    await periodsAfter(t, { 10: 'better', 130: 'failed', 150: 'better' }),
    '50 allowed, 130 down, 150 allowed',
  );
});

t.test('a direct path needs its two gateways', async (t) => {
  const need = (...gateways: string[]) => ({
    gateways,
    directions: gateways.map(() => 'inward'),
    lacking: '',
  });
  const fate = {
    ...{ outcome: 'allowed', text: '', farSite: 'b', services: ['a-hq', 'hq-b'] },
    needs: [need('a', 'a2'), need('b'), need('hq')],
  } as FlowFate;
  /** Each outage lasts from 100 to 200. */
  const downs = (outages: readonly Partial<Outage>[], until = Infinity, entry = 'a') =>
    flowPeriods(
      [{ ms: 0, fate, change: null }],
      outages.map((one) => ({ ids: [], from: 100_000, until: 200_000, ...one })),
      300_000,
      [{ entry, far: 'b', from: 0, until: 1_000 * until }],
    ).flatMap(({ from, outcome }) => (outcome === 'down' ? from / 1_000 : []));
  const silent = (...ids: string[]) => ids.map((id) => ({ ids: [id], isSilence: true }));
  const hub = { ids: ['hq'] };

  t.strictSame(downs([hub, { ids: ['hq-b'], text: 'suspended', hosts: ['hq'] }]), []);
  t.strictSame(downs([{ ids: ['b'] }]), [100], 'the far agent has stopped');
  t.strictSame(downs([{ ids: ['b'], closed: ['inward'], text: 'no LAN' }]), [100]);
  t.strictSame(downs([{ ids: ['a-hq'], text: 'suspended', hosts: ['a'] }]), [100], "the entry's own fault");
  t.strictSame(downs(silent('hq', 'a', 'a2', 'b')), [], "the hub's uplink has failed, so it hears no branch");
  t.strictSame(downs(silent('hq', 'a', 'a2', 'b'), 180), [180]);
  t.strictSame(downs(silent('b'), 103), [100], 'the path has failed with the far uplink');
  t.strictSame(downs([hub], Infinity, 'a2'), [100], 'a spare gateway has no traffic');
  t.strictSame(downs([hub, { ids: ['a'] }], Infinity, 'a2'), [], 'until it takes over');
});
