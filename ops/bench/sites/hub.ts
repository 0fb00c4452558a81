/** A real hub with real branches, and the readings that ops/bench/sites.ts takes of it. */
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import Database from 'better-sqlite3';
import type { Log } from '../../../events/log/contract.ts';
import { SYSTEM } from '../../../src/gossip/machine/core.ts';
import { systemClock, systemRandom } from '../../../src/vocabulary/clock.ts';
import { createIds, newCorrelationId } from '../../../src/vocabulary/ids.ts';
import { closedBranch } from '../../../test/closed-branches.ts';
import { createLab, type LabAgent, type LinkOptions, until } from '../../lab/lab.ts';
import { openStoppedLog } from '../stopped-log.ts';
import { LIMIT_MS, operatorOf } from './arctic.ts';

const RECONCILERS = ['firewall', 'tproxy', 'iptun'];

/** In the kernel too. The wait for a core does not count. */
export const cpuSeconds = ({ process: { pid } }: LabAgent, threads: 'all' | 'main' = 'all'): number =>
  (threads === 'main' ? [String(pid)] : readdirSync(`/proc/${pid}/task`)).reduce(
    (sum, thread) =>
      sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10) / 1e9,
    0,
  );

export const residentMB = ({ process: { pid } }: LabAgent): number =>
  (Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6;

export interface HubOptions {
  /** Adds a standby hub, and takes the readings of it. */
  readonly standby: boolean;
  /** A directory for a CPU profile of each reading. */
  readonly profile: string | undefined;
  /** The head office's line, if it is no plain wire. */
  readonly line?: LinkOptions;
}

export async function openHub(branches: readonly string[], { standby, profile, line }: HubOptions) {
  const measured = standby ? 'dr' : 'hq';
  const lab = await createLab({
    sites: true,
    agents: [...new Set(['hq', measured]), ...branches],
    ...(line && { uplinks: { hq: [line] } }),
  });
  const operator = operatorOf(lab);
  const meter = join(lab.host(measured).directory, 'meter');
  const metered = {
    NODE_OPTIONS: `--import=${new URL('../growth/turn-meter.mjs', import.meta.url)}`,
    TURN_METER: meter,
    TURN_PROFILE: profile,
  };
  const start = (host: string, wait = true) =>
    lab.startAgent(host, { wait, env: profile !== undefined && host === measured ? metered : {} });
  let hq = await start('hq');
  await operator.found(hq);
  /** The agent of the readings. */
  let hub = standby ? await start('dr') : hq;
  if (standby) await operator.addStandby(hq, hub);

  function query<Row>(sql: string, ...values: unknown[]): Row[] {
    const db = new Database(join(hub.dataDir, 'arctic.db'), { readonly: true });
    try {
      return db
        .prepare(sql)
        .pluck()
        .all(...values) as Row[];
    } finally {
      db.close();
    }
  }
  const head = (): number => query<number>('select max(position) from events')[0] ?? 0;

  async function saveProfile(name?: string): Promise<void> {
    if (profile === undefined) return;
    rmSync(meter, { force: true });
    hub.process.kill('SIGCONT');
    await until('the profile', LIMIT_MS, () => existsSync(meter));
    if (name !== undefined) copyFileSync(`${meter}.cpuprofile`, join(profile, `${name}.cpuprofile`));
  }

  /** The hub's CPU time when all its reconcilers have applied something that is newer than the position. */
  async function cpuWhenApplied(after: number): Promise<number> {
    const sql = "select body from events where position > ? and body like '%reconcile.applied%'";
    for (const deadline = Date.now() + LIMIT_MS; Date.now() < deadline; await sleep(50)) {
      if (!hub.process.running)
        throw new Error(`the hub has ended: ${JSON.stringify(await hub.process.ended)}`);
      const applied = query<string>(sql, after).map((body) => JSON.parse(body).entity);
      if (RECONCILERS.every((name) => applied.includes(`reconciler:${name}`))) return cpuSeconds(hub);
    }
    throw new Error(`the hub has not applied the change:\n${hub.process.output().slice(-2_000)}`);
  }

  /** Lets the work write to the log of the stopped hub, and starts the hub again. */
  async function whileStopped<Result>(work: (log: Log) => Result): Promise<Awaited<Result>> {
    for (const agent of new Set([hq, hub])) await agent.stop();
    const log = openStoppedLog(hub);
    const result = await work(log);
    log.close();
    hub = await start(measured);
    return result;
  }

  let closed = 0;

  return {
    lab,
    agent: () => hub,
    saveProfile,
    whileStopped,
    /** Starts the stopped hub, and does not wait for it. */
    async start(): Promise<void> {
      hub = await start(measured, false);
    },
    /** Waits until the hub has recorded nothing for so long. A hub that never stops recording is measured as it is. */
    async settle(quietMs: number): Promise<void> {
      const deadline = Date.now() + 2 * LIMIT_MS;
      for (let [last, since] = [head(), Date.now()]; Date.now() < Math.min(since + quietMs, deadline);) {
        await sleep(1_000);
        const now = head();
        if (now !== last) [last, since] = [now, Date.now()];
      }
    },
    run: (line: string) => operator.arctic(hub, line),
    /** The same, whatever its exit code. */
    ask: (line: string) => operator.arctic(hub, line, true),
    join: async (name: string) => operator.join(hub, await start(name)),
    /** Adds branches that are switched off while the hub is stopped. Gives the CPU time of its start. */
    async grow(count: number, name: string): Promise<number> {
      const ids = createIds({ clock: systemClock, random: systemRandom });
      const after = await whileStopped((log) => {
        for (const last = closed + count; closed < last; closed += 1)
          log.append(closedBranch(closed, undefined, ids, systemRandom), {
            actor: SYSTEM,
            correlationId: newCorrelationId(ids),
          });
        return log.head;
      });
      const used = await cpuWhenApplied(after);
      await saveProfile(name);
      hq = standby ? await start('hq') : hub;
      return used;
    },
    /** The hub's CPU time from the start of the work until it has ended and is applied, beyond its `idleShare` of a core. */
    async cpuOf(name: string, work: () => Promise<unknown>, idleShare = 0): Promise<number> {
      await saveProfile();
      const [after, before, begun] = [head(), cpuSeconds(hub), performance.now()];
      await work();
      const used = (await cpuWhenApplied(after)) - before - (idleShare * (performance.now() - begun)) / 1_000;
      await saveProfile(name);
      return used;
    },
    async countRules(): Promise<{ readonly elements: number; readonly rules: number }> {
      const path = join(lab.directory, 'ruleset.json');
      await lab.exec(measured, ['sh', '-c', 'nft -j list ruleset > "$0"', path], { timeout: LIMIT_MS });
      type Entry = Partial<Record<'set' | 'map' | 'rule', { elem?: unknown[] }>>;
      const entries: Entry[] = JSON.parse(readFileSync(path, 'utf8')).nftables;
      return {
        elements: entries.reduce((sum, { set, map }) => sum + ((set ?? map)?.elem?.length ?? 0), 0),
        rules: entries.filter(({ rule }) => rule).length,
      };
    },
  };
}
