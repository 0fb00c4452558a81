import t from 'tap';
import { LINE_ROWS, paceText } from '../../../events/text/throughput.ts';
import { lineOf } from '../../../src/api/traffic/traffic.ts';
import type { Line } from '../../../src/engines/line/contract.ts';
import { NO_FLOWS, NO_STATS } from '../../../src/engines/tproxy/contract.ts';
import { limitOf, type Observed } from '../../../src/measurements/bottleneck.ts';
import { direction } from '../engines/line/direction.ts';
import { createHost, NOTHING } from './host.ts';

const ROOM = direction({ rateBits: 30e6, limitFound: true, ownLoss: 0 });
const FULL = { ...ROOM, full: true };

/** A lone download of one connection, seen at the entry. */
const download = (mbps: number, line: Line, changes: Partial<Observed> = {}) =>
  limitOf({
    way: 'in',
    bits: mbps * 1e6,
    limitBits: 0,
    waiting: 0,
    suspended: false,
    line,
    peer: { bits: mbps * 1e6, flowBits: mbps * 1e6 },
    host: { busy: 0.1, flowBits: mbps * 1e6 },
    ...changes,
  });

t.test('each limit is named', async (t) => {
  const full = { out: ROOM, in: FULL };
  const room = { out: ROOM, in: ROOM };
  t.equal(download(0, full), 'idle');
  t.equal(download(0, {}, { suspended: true }), 'line', 'an outage');
  t.equal(download(28, full), 'line');
  t.equal(download(28, full, { way: 'out' }), 'application', 'the other direction has room');
  t.equal(download(28, full, { limitBits: 100e6 }), 'line', 'a limit above the line');
  t.equal(download(9.5, room, { limitBits: 10e6 }), 'bandwidth_limit', "the far side's shows in the rate");
  t.equal(download(7, room, { limitBits: 10e6, way: 'out', waiting: 0.7 }), 'bandwidth_limit');
  t.equal(download(7, room, { limitBits: 10e6 }), 'application');
  t.equal(download(6, full), 'application', 'bursts fill the line only for moments');
  t.equal(download(1, full, { peer: { bits: 28e6, flowBits: 27e6 } }), 'application', 'beside a busy one');
  t.equal(download(3, full, { peer: { bits: 28e6, flowBits: 3e6 } }), 'line', 'one of nine connections');
});

t.test("either host's CPU limits only the services that load it", async (t) => {
  const far = { out: ROOM, in: { ...ROOM, cpuBound: true } };
  t.equal(download(300, far), 'cpu');
  t.equal(download(300, far, { way: 'out' }), 'cpu', 'as the receiver');
  t.equal(download(1, far), 'application');
  t.equal(download(300, { in: FULL }, { host: { busy: 0.97, flowBits: 300e6 } }), 'cpu');
  t.equal(download(20, { in: ROOM }, { host: { busy: 0.97, flowBits: 900e6 } }), 'application');
});

t.test('the sender of a service without TCP knows its limit', async (t) => {
  const udp = { way: 'out', tunnelled: true } as const;
  t.equal(download(8, { out: ROOM }, udp), 'application');
  t.equal(download(28, { out: FULL }, udp), 'line');
  t.equal(download(900, { out: ROOM }, udp), 'unknown', 'it may be the CPU');
  t.equal(download(8, { out: ROOM }, { tunnelled: true }), 'unknown', 'the receiver gets no report');
});

t.test('a throttle is not blamed on the application', async (t) => {
  const udp = { way: 'out', tunnelled: true } as const;
  const throttled = { ...ROOM, congestionLoss: 0.24 };
  t.equal(download(1, { in: { ...throttled, full: true } }), 'line');
  t.equal(download(1, { out: throttled }, udp), 'unknown');
  t.equal(download(1, { out: { ...ROOM, ownLoss: null } }, udp), 'unknown', 'the loss was never measured');
  t.equal(download(1, { out: { ...ROOM, ageMs: 3_000 } }, udp), 'unknown', 'nor is it measured now');
});

t.test('without figures nothing is guessed', async (t) => {
  t.equal(download(20, {}), 'unknown', 'a local path');
  t.equal(download(900, { in: direction({ baseRttMs: 0.2 }) }), 'unknown', 'also with an association');
  t.equal(download(1, { in: ROOM }, { way: 'out' }), 'application', 'sparse data over TCP gives no samples');
  t.equal(download(20, { out: FULL }), 'unknown', 'an older peer sends');
  t.equal(download(20, { out: ROOM }, { way: 'out' }), 'unknown', 'an older peer may lack CPU time');
  t.equal(download(28, { out: FULL }, { way: 'out' }), 'line');
  const old = direction({
    rateBits: 30e6,
    limitFound: true,
    baseRttMs: 60,
    queueMs: 20,
    ownLoss: 0,
    ageMs: 200_000,
    fresh: false,
  });
  t.equal(download(28, { out: old, in: old }), 'unknown', 'an old report');
  const { out } = lineOf({ out: old });
  t.same(out && LINE_ROWS.map(([, text]) => text(out)), [
    '30 Mbit/s',
    '60 ms',
    '-',
    '0 %',
    '-',
    'measured 3 min ago',
  ]);
});

t.test('the bytes of all protocols become rates, by side', async (t) => {
  const host = createHost(t);
  const open = { ...NO_FLOWS, active: 1 };
  host.relay = {
    ...NO_STATS,
    services: {
      web: { entry: open, exit: NO_FLOWS },
      back: { entry: NO_FLOWS, exit: open },
      deleted: { entry: open, exit: NO_FLOWS },
    },
    lines: { far: { out: ROOM, in: direction({ rateBits: 2.2e6, full: true }) } },
  };
  host.endOf = (id) =>
    id === 'deleted'
      ? undefined
      : { side: id === 'back' ? 'exit' : 'entry', peerId: 'far', limitBits: id === 'back' ? 5e6 : 0 };
  const moving = (serviceId: string, protocol: 'tcp' | 'other', out: number, back: number) =>
    ({
      serviceId,
      protocol,
      side: serviceId === 'back' ? 'exit' : 'entry',
      peerId: 'far',
      sent: out * 250_000,
      received: back * 250_000,
    }) as const;
  const words = () =>
    [...host.measurements.throughput()].map(([id, now]) => [
      id,
      paceText(now.download),
      paceText(now.upload),
    ]);
  await host.start();
  t.same(words(), [
    ['web', 'idle', 'idle'],
    ['back', 'idle', 'idle'],
  ]);
  const services = [moving('web', 'tcp', 0, 2), moving('back', 'tcp', 5, 0), moving('deleted', 'tcp', 1, 1)];
  await host.pass(2_000, { ...NOTHING, services });
  t.same(words(), [
    ['web', '2 Mbit/s, limited by the path', 'idle'],
    ['back', '5 Mbit/s, limited by its bandwidth limit', 'idle'],
  ]);
  await host.pass(2_000, { ...NOTHING, services: [...services, moving('calls', 'other', 0, 25)] });
  t.same(words(), [
    ['web', '2 Mbit/s, limited by the application', 'idle'],
    ['back', '5 Mbit/s, limited by its bandwidth limit', 'idle'],
    ['calls', '25 Mbit/s, limited by the path', 'idle'],
  ]);
});
