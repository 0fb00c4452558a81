/** The cluster as a step sees it, and the requests that several steps share. */
import { isDeepStrictEqual } from 'node:util';
import type { Answer } from '../../cli/answers.ts';
import type { Acts, Cluster, Copy, Site } from './contract.ts';
import type { EffectName } from './effects.ts';
import { endsOf, HUB, serviceNamed, servicesOf } from './plan.ts';

type Act = () => Promise<unknown>;

export interface Stage {
  /** A step runs only on a cluster that has the acts that it needs. */
  readonly acts: Acts;
  readonly copies: Record<Site, Copy[]>;
  /** Waits for as long as the schedule says. */
  lasts(): Promise<void>;
  /** Draws with the step's own seed. */
  fraction(): number;
  pick<T>(list: readonly T[]): T;
  /** Runs jobs of one name one after the other. */
  inTurn<T>(name: string, job: () => Promise<T>): Promise<T>;
  /** Reports something that the step itself has witnessed, and that must not happen. */
  complain(text: string): void;
  /** The effects begin at some moment of the act, and surely hold after it. `since` dates their beginning back. */
  begin<T>(names: readonly EffectName[], act: () => Promise<T>, since?: number): Promise<T>;
  /** The effects end at some moment of the act. */
  end(names: readonly EffectName[], act: Act): Promise<void>;
  /** The effects may hold at any moment of the act. */
  during(names: readonly EffectName[], act: Act): Promise<void>;
  holds(name: EffectName): boolean;
}

export type World<C extends Cluster = Cluster> = Omit<C, 'acts'> & Stage;

/** Keeps a fault up for the length of the step, or of `job`. */
export async function whileFault(
  world: World,
  names: readonly EffectName[],
  begin: () => Promise<Act>,
  job: Act = world.lasts,
): Promise<void> {
  const end = await world.begin(names, begin);
  await job();
  await world.end(names, end);
}

/** Throws unless the request succeeds. */
export async function call<T>(
  cluster: Pick<Cluster, 'request'>,
  site: Site,
  method: string,
  path: string,
  body?: unknown,
  to: Site = site,
): Promise<T> {
  const { status, text } = await cluster.request(site, method, path, { body, ...(to !== site && { to }) });
  if (status >= 300) throw new Error(`${method} ${path} on ${site}: ${status} ${text}`);
  return JSON.parse(text || '{}');
}

export async function run(cluster: Pick<Cluster, 'arctic'>, site: Site, ...argv: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.arctic(site, ...argv);
  if (code !== 0) throw new Error(`arctic ${argv.join(' ')} on ${site}: ${stderr}`);
  return stdout;
}

/** Other steps may keep an agent down or cut off for this long. */
const RETRY_MS = 240_000;

/** Repeats a job until it neither throws nor gives false. */
export async function retried<T>(
  { now, sleep }: Pick<Cluster, 'now' | 'sleep'>,
  what: string,
  job: () => Promise<T | false>,
): Promise<T> {
  const deadline = now() + RETRY_MS;
  for (let pauseMs = 100; ; pauseMs = Math.min(1_000, 2 * pauseMs)) {
    let failure = '';
    const result = await job().catch((error) => {
      failure = `: ${error}`;
      return false as const;
    });
    if (result !== false) return result;
    if (now() > deadline) throw new Error(`timed out until ${what}${failure}`);
    await sleep(pauseMs);
  }
}

type Api = Pick<Cluster, 'plan' | 'ids' | 'now' | 'sleep' | 'request'>;

export type Stored = Answer<'GET /v1/services/:id'>;
export const pathOf = ({ ids }: Pick<Cluster, 'ids'>, name: string) => `/v1/services/${ids[name]}`;
export const stored = (cluster: Api, name: string) =>
  retried(cluster, `hq shows ${name}`, () => call<Stored>(cluster, HUB, 'GET', pathOf(cluster, name)));
export const update = (cluster: Api, by: Site, name: string, settings: object) =>
  retried(cluster, `${by} changes ${name}`, () => call(cluster, by, 'PUT', pathOf(cluster, name), settings));

/** Resolves once these ends of the service say that their rules are those of the head office. */
export async function inForce(
  cluster: Api,
  name: string,
  sites: readonly Site[] = endsOf(serviceNamed(cluster.plan, name)),
): Promise<void> {
  const rulesOf = (one: Stored) => [
    one.on_failure,
    one.traffic_class,
    one.use_standby,
    one.routes,
    one.source_peer_id,
    one.target_peer_id,
  ];
  const isApplied = ({ status }: Stored) =>
    [status.firewall, status.tproxy].every(({ state }) => state === 'applied');
  for (const site of sites)
    await retried(cluster, `${site} applies ${name}`, async () => {
      const ask = (host: Site) => call<Stored>(cluster, host, 'GET', pathOf(cluster, name));
      const [wanted, own] = [await ask(HUB), await ask(site)];
      return isDeepStrictEqual(rulesOf(own), rulesOf(wanted)) && isApplied(own);
    });
}

/** The host says that it has applied every service that enters there. */
export async function servicesApplied(
  cluster: Pick<Cluster, 'request' | 'peers'>,
  host: Site,
): Promise<boolean> {
  const { services } = await call<Answer<'GET /v1/services'>>(cluster, host, 'GET', '/v1/services');
  return services
    .filter(({ source_peer_id }) => source_peer_id === cluster.peers[host])
    .every(({ status }) => [status.firewall, status.tproxy].every(({ state }) => state === 'applied'));
}

/** Resolves once the site and its partners have the services of the head office. */
export async function caughtUp(cluster: Api, site: Site): Promise<void> {
  for (const one of servicesOf(cluster.plan))
    if (endsOf(one).includes(site)) await inForce(cluster, one.name);
}

/** An agent answers before its rules stand, and a starved host needs seconds for them. The model counts from their moment. */
export const ready = (cluster: Api, site: Site) =>
  retried(cluster, `${site} has its rules`, async () => {
    const { reconcilers } = await call<Answer<'GET /v1/reconcilers'>>(
      cluster,
      site,
      'GET',
      '/v1/reconcilers',
    );
    return reconcilers.every(({ applied_digest }) => applied_digest !== null);
  });
