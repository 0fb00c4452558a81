/** A real hub with real branches, and the readings that ops/bench/sites.ts takes of it. */
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import Database from 'better-sqlite3';
import { systemClock, systemRandom } from '../../../events/clock.ts';
import { createIds, newCorrelationId } from '../../../events/ids.ts';
import { SYSTEM } from '../../../src/gossip/machine/core.ts';
import { closedBranch } from '../../../test/closed-branches.ts';
import { onceSettled, operatorEnvironment } from '../../lab/agent.ts';
import { createLab, type LabAgent, until } from '../../lab/lab.ts';
import { openStoppedLog } from '../stopped-log.ts';

const LIMIT_MS = 300_000;
const RECONCILERS = ['firewall', 'tproxy', 'iptun'];

/** Of all threads, in the kernel too. The wait for a core does not count. */
export const cpuSeconds = ({ process: { pid } }: LabAgent): number =>
  readdirSync(`/proc/${pid}/task`).reduce(
    (sum, thread) =>
      sum + Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10) / 1e9,
    0,
  );

export const residentMB = ({ process: { pid } }: LabAgent): number =>
  (Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) * 1024) / 1e6;

/** `profile`: a directory for a CPU profile of each reading. */
export async function openHub(branches: readonly string[], profile: string | undefined) {
  const lab = await createLab({ sites: true, agents: ['hq', ...branches] });
  const meter = join(lab.host('hq').directory, 'meter');
  const metered = {
    NODE_OPTIONS: `--import=${new URL('../growth/turn-meter.mjs', import.meta.url)}`,
    TURN_METER: meter,
    TURN_PROFILE: profile,
  };
  const start = (host: string) =>
    lab.startAgent(host, { env: profile !== undefined && host === 'hq' ? metered : {} });
  let hub = await start('hq');

  async function arctic({ host, dataDir, configDir }: LabAgent, line: string): Promise<string> {
    const env = { ...operatorEnvironment(host), DATA_DIR: dataDir, CONFIG_DIR: configDir };
    const options = { env, timeout: LIMIT_MS, check: false };
    const { code, stdout, stderr } = await onceSettled(
      () => lab.cli(host.name, line.split(' '), options),
      (result) => result.stderr,
    );
    if (code !== 0) throw new Error(`${host.name}: arctic ${line}: exit code ${code}\n${stdout}${stderr}`);
    return stdout;
  }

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
      const applied = query<string>(sql, after).map((body) => JSON.parse(body).entity);
      if (RECONCILERS.every((name) => applied.includes(`reconciler:${name}`))) return cpuSeconds(hub);
    }
    throw new Error(`the hub has not applied the change:\n${hub.process.output().slice(-2_000)}`);
  }

  await arctic(hub, 'setup --unattended --no-unit --name hq --connect-sites');
  let closed = 0;

  return {
    lab,
    agent: () => hub,
    saveProfile,
    run: (line: string) => arctic(hub, line),
    async join(name: string): Promise<LabAgent> {
      const [token] = /sec_\S+/.exec(await arctic(hub, 'peers invite')) ?? [];
      const branch = await start(name);
      await arctic(branch, `setup --unattended --no-unit --name ${name} --join ${token}`);
      return branch;
    },
    /** Adds branches that are switched off while the hub is stopped. Gives the CPU time of its start. */
    async grow(count: number, name: string): Promise<number> {
      await hub.stop();
      const log = openStoppedLog(hub);
      const ids = createIds({ clock: systemClock, random: systemRandom });
      for (const last = closed + count; closed < last; closed += 1)
        log.append(closedBranch(closed, log.origin, ids, systemRandom), {
          actor: SYSTEM,
          correlationId: newCorrelationId(ids),
        });
      const after = log.head;
      log.close();
      hub = await start('hq');
      const used = await cpuWhenApplied(after);
      await saveProfile(name);
      return used;
    },
    /** The hub's CPU time from the start of the work until it has ended and is applied. */
    async cpuOf(name: string, work: () => Promise<unknown>): Promise<number> {
      await saveProfile();
      const [after, before] = [head(), cpuSeconds(hub)];
      await work();
      const used = (await cpuWhenApplied(after)) - before;
      await saveProfile(name);
      return used;
    },
    async countRules(): Promise<{ readonly elements: number; readonly rules: number }> {
      const path = join(lab.directory, 'ruleset.json');
      await lab.exec('hq', ['sh', '-c', 'nft -j list ruleset > "$0"', path], { timeout: LIMIT_MS });
      type Entry = Partial<Record<'set' | 'map' | 'rule', { elem?: unknown[] }>>;
      const entries: Entry[] = JSON.parse(readFileSync(path, 'utf8')).nftables;
      return {
        elements: entries.reduce((sum, { set, map }) => sum + ((set ?? map)?.elem?.length ?? 0), 0),
        rules: entries.filter(({ rule }) => rule).length,
      };
    },
  };
}
