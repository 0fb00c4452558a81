/** The worst case for the file: 50 busy services, each to a peer of its own, and clients with the longest addresses. */
import { readFileSync, statSync } from 'node:fs';
import type { Test } from 'tap';
import { NO_FLOWS, NO_STATS } from '../../../src/engines/tproxy/contract.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../../src/measurements/interval.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { direction } from '../engines/line/direction.ts';
import { createHost, NOTHING } from './host.ts';

const ENDS = Array.from({ length: 50 }, (_, n) => {
  const id = String(n).padStart(26, '0');
  return { serviceId: `svc_${id}`, peerId: `peer_${id}`, side: 'entry' as const };
});

/** Bytes that have reached the disk. A tmpfs counts none there, so the bytes of all write calls are the lower bound. */
function written(): readonly number[] {
  const io = readFileSync('/proc/self/io', 'utf8');
  return [/^wchar: (\d+)/m, /^write_bytes: (\d+)/m].map((field) => Number(field.exec(io)?.[1]));
}

export async function createBusyHost(t: Test) {
  const host = createHost(t);
  const random = seededRandom(1);
  const below = (bound: number) => Math.floor(random.fraction() * bound);
  let [count, strangers] = [0, 0];
  host.endOf = (id) => ({ side: 'entry', peerId: id.replace('svc', 'peer'), limitBits: 0 });
  await host.start();

  /** `scanning`: new addresses in the reading, beside the 1,000 clients. */
  async function pass(ms: number, scanning = 0): Promise<void> {
    count += ms;
    const model = () =>
      direction({
        rateBits: 1e8 + below(1e8),
        limitFound: true,
        full: true,
        ownLoss: random.fraction() / 50,
        queueMs: below(50),
      });
    const path = { rttMs: 80, leastRttMs: 80, bytesSent: count * 9_000, bytesRetransmitted: count * 90 };
    const links = { idle: 0, leased: 0, dialed: 0, accepted: 0, reused: 0, failed: 0, turnedAway: 0, path };
    const entry = { ...NO_FLOWS, connections: count / 50, failed: count / 2_000, active: 200 };
    host.relay = {
      ...NO_STATS,
      services: Object.fromEntries(ENDS.map((end) => [end.serviceId, { entry, exit: NO_FLOWS }])),
      carriers: Object.fromEntries(ENDS.map((end) => [end.peerId, links])),
      lines: Object.fromEntries(ENDS.map((end) => [end.peerId, { out: model(), in: model() }])),
    };
    const bytes = (least: number) => ({
      sent: ms * (least + below(least)),
      received: ms * (least + below(least)),
    });
    const clients = ENDS.flatMap(({ serviceId, side }, index) =>
      Array.from({ length: 20 + scanning / ENDS.length }, (_, n) => {
        const number = n < 20 ? index * 20 + n : 1_000 + strangers++;
        const address = `2001:db8:aaaa:bbbb:cccc:dddd:${1_000 + Math.floor(number / 9_000)}:${1_000 + (number % 9_000)}`;
        return { serviceId, side, address, ...(n < 20 ? bytes(100) : { sent: 60, received: 0 }) };
      }),
    );
    await host.pass(ms, {
      services: ENDS.map((end) => ({ ...end, protocol: 'tcp', ...bytes(5_000) })),
      lines: ENDS.map(({ peerId }) => ({ peerId, ...bytes(6_000) })),
      clients,
    });
  }

  /** Megabytes a day. */
  async function writesOf(minutes: number, passMinute: () => Promise<void>): Promise<number> {
    const before = written();
    for (let left = minutes; left > 0; left -= 1) await passMinute();
    const bytes = Math.max(...written().map((after, index) => after - (before[index] ?? 0)));
    return (bytes / 1e6) * (DAY_MS / (minutes * MINUTE_MS));
  }

  return {
    host,
    /** One reading an hour leaves the same hourly row as 1,800 do. */
    async passHours(hours: number): Promise<void> {
      for (let left = hours; left > 0; left -= 1) await pass(HOUR_MS);
    },
    busyWrites: (minutes: number, scanning = 0) => writesOf(minutes, () => pass(MINUTE_MS, scanning)),
    idleWrites(minutes: number): Promise<number> {
      host.relay = NO_STATS;
      const lines = ENDS.slice(0, 3).map(({ peerId }) => ({ peerId, sent: 5_000, received: 5_000 }));
      return writesOf(minutes, () => host.pass(MINUTE_MS, { ...NOTHING, lines }));
    },
    megabytes: (): number => (statSync(host.path).size + statSync(`${host.path}-wal`).size) / 1e6,
    /** Milliseconds of CPU time for each answer about the last days, so that a loaded machine gives the same figure. */
    answerMs(days: number): Record<string, number> {
      const period = { since: host.now - days * DAY_MS, until: host.now };
      const id = ENDS[0]?.serviceId ?? '';
      const answers = {
        ...Object.fromEntries(
          (['service', 'peer', 'client', 'day'] as const).map((by) => [
            by,
            () => host.usage({ ...period, by }),
          ]),
        ),
        speed: () => host.speed(period, id),
        series: () => host.series(id, period),
      };
      return Object.fromEntries(
        Object.entries(answers).map(([name, answer]) => {
          const before = process.cpuUsage();
          answer();
          const { user, system } = process.cpuUsage(before);
          return [name, Math.round((user + system) / 1_000)];
        }),
      );
    },
  };
}
