/** The directories of an entry and an exit that have been in service for a long time. */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { Log } from '../../../events/log/contract.ts';
import { openDatabaseReadOnly } from '../../../events/log/schema.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { type Bootstrapped, callerOf, createCluster, eventually } from '../../../test/e2e/scenes/cluster.ts';
import type { Lab, LabAgent } from '../../lab/lab.ts';
import { openStoppedLog } from '../stopped-log.ts';

const HOSTS = ['entry', 'exit'] as const;
export const LIMIT_MS = 900_000;
export const ROUTES_A_SERVICE = 100;
/** Networks that neither overlap nor touch, so that none can be merged. */
export const networkOf = (n: number): string => `${20 + (n >> 15)}.${(n >> 7) & 255}.${(n & 127) * 2}.0/24`;
export const routesFrom = (first: number, length: number) =>
  Array.from({ length }, (_, n) => ({ priority: 1, dest_cidr: networkOf(first + n) }));

export interface Size {
  readonly services: number;
  readonly events: number;
}

export interface Data {
  readonly entry: Bootstrapped;
  readonly exit: Bootstrapped;
  readonly services: readonly string[];
}

/** Six of ten events change a route, and the exit gets them too; the others are passes of a reconciler. */
function age(entry: Log, exit: Log, events: number): void {
  const routes = entry.read({ types: ['route.added'] }).filter((event) => event.type === 'route.added');
  const eventAt = (n: number, index: number): AnyNewEvent => {
    const route = routes[(n * 7_919) % routes.length];
    return index < 300 && route !== undefined
      ? {
          type: 'route.updated',
          entity: route.entity,
          data: { service_id: route.data.service_id, priority: n % 60_000 },
        }
      : {
          type: 'reconcile.applied',
          entity: 'reconciler:firewall',
          data: { reconciler: 'firewall', digest: '0'.repeat(64), position: n, changes: 1 },
        };
  };
  const { origin } = entry;
  const key = Buffer.from(entry.chains().find((chain) => chain.origin === origin)?.publicKey ?? '', 'base64');
  while (entry.head < events) {
    entry.append(
      Array.from({ length: 500 }, (_, index) => eventAt(entry.head + index, index)),
      { actor: { kind: 'system', id: null, address: null }, correlationId: `bench-${entry.head}` },
    );
    atOnce(exit.receiving(origin, key, entry.range(origin, (exit.versionVector()[origin] ?? 0) + 1, 5_000)));
  }
}

function hasWitnessed({ dataDir }: LabAgent, origin: string): boolean {
  const db = openDatabaseReadOnly(join(dataDir, 'arctic.db'));
  const size = db.prepare('SELECT max(size) FROM checkpoints WHERE origin = ?').pluck().get(origin);
  const head = db.prepare('SELECT max(position) FROM events').pluck().get();
  db.close();
  return Number(size) > Number(head) / 2;
}

function copyHosts(from: string, to: string): void {
  for (const host of HOSTS)
    for (const part of ['data', 'config'])
      cpSync(join(from, host, part), join(to, host, part), { recursive: true });
}

async function build(size: Size, directory: string): Promise<Data> {
  const terms = { maxServices: 3 * size.services };
  const { lab, member, members } = await createCluster({ license: terms });
  const call = callerOf(member(0));
  const services: string[] = [];
  for (let n = 0; n < size.services; n += 1) {
    const service = { name: `s${n}`, target_peer_id: member(1).identity.peer_id };
    services.push(JSON.parse(await call('POST', '/v1/services', service)).id);
  }
  await member(1).agent.stop();
  for (const [n, id] of services.entries())
    await call('POST', `/v1/services/${id}/routes`, {
      routes: routesFrom(n * ROUTES_A_SERVICE, ROUTES_A_SERVICE),
    });
  await member(0).agent.stop();

  const logs = [openStoppedLog(member(0).agent), openStoppedLog(member(1).agent)] as const;
  age(...logs, size.events);
  for (const log of logs) log.close();

  // An agent that wrote this log itself would have its snapshot, its waypoints and a cosigned checkpoint.
  for (const { agent: former, token } of members) {
    const agent = await lab.startAgent(former.host.name, { wait: false });
    const replay = () => agent.request('GET', '/v1/replay?projection=peers', { token, timeout: LIMIT_MS });
    await eventually('the waypoints', async () => (await replay()).status === 200, LIMIT_MS);
  }
  await eventually(
    'the checkpoint',
    () => sleep(1_000).then(() => hasWitnessed(member(1).agent, member(0).identity.peer_id)),
    LIMIT_MS,
  );
  await Promise.all(lab.agents.map((agent) => agent.process.stop(LIMIT_MS)));
  copyHosts(lab.directory, directory);
  await lab.destroy();
  return { entry: member(0).identity, exit: member(1).identity, services };
}

/** Gives the lab's hosts a copy of the data in `directory`, which is built on first use. */
export async function installData(lab: Lab, size: Size, directory: string): Promise<Data> {
  const file = join(directory, 'data.json');
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  if (!existsSync(file)) writeFileSync(file, JSON.stringify(await build(size, directory)));
  copyHosts(directory, lab.directory);
  execFileSync('sync', ['-f', lab.directory]);
  return JSON.parse(readFileSync(file, 'utf8'));
}
