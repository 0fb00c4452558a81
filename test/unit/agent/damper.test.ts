/** A peer with 50 services flaps, in virtual time, on a real log. */
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import { openDatabase } from '../../../events/log/schema.ts';
import { describeEvent } from '../../../events/text/describe.ts';
import { surroundings } from '../../../events/time/flapping.ts';
import { driftAt } from '../../../projections/history/drift-history.ts';
import { lifeOf } from '../../../projections/history/life.ts';
import { recentRepairs } from '../../../projections/history/repairs.ts';
import { createDamper } from '../../../src/agent/damper.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import type { PeerId, Position } from '../../../src/vocabulary/brand.ts';
import { createIds, newCorrelationId, newEventId } from '../../../src/vocabulary/ids.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { openHost, operator, routeAdded, seededRandom, temporaryDirectory } from '../events/given-log.ts';
import { VirtualClock } from '../reconcilers/virtual-clock.ts';

const PEER = `peer_${'2'.padStart(26, '0')}` as PeerId;
const serviceId = (n: number): string => `svc_${String(n).padStart(26, '0')}`;
const WEB = serviceId(7);
const [UP, DOWN] = ['a'.repeat(64), 'b'.repeat(64)];
const MINUTE = 60_000;

function createHost(t: Test, length = 50) {
  const clock = new VirtualClock();
  const log = openHost({
    path: join(temporaryDirectory(t), 'a.db'),
    clock,
    connect(...given) {
      const db = openDatabase(...given);
      db.pragma('synchronous = OFF');
      return db;
    },
  });
  t.teardown(() => log.close());
  const ids = createIds({ clock, random: seededRandom(1) });
  const services = Array.from({ length }, (_, n) => serviceId(n));
  const disk = { full: false };
  const start = () => {
    const started = createDamper({
      clock: {
        now: () => clock.now(),
        monotonic: () => clock.monotonic(),
        after: (ms, run) => clock.after(ms, () => damper === started && run()),
      },
      log: Object.create(log, {
        meta: {
          value: {
            get: log.meta.get,
            set(key: string, value: string) {
              if (disk.full) throw new Error('the disk is full');
              log.meta.set(key, value);
            },
          },
        },
      }),
      newId: () => newEventId(ids),
      append(events) {
        if (disk.full) throw new Error('the disk is full');
        log.append(events, { ...operator, correlationId: newCorrelationId(ids) });
      },
      onError: (error) => disk.full || t.error(error),
    });
    started.start();
    return started;
  };
  let damper: ReturnType<typeof createDamper> = start();
  const record = (...events: AnyNewEvent[]) => log.append(damper.damp(events), operator);
  const pass = (reconciler: 'firewall' | 'iptun', digest: string): AnyNewEvent => ({
    type: 'reconcile.applied',
    entity: `reconciler:${reconciler}`,
    data: { reconciler, digest, position: log.head, changes: 1 },
  });
  const ofPeer = (type: string, data = {}) => ({ type, entity: PEER, data }) as AnyNewEvent;
  const ofServices = (type: string, data = {}) =>
    services.map((entity) => ({ type, entity, data }) as AnyNewEvent);
  const edges: string[] = [];
  async function fail() {
    edges.push(isoTime(clock.now()));
    record(
      ...ofServices('service.unreachable', { reason: 'TCP port 61000 cannot be reached' }),
      pass('firewall', DOWN),
    );
    await clock.advance(5_000);
    record(
      ofPeer('peer.unreachable', { peer_id: PEER, reason: 'no answer' }),
      ofPeer('tunnel.passed_by'),
      pass('iptun', DOWN),
    );
    await clock.advance(15_000);
  }
  /** One minute and 110 events each. */
  async function flap(times: number) {
    for (let n = 0; n < times; n += 1) {
      await fail();
      edges.push(isoTime(clock.now()));
      record(
        ofPeer('handshake.succeeded', { peer_id: PEER, address: '192.0.2.2:8080', initiator: true }),
        ofPeer('peer.reachable', { peer_id: PEER }),
        ...ofServices('service.reachable'),
        ofPeer('tunnel.resumed'),
        pass('firewall', UP),
        pass('iptun', DOWN),
        pass('iptun', UP),
      );
      await clock.advance(40_000);
    }
  }
  const ofWeb = { entity: WEB, types: ['service.unreachable', 'service.reachable'] };
  return {
    clock,
    log,
    disk,
    edges,
    record,
    pass,
    fail,
    flap,
    crash() {
      damper = start();
    },
    stop: () => damper.stop(),
    history: () =>
      atOnce(lifeOf(log, () => undefined, { of: [{ kind: 'service', id: WEB }], limit: 10_000 }))
        .events.filter(({ type }) => ofWeb.types.includes(type))
        .map(({ time }) => time),
    lastWritten: () => log.read(ofWeb).at(-1)?.type,
    stateAt: (ms: number) =>
      surroundings(log, { position: log.positionAt(ms), ms })
        .before(ofWeb)
        .next().value?.type,
    firewallAt: async (ms: number) => (await driftAt(log, log.origin, { ms })).reconcilers[1],
  };
}

