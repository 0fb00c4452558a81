/** The cluster as a step sees it, and the acts that several steps share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Answer } from '../../../cli/answers.ts';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import { eventually } from '../scenes/cluster.ts';
import type { Cluster } from './cluster.ts';
import { endsOf, type Site, serviceNamed } from './plan.ts';

/** An effect of a step, by which it explains what agents and clients record (causes.ts). */
export type Effect =
  | `${'stopped' | 'killed' | 'restarted' | 'tampered' | 'filtered' | 'no UDP' | 'no carrier port' | 'forgotten' | 'intruded'} ${Site}`
  /** `rebuilt`: the host knows older services, or none. `lost`: its own record of that time is gone. */
  | `${'rebuilt' | 'lost' | 'misled' | 'forked' | 'lossy'} ${Site}`
  | `cut ${string}`
  | `${'changed' | 'unrouted'} ${string}`;

export interface World extends Cluster {
  /** Waits for as long as the schedule says. */
  lasts(): Promise<void>;
  /** Runs jobs of one name one after the other. */
  inTurn<T>(name: string, job: () => Promise<T>): Promise<T>;
  /** Tells the rules whether the traffic of a service must be unreadable from now on. */
  guard(service: string, isGuarded: boolean): void;
  /** Reports something that the step itself has witnessed, and that must not happen. */
  complain(text: string): void;
  /** Adds an effect that began before the step, and ends with it. */
  since(effect: Effect, ms: number): void;
  /** Adds an effect that lasts as long as this job. */
  during(effect: Effect, job: Promise<unknown>): Promise<void>;
  /** The step's own seeded numbers, from 0 to below 1. */
  fraction(): number;
  readonly cut: Set<string>;
}

export async function whileCut(world: World, lines: readonly string[]): Promise<void> {
  const apply = () => world.inTurn('core', () => cutLines(world.lab, ...world.cut));
  for (const line of lines) world.cut.add(line);
  await apply();
  await world.lasts();
  for (const line of lines) world.cut.delete(line);
  await apply();
}

export type Stored = Answer<'GET /v1/services/:id'>;
export const pathOf = ({ ids }: Cluster, name: string) => `/v1/services/${ids[name]}`;
/** Other steps may keep an agent down or cut off for this long. */
const RETRY_MS = 240_000;
export const retried = <T>(what: string, job: () => Promise<T | false>) =>
  eventually(what, () => job().finally(() => sleep(200)), RETRY_MS);
export const stored = (world: World, name: string) =>
  retried(`hq shows ${name}`, () => world.call<Stored>('hq', 'GET', pathOf(world, name)));

/** Resolves once every end of the service says that its rules are those of the head office. */
export async function inForce(cluster: Cluster, name: string): Promise<void> {
  const ask = (site: Site) => cluster.call<Stored>(site, 'GET', pathOf(cluster, name));
  const wanted = await retried(`hq shows ${name}`, () => ask('hq'));
  for (const site of endsOf(serviceNamed(name)))
    await retried(`${site} applies ${name}`, async () => {
      const { on_failure, routes, status } = await ask(site);
      const isSame = on_failure === wanted.on_failure && isDeepStrictEqual(routes, wanted.routes);
      return isSame && status.firewall.state === 'applied';
    });
}

export const update = (world: World, by: Site, name: string, settings: object) =>
  retried(`${by} changes ${name}`, () => world.call(by, 'PUT', pathOf(world, name), settings));

export async function settle(world: World, name: string): Promise<void> {
  await inForce(world, name);
  world.guard(name, (await stored(world, name)).on_failure === 'reject');
}
