/** A host whose clock, counters and free space a test sets. Its measurements and their file are real. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import { NO_STATS } from '../../../src/engines/tproxy/contract.ts';
import type { Counted, Period, UsageQuery } from '../../../src/measurements/contract.ts';
import { createMeasurements } from '../../../src/measurements/measurements.ts';
import type { End, RelayStats } from '../../../src/measurements/reading.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';

export const START = Date.parse('2026-03-01T00:00:00Z');
export const NOTHING: Counted = { services: [], clients: [], lines: [] };
export const ALWAYS: Period = { since: 0, until: Date.parse('2100-01-01') };

/** A download of `web` from the peer `far`, with a tenth more on the line. */
export const download = (received: number, address?: string): Counted => ({
  services: [{ serviceId: 'web', side: 'entry', peerId: 'far', protocol: 'tcp', sent: 0, received }],
  clients: address === undefined ? [] : [{ serviceId: 'web', side: 'entry', address, sent: 0, received }],
  lines: [{ peerId: 'far', sent: 0, received: Math.round(received * 1.1) }],
});

export type Host = ReturnType<typeof createHost>;

export function createHost(t: Test, directory = mkdtempSync(join(tmpdir(), 'arctic-measurements-'))) {
  let counted = NOTHING;
  let monotonic = 0;
  const create = () =>
    createMeasurements(
      { path: host.path, peerId: host.peerId, clientDays: host.clientDays },
      {
        // The test takes each reading itself.
        clock: { now: () => host.now, monotonic: () => monotonic, after: () => () => {} },
        logger: { warn: (fields, text) => void host.warnings.push(`${text} ${JSON.stringify(fields)}`) },
        counts: {
          async take() {
            const taken = counted;
            counted = NOTHING;
            return taken;
          },
        },
        relay: { stats: () => host.relay },
        endOf: (id) => host.endOf(id),
        freeBytes: () => host.freeBytes(),
        // Each server has a route of its own.
        routeFinder: async () => (_client, key) => ({ key, service_id: 'web', dest_cidr: key }),
        farSiteOf: (cidr) => (cidr.startsWith('site') ? cidr : undefined),
        isLive: (key) => host.isLive(key),
        lastStart: host.lastStart,
      },
    );
  let running: ReturnType<typeof createMeasurements> | undefined;

  const host = {
    path: join(directory, 'measurements.db'),
    now: START,
    peerId: 'near',
    clientDays: 30,
    relay: NO_STATS as RelayStats,
    warnings: [] as string[],
    endOf: (_id: string): End | undefined => ({ side: 'entry', peerId: 'far', limitBits: 0 }),
    freeBytes: (): number | undefined => undefined,
    isLive: (_key: string): boolean => true,
    lastStart: undefined as number | undefined,
    get measurements(): ReturnType<typeof createMeasurements> {
      if (running === undefined) throw new Error('the agent does not run');
      return running;
    },
    async start(): Promise<void> {
      running = create();
      host.lastStart = host.now;
      await running.start();
    },
    async stop(): Promise<void> {
      await running?.stop();
      running = undefined;
    },
    /** Lets the time pass in one reading, and waits for its writes. */
    async pass(ms: number, traffic = NOTHING): Promise<void> {
      host.now += ms;
      monotonic += ms;
      counted = traffic;
      await host.measurements.read();
    },
    async passMinutes(minutes: number, traffic = NOTHING): Promise<void> {
      for (let left = minutes; left > 0; left -= 1) await host.pass(60_000, traffic);
    },
    usage: (query: Partial<UsageQuery> = {}) =>
      atOnce(
        host.measurements.usage({
          ...ALWAYS,
          by: 'service',
          limit: 100,
          zone: 'UTC',
          nameOf: String,
          ...query,
        }),
      ),
    speed: (period: Period, serviceId = 'web') =>
      atOnce(host.measurements.speed({ ...period, serviceId, namesClients: true, nameOf: String })),
    series: (id: string, period: Period) => atOnce(host.measurements.series(id, period)),
    /** The bytes of all files. */
    onDisk: (): Buffer =>
      Buffer.concat(readdirSync(directory).map((name) => readFileSync(join(directory, name)))),
  };
  t.teardown(async () => {
    await host.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  return host;
}