t.test('a day of flapping writes under a fiftieth, and the history has each outage', async (t) => {
  const { clock, log, flap, edges, history, stateAt, firewallAt, lastWritten } = createHost(t);
  const began = clock.now();
  await flap(1);
  t.equal(log.head, 110);
  await flap(1_439);
  t.ok(log.head <= (110 * 1_440) / 50, `${log.head} events`);
  const bytes = JSON.stringify(log.read({})).length;
  t.ok(bytes <= 3e6, `${bytes} bytes`);
  t.equal(history().join(), edges.join());
  for (const minute of [0, 3, 4, 10, 700, 701, 702, 703, 704, 1_439]) {
    const up = began + minute * MINUTE + 20_000;
    t.same([stateAt(up - 1), stateAt(up)], ['service.unreachable', 'service.reachable']);
    t.match(await firewallAt(up - 1), { state: 'matched', applied_digest: DOWN });
    t.match(await firewallAt(up), { applied_digest: UP, text: isoTime(up) });
  }
  const [summary] = log.read({ types: ['flapping.summarised'], limit: 1 });
  t.match(
    summary && describeEvent(summary),
    /at 08:04:00, 08:05:00, [^;]* unreachable: TCP[^;]*\(and 49 more\)/,
  );
  t.equal(lastWritten(), 'service.unreachable', 'a program that knows no summaries sees one outage');
  await clock.advance(11 * MINUTE);
  t.equal(lastWritten(), 'service.reachable', 'and its end');
  t.equal(history().join(), edges.join(), 'the history does not repeat that end');
  t.match(await firewallAt(clock.now()), { text: `applied at ${edges.at(-1)}` });
  const { head } = log;
  await flap(3);
  t.equal(log.head - head, 330, 'later outages are written as usual');
});

t.test('a crash, a stop and a full disk lose no outage and repeat none', async (t) => {
  const { log, disk, flap, fail, crash, stop, edges, history, lastWritten } = createHost(t);
  await flap(6);
  crash();
  crash();
  t.equal(log.read({ types: ['flapping.summarised'] }).length, 1);
  await flap(5);
  disk.full = true;
  await flap(7);
  disk.full = false;
  await fail();
  stop();
  t.same(history(), edges);
  t.equal(lastWritten(), 'service.unreachable');
});

t.test('a change and a single fault are written during flapping', async (t) => {
  const { log, flap, record, pass } = createHost(t, 1);
  await flap(12);
  const written = () => record(pass('firewall', UP)).length;
  t.equal(written(), 0);
  log.append([routeAdded(1)], operator);
  t.same([written(), written()], [1, 0]);
  const data = { reconciler: 'firewall', reason: 'no memory', position: 1 } as const;
  t.equal(record({ type: 'reconcile.failed', entity: 'reconciler:firewall', data }).length, 1);
  t.same([written(), written()], [1, 0]);
});

t.test(
  'a fight with another program is damped, and a full disk loses no summary that overflows',
  async (t) => {
    const { clock, log, disk, record, pass, firewallAt } = createHost(t);
    const [entity, reconciler] = ['reconciler:firewall', 'firewall'] as const;
    const differences = Array.from({ length: 50 }, (_, n) => ({
      item: `rule ${n}`,
      desired: 'x'.repeat(400),
      observed: null,
    }));
    for (let pid = 1; pid <= 60; pid += 1) {
      disk.full = pid > 30 && pid < 50;
      record({
        type: 'drift.found',
        entity,
        data: { reconciler, differences, total: 50, pid, program: 'nft' },
      });
      await clock.advance(1_000);
      record(
        { type: 'drift.repaired', entity, data: { reconciler, digest: UP, total: 50 } },
        pass(reconciler, UP),
      );
      await clock.advance(9_000);
    }
    t.ok(log.head < 90, `${log.head} events`);
    const time = isoTime(clock.now() - 9_000);
    t.match(atOnce(recentRepairs(log, { after: 0 as Position }, clock.now())).repaired[0], {
      times: 60,
      by: { pid: 60 },
      repaired_at: time,
    });
    t.match(await firewallAt(clock.now() - 9_500), { state: 'drifted', by: { pid: 60 }, until: { time } });
  },
);
