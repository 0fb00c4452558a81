/** The entry's end of a line test: it opens every connection, runs the steps in order and computes the figures. */

import {
  type Direction,
  type LineFigures,
  PATIENCE_MS,
  rounded,
  type Transfer,
  testLimitMs,
  transferBytes,
  transferLimitMs,
  type Way,
} from '../../events/line-test.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { countBulk, sendBulk } from './bulk.ts';
import { measureCall } from './call.ts';
import type { Channel } from './channel.ts';
import { createConnections, ExitBusy, Fault } from './connections.ts';
import type { BegunLineTest, LineTestOrder, LineTestProgress } from './contract.ts';
import { limitOf, lossOf, mbpsOf, median, type Span, WARM_UP } from './figures.ts';
import { countersOf, type Host } from './host.ts';
import { receive, Sample } from './messages.ts';
import { createProbe, type Probe } from './probe.ts';

/** Few enough that a lost ping delays few others. */
const PING_EVERY_MS = 50;
const ROUND_TRIP_MS = 500;
/** About 1,000 packets each way, at 200 kbit/s. */
const LOSS_EVERY_MS = 3;
const LOSS_MS = 3_000;
/** An honest exit sends at most 410. */
const MOST_SAMPLES = 1_000;

type Report = (progress: LineTestProgress) => void;

/** Connects on both ways. Aborting the order's signal releases the exit. */
export async function beginAtEntry(host: Host, order: LineTestOrder): Promise<BegunLineTest> {
  const { clock, engine } = host;
  const { serviceId, exit, bounds, signal } = order;
  const most = transferBytes(bounds);
  const connections = createConnections(host, order);
  signal.addEventListener('abort', connections.close);

  /** Or the reason why the way is closed. */
  async function openProbe(way: Way): Promise<Probe | string> {
    try {
      const { channel } = await connections.open(way, 'probe');
      channel.limit(testLimitMs(bounds));
      return createProbe(channel, clock, () => countersOf(host, channel));
    } catch (error) {
      if (!(error instanceof ExitBusy)) return connections.explain(way, error);
      throw new ArcticError('CONFLICT', `${error.message}; try again in a minute.`);
    }
  }

  async function wait(ms: number): Promise<void> {
    await new Promise<void>((resolve) => {
      clock.after(ms, resolve);
      signal.addEventListener('abort', () => resolve());
    });
    signal.throwIfAborted();
  }

  async function pingFor(probe: Probe, ms: number, everyMs: number) {
    const pings = probe.ping(everyMs);
    await wait(ms).finally(pings.stop);
    return pings.answered;
  }

  /** Arctic hides loss, so that needs the ordinary way. */
  async function measureIdle(probe: Probe, way: Way): Promise<Pick<LineFigures, 'round_trip_ms' | 'loss'>> {
    const deadline = clock.monotonic() + PATIENCE_MS;
    const pings = await pingFor(probe, ROUND_TRIP_MS, PING_EVERY_MS);
    const before = await probe.counters(deadline - LOSS_MS);
    const round_trip_ms = median(pings.map(({ ms }) => ms));
    if (way === 'arctic' || before === undefined) return { round_trip_ms, loss: null };
    await pingFor(probe, LOSS_MS, LOSS_EVERY_MS);
    const after = await probe.counters(deadline);
    const loss = after && lossOf([before.entry, after.entry], [before.exit, after.exit]);
    return { round_trip_ms, loss: loss ?? null };
  }

  /** Runs a transfer until its time or its bytes are used up. Rejects if it breaks off in its first half. */
  async function sample(channel: Channel, direction: Direction, report: (mbps: number) => void) {
    const samples: Sample[] = [];
    let isComplete = false;
    const note = (one: Sample): void => {
      if (isComplete) return;
      samples.push(one);
      report(mbpsOf(samples));
      isComplete = one.bytes >= most || one.ms >= bounds.seconds * 1_000 || samples.length >= MOST_SAMPLES;
      if (isComplete) channel.close();
    };
    try {
      if (direction === 'download') await countBulk(channel, most, clock, note);
      void sendBulk(channel, most);
      while (!isComplete) note(await receive(channel, Sample));
    } catch (error) {
      if (!isComplete && (samples.at(-1)?.ms ?? 0) < bounds.seconds * 500) throw error;
    } finally {
      channel.close();
    }
    return samples;
  }

  async function measureTransfer(probe: Probe, way: Way, direction: Direction, report: Report) {
    const deadline = clock.monotonic() + transferLimitMs(bounds);
    const { channel, congestion } = await connections.open(way, direction);
    channel.limit(deadline - clock.monotonic());
    const transport = congestion ?? engine.carriage(serviceId)?.transport ?? 'tcp';
    const began = clock.monotonic();
    const counted = probe.counters(deadline);
    const pings = probe.ping(PING_EVERY_MS);
    const samples = await sample(channel, direction, (mbps) => report({ way, direction, mbps })).finally(
      pings.stop,
    );
    const warm = began + (clock.monotonic() - began) * WARM_UP;
    const [before, after] = await Promise.all([counted, probe.counters(deadline)]);
    const hosts: Span[] =
      before && after ? (['entry', 'exit'] as const).map((end) => [before[end], after[end]]) : [];
    const { ms = 0, bytes = 0 } = samples.at(-1) ?? {};
    const mbps = mbpsOf(samples);
    if (mbps === 0) throw new Fault(`the transfer stalled after ${bytes} bytes`);
    const limitMbps = way === 'arctic' ? order.limitMbps : 0;
    return {
      mbps,
      delay_ms: median(pings.answered.filter(({ sentAt }) => sentAt >= warm).map((ping) => ping.ms)),
      bytes,
      seconds: rounded(ms / 1_000),
      transport,
      limited_by: limitOf({ mbps, limitMbps, hosts, reachedBound: bytes >= most }),
    };
  }

  const [ordinary, arctic] = await Promise.all([openProbe('ordinary'), openProbe('arctic')]);
  signal.throwIfAborted();
  const probes = { ordinary, arctic };
  const idleWay = typeof ordinary === 'string' ? 'arctic' : 'ordinary';
  const idleProbe = probes[idleWay];
  if (typeof idleProbe === 'string')
    throw new ArcticError(
      'UNAVAILABLE',
      `cannot test the link to ${exit.name}. Ordinary TCP: ${ordinary}. Arctic: ${arctic}. Run 'arctic doctor' on the entry.`,
    );

  async function transfer(way: Way, direction: Direction, report: Report): Promise<Transfer> {
    const probe = probes[way];
    if (typeof probe === 'string') return { error: probe };
    report({ way, direction, mbps: 0 });
    const outcome = await measureTransfer(probe, way, direction, report).catch((error: unknown) => ({
      error: connections.explain(way, error),
    }));
    signal.throwIfAborted();
    return outcome;
  }

  return {
    async measure(report) {
      idleProbe.askForCall();
      const [idle, call_loss] = await Promise.all([
        measureIdle(idleProbe, idleWay),
        measureCall(host, exit.id, wait),
      ]);
      // The directions alternate, so that the data which a transfer leaves on the line is not in the way of the next.
      const ordinaryDown = await transfer('ordinary', 'download', report);
      const ordinaryUp = await transfer('ordinary', 'upload', report);
      const download = { ordinary: ordinaryDown, arctic: await transfer('arctic', 'download', report) };
      const upload = { ordinary: ordinaryUp, arctic: await transfer('arctic', 'upload', report) };
      return { exit_peer_id: exit.id, ...idle, call_loss, download, upload };
    },
  };
}
