/** The answers against a plain list of readings, over restarts, kills, gaps and jumps of the clock. */
import { readFileSync, writeFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import { NO_FLOWS, NO_STATS } from '../../../src/engines/tproxy/contract.ts';
import type { Counted } from '../../../src/measurements/contract.ts';
import { DAY_MS, floorTo, HOUR_MS, MINUTE_MS } from '../../../src/measurements/interval.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { createHost, NOTHING, START } from './host.ts';

const ZONE = 'America/New_York';
const dateOf = (time: number) => new Date(time).toLocaleDateString('sv', { timeZone: ZONE });

interface Noted extends Counted {
  readonly minute: number;
  readonly ms: number;
  readonly connections: number;
}

function sums(pairs: readonly (readonly [string, number])[]): Record<string, number> {
  const result: Record<string, number> = {};
  for (const [key, amount] of pairs) if (amount > 0) result[key] = (result[key] ?? 0) + amount;
  return result;
}
const total = (amounts: readonly number[]) => amounts.reduce((a, b) => a + b, 0);

async function play(t: Test, seed: number): Promise<void> {
  const random = seededRandom(seed);
  const below = (bound: number) => Math.floor(random.fraction() * bound);
  const host = createHost(t);
  host.clientDays = 90;
  const noted: Noted[] = [];
  let opened = 0;

  async function pass(ms: number, isBusy: boolean): Promise<void> {
    const services = (isBusy ? ['web', 'mail', 'calls'].slice(0, 1 + below(3)) : []).map((serviceId) => ({
      serviceId,
      side: 'entry' as const,
      peerId: `peer${below(2)}`,
      protocol: below(2) ? ('tcp' as const) : ('other' as const),
      sent: below(1e6),
      received: 1 + below(2 ** below(38)),
    }));
    const counted = {
      services,
      clients: services.map((one) => ({ ...one, address: `2001:db8::${below(9)}` })),
      lines: [{ peerId: `peer${below(2)}`, sent: below(1e4), received: below(1e9) }],
    };
    const connections = isBusy ? below(5) : 0;
    opened += connections;
    host.relay = {
      ...NO_STATS,
      services: { web: { entry: { ...NO_FLOWS, connections: opened }, exit: NO_FLOWS } },
    };
    noted.push({ ...counted, minute: floorTo(MINUTE_MS, host.now), ms, connections });
    await host.pass(ms, counted);
  }
  const restOfMinute = () => MINUTE_MS - (host.now % MINUTE_MS);

  async function restart(pauseMs: number, whileStopped = () => {}): Promise<void> {
    await host.stop();
    whileStopped();
    host.now += pauseMs;
    [host.relay, opened] = [NO_STATS, 0];
    await host.start();
  }

  async function kill(): Promise<void> {
    await pass(restOfMinute(), true);
    await pass(2_000, true);
    noted.pop();
    const files = [host.path, `${host.path}-wal`].map((path) => [path, readFileSync(path)] as const);
    await restart(2_000 * below(40), () => files.map(([path, bytes]) => writeFileSync(path, bytes)));
  }

  function compare(since: number, until: number): void {
    const period = { since, until };
    const byService = host.usage(period);
    const [from, to] = [Date.parse(byService.since), Date.parse(byService.until)];
    const inside = noted.filter(
      ({ minute }) => minute >= from && (minute < to || (to === host.now && minute === to)),
    );
    const hours = [...new Set(noted.map(({ minute }) => floorTo(HOUR_MS, minute)))];
    const received = (
      by: 'service' | 'peer' | 'client' | 'day',
      field: 'received_bytes' | 'line_received_bytes' = 'received_bytes',
    ) =>
      sums(host.usage({ ...period, by, zone: ZONE }).rows.map((row) => [String(row.key), row[field] ?? 0]));
    const services = inside.flatMap((one) => one.services);
    const web = services.filter(({ serviceId }) => serviceId === 'web');
    const measured = total(inside.map(({ ms }) => ms));
    const expected = {
      from: hours.slice(-168).includes(floorTo(HOUR_MS, since)) ? floorTo(MINUTE_MS, since) : from,
      covers: true,
      services: sums(services.map((one) => [one.serviceId, one.received])),
      peers: sums(services.map((one) => [one.peerId, one.received])),
      lines: sums(inside.flatMap((one) => one.lines ?? []).map((one) => [one.peerId, one.received])),
      clients: sums(inside.flatMap((one) => one.clients).map((one) => [one.address, one.received])),
      days: sums(
        inside.flatMap(({ minute, services }) =>
          services.map((one) => [dateOf(minute), one.received] as const),
        ),
      ),
      connections: total(inside.map((one) => one.connections)),
      mbps:
        measured === 0
          ? undefined
          : Number(((total(web.map((one) => one.received)) * 8) / (measured * 1_000)).toPrecision(3)),
      isMeasured: measured > 0,
      inventsNoTime: true,
    };
    t.strictSame(
      {
        from,
        covers:
          from <= since && from > since - HOUR_MS && to >= Math.min(until, host.now) && to < until + HOUR_MS,
        services: received('service'),
        peers: received('peer'),
        lines: received('peer', 'line_received_bytes'),
        clients: received('client'),
        days: received('day'),
        connections: byService.total.connections,
        mbps: host.speed(period).download?.mbps,
        isMeasured: byService.measured_ms > 0,
        inventsNoTime: byService.measured_ms <= measured,
      },
      expected,
      `${byService.since} to ${byService.until}`,
    );
  }

  await host.start();
  for (let step = 1; step <= 1_200; step += 1) {
    const kind = below(100);
    if (kind < 30) await pass(2_000, below(3) > 0);
    else if (kind < 65) await pass(restOfMinute(), below(3) > 0);
    else if (kind < 70) await restart(2_000 * below(2_000));
    else if (kind < 72) await kill();
    else {
      host.now += 2_000 * (kind < 94 ? below(6_000) : -below(kind === 99 ? 60_000 : 2_000));
      await host.pass(0, NOTHING);
    }
    if (step % 100 > 0) continue;
    // An answer ends at the present, so the clock returns to its latest time.
    host.now = Math.max(host.now, ...noted.map(({ minute }) => minute + MINUTE_MS)) + HOUR_MS;
    await pass(2_000, true);
    const since = (noted[below(noted.length)]?.minute ?? 0) + below(MINUTE_MS);
    compare(since, since + 1 + below(10 ** (4 + below(6))));
    compare(START - 30 * DAY_MS, host.now + 1);
  }
  t.ok(new Set(noted.map(({ minute }) => floorTo(HOUR_MS, minute))).size > 169, 'some minutes have expired');
  t.strictSame(host.warnings, []);
}

for (const seed of seeds('1')) t.test(`seed ${seed}`, (t) => play(t, seed));
