/**
 * The CPU time of an audit bundle for connected sites with a daily outage at each. A simulated cluster plays one day, and its local
 * events are repeated. All agents run in this process, so the export's time includes theirs.
 *
 *   node --import=tsx test/simulation/cluster/audit-cost.ts [--sites 20] [--days 90,365] [--keep DIR]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { openLog } from '../../../events/log/log.ts';
import { describeMachine } from '../../../ops/bench/machine.ts';
import { readPeerKey } from '../../../src/identity/peer-key.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { isoTime } from '../../../src/vocabulary/time/hlc.ts';
import { call } from '../../cluster/world.ts';
import { withSimulatedCluster } from './cluster.ts';
import { star } from './plans.ts';

/** A little less than a day, so that the simulation's license outlasts the year. */
const DAY_MS = 23 * 3_600_000;
const OUTAGE_MS = 35_000;

const { values: options } = parseArgs({
  options: {
    sites: { type: 'string', default: '20' },
    days: { type: 'string', default: '90,365' },
    keep: { type: 'string' },
  },
});

/** The local events of one host in one day, by the time of their write. */
type Day = ReadonlyMap<number, readonly AnyNewEvent[]>;

function withLog<Result>(dataDir: string, now: () => number, use: (log: Log) => Result): Result {
  const signer = readPeerKey(join(dataDir, 'peer.key'));
  if (signer === undefined) throw new Error(`${dataDir} has no key`);
  const deps = { signer, clock: { ...systemClock, now }, random: systemRandom, onError: console.error };
  const log = openLog({ path: join(dataDir, 'arctic.db') }, deps);
  try {
    return use(log);
  } finally {
    log.close();
  }
}

/** A summary of flapping names positions, so it cannot be repeated. */
const dayOf = (dataDir: string, from: number): Day =>
  withLog(
    dataDir,
    Date.now,
    (log) =>
      Map.groupBy(
        log
          .read({ after: log.positionAt(from), stream: 'local' })
          .filter(({ type }) => !type.startsWith('flapping.')),
        ({ position }) => log.recordedAt(position) ?? 0,
      ) as Day,
  );

/** Appends the day again, so many days later. Returns the length of the log. */
function repeat(dataDir: string, day: Day, first: number, last: number): number {
  let now = Date.now();
  const actor = { kind: 'system', id: null, address: null } as const;
  return withLog(
    dataDir,
    () => now,
    (log) => {
      for (let days = first; days <= last; days += 1)
        for (const [ms, written] of day) {
          now = ms + days * DAY_MS;
          const text = JSON.stringify(written.map(({ type, entity, data }) => ({ type, entity, data })));
          const later = text.replaceAll(/\d{4}-[\d-]+T[\d:.]+Z/g, (time) =>
            isoTime(Date.parse(time) + days * DAY_MS),
          );
          log.append(JSON.parse(later) as AnyNewEvent[], { actor, correlationId: `bench-${log.head}` });
        }
      return log.head;
    },
  );
}

const directory = options.keep ?? mkdtempSync(join(tmpdir(), 'arctic-bench-'));
const plan = { ...star(Number(options.sites) - 1), vlans: {}, workloads: [] };
console.log(`${describeMachine()}\n\n| Days | Events | Export, CPU s | Verify, CPU s |\n|---|---|---|---|`);

await withSimulatedCluster(plan, 1, async (cluster, world) => {
  const { acts, sleep } = cluster;
  const dataOf = (site: string): string => world.host(site).env['DATA_DIR'] ?? '';
  const start = () => Promise.all(plan.sites.map((site) => acts.start?.(site)));
  const stop = () => Promise.all(plan.sites.map((site) => acts.stop?.(site, 'stop')));
  const copies = () => call<{ copies: { position: number }[] }>(cluster, 'hq', 'GET', '/v1/copies');
  async function seconds(...argv: string[]): Promise<string> {
    const before = process.cpuUsage();
    const { code, stdout, stderr } = await cluster.arctic('hq', 'audit', ...argv);
    if (code !== 0) throw new Error(`audit ${argv[0]} failed: ${stdout}${stderr}`);
    const { user, system } = process.cpuUsage(before);
    return ((user + system) / 1e6).toFixed(1);
  }

  // Each day is one run of the agents, so that it can be repeated while they are stopped.
  await stop();
  const from = cluster.now();
  await sleep(1_000);
  await start();
  await sleep(OUTAGE_MS);
  for (const site of plan.sites.toReversed()) {
    const mend = await acts.cut?.(plan.lines.filter((line) => line.startsWith(`${site}/`)));
    await sleep(OUTAGE_MS);
    await mend?.();
    await sleep(OUTAGE_MS);
  }
  const until = cluster.now();
  await stop();
  const played = new Map(plan.sites.map((site) => [site, dayOf(dataOf(site), from)]));

  let length = 1;
  for (const days of options.days.split(',').map(Number)) {
    const heads = [...played].map(([site, day]) => repeat(dataOf(site), day, length, days - 1));
    length = days;
    await sleep(until + (days - 1) * DAY_MS + 1_000 - cluster.now());
    await start();
    do await sleep(OUTAGE_MS);
    while ((await copies()).copies.some(({ position }) => position < Math.min(...heads)));
    const file = join(directory, `${days}.tar.gz`);
    const times = [await seconds('export', '--all', '--file', file), await seconds('verify', file)];
    console.log(`| ${[days, heads.reduce((sum, head) => sum + head), ...times].join(' | ')} |`);
    await stop();
  }
});
if (options.keep === undefined) rmSync(directory, { recursive: true });
