/**
 * Runs the schedule of a seed, asks every host about its moments, and compares the answers with the witness.
 * `WITNESS_SEEDS=7,8` runs other seeds, and `WITNESS_RELEASE=1.5.0` runs them on that release.
 */
import type { Test } from 'tap';
import type { Answer } from '../../../cli/answers.ts';
import { isoTime } from '../../../events/time/hlc.ts';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { eventually } from '../scenes/cluster.ts';
import { type Disturbance, MARGIN_MS, recovers, type Scene, STEPS, type Step } from './schedule.ts';
import { createSite, type Fate, HOSTS, type Host, type Service } from './site.ts';

/** The agent notes every 10 s that it is alive, so a crash is dated up to that much too early. */
const ALIVE_MS = 10_000;
/** Connections fail, and never go directly, until the entry has found that its exit is lost. */
const DETECTION_MS = 30_000;

type Said = Fate | 'unknown';

/** The fate of the connections around a time; undefined near a transition. */
function witnessed(notes: ReturnType<Scene['notes']>, ms: number): Fate | undefined {
  const first = notes.findLastIndex((note) => note.ms <= ms - MARGIN_MS);
  const last = notes.findIndex((note) => note.ms >= ms + MARGIN_MS);
  const fates = new Set(notes.slice(first, last + 1).map(({ fate }) => fate));
  return first >= 0 && fates.size === 1 ? [...fates][0] : undefined;
}

function agrees(said: Said, seen: Fate, ms: number, disturbances: readonly Disturbance[]): boolean {
  if (said === seen) return true;
  return disturbances.some(({ kind, from, until }) =>
    said === 'unknown'
      ? kind === 'entry killed' && ms >= from - ALIVE_MS - MARGIN_MS && ms <= until
      : kind === 'exit lost' &&
        said === 'carried' &&
        seen === 'refused' &&
        ms >= from &&
        ms <= Math.min(until, from + DETECTION_MS),
  );
}

type Lapse = { protocols: string; traffic: Said | 'failed'; cause?: string };

/** The witness opens new connections. It sees neither the reset of an open one, nor an older one that stays direct. */
const concernsNew = (period: Lapse | null | undefined): period is Lapse & { traffic: Said } =>
  period?.protocols === 'all' &&
  period.traffic !== 'failed' &&
  period.cause !== 'lingering' &&
  period.cause !== 'far_side';

/** An answer of 1.5.0 has no periods. */
const fateIn = (hasRoute: boolean, period: Lapse | null | undefined): Said =>
  !hasRoute ? 'direct' : concernsNew(period) ? period.traffic : 'carried';

/** The entry's answers, asked through a host. */
async function askEntry({ memberOf }: Scene, host: Host, service: Service, at: string) {
  const { agent, token } = memberOf(host);
  const headers = { 'x-arctic-peer': memberOf('sydney').identity.peer_id };
  const get = <T>(path: string) =>
    eventually(path, async () => {
      const answer = await agent.request('GET', `${path}at=${at}`, { token, headers });
      if (answer.status !== 200) throw new Error(answer.text);
      return answer.json<T>();
    });
  const which = await get<Answer<'GET /v1/which'>>(`/v1/which?address=${service.address}&`);
  const { observations } = await get<Answer<'GET /v1/timeline/observations'>>('/v1/timeline/observations?');
  const { state, traffic = 'unknown' } = observations.find(({ id }) => id === service.id) ?? {};
  const hasRoute = which.past?.route != null;
  return {
    which: fateIn(hasRoute, which.period),
    map: fateIn(hasRoute, state === 'up' || state === 'degraded' ? null : { protocols: 'all', traffic }),
    matched: !(await get<Answer<'GET /v1/drift'>>('/v1/drift?')).drift,
  };
}

async function compare(scene: Scene, began: number) {
  const { services, disturbances } = scene;
  const notes = services.map(scene.notes);
  const wrong: string[] = [];
  const judged = new Set<Said>();
  let count = 0;
  function judge(question: string, service: Service, ms: number, said: Said): void {
    const seen = witnessed(notes[services.indexOf(service)] ?? [], ms);
    if (seen === undefined) return;
    count += 1;
    judged.add(said);
    if (!agrees(said, seen, ms, disturbances))
      wrong.push(`${question} says ${said} of ${service.name} at ${isoTime(ms)}; the witness says ${seen}`);
  }

  /** Runs of moments in which the witness saw the same. */
  const stretches: { readonly seen: string; readonly moments: number[] }[] = [];
  for (let ms = began, end = Date.now(); ms < end; ms += 500) {
    const seen = notes.map((one) => witnessed(one, ms));
    if (seen.includes(undefined)) continue;
    if (stretches.at(-1)?.seen !== seen.join()) stretches.push({ seen: seen.join(), moments: [] });
    stretches.at(-1)?.moments.push(ms);
    const host = scene.pick(HOSTS);
    const service = scene.pick(services);
    const { which, map, matched } = await askEntry(scene, host, service, isoTime(ms));
    judge(`which, through ${host},`, service, ms, which);
    judge(`the map, through ${host},`, service, ms, map);
    const isWithoutAgent = disturbances.some(
      ({ kind, from, until }) => kind !== 'exit lost' && ms > from && ms < until && !seen.includes('carried'),
    );
    if (matched && isWithoutAgent) wrong.push(`drift says matched at ${isoTime(ms)}, when no agent ran`);
  }
  for (const { moments } of stretches) {
    // A late change ends a stretch, so the end is where answers go wrong.
    const ms = scene.pick(moments.slice(-2));
    const ask = async (host: Host) => {
      const { stdout } = await scene.arctic(
        host,
        'history',
        SERVER_NETWORK.ipv4,
        '--at',
        isoTime(ms),
        '--json',
      );
      const { access, periods = [] }: Answer<'GET /v1/history'> = JSON.parse(stdout);
      for (const service of services) {
        const isOwn = ({ service_id }: { service_id: string }) => service_id === service.id;
        judge(
          `history on ${host}`,
          service,
          ms,
          fateIn(access.some(isOwn), periods.filter(isOwn).find(concernsNew)),
        );
      }
    };
    await Promise.all(HOSTS.map(ask));
  }
  return { wrong, count, judged: [...judged].sort() };
}

/** `steps` run once each, in the seed's order. */
export async function witness(t: Test, seed: number, steps: readonly Step[], release?: Release) {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  const site = await createSite(t, release && (await releaseCommand(release)));
  const scene: Scene = {
    ...site,
    disturbances: [],
    pick: <T>(list: readonly T[]) => list[below(list.length)] as T,
  };
  await recovers(scene, 0);
  const began = Date.now();
  for (const left = [...steps]; left.length > 0; )
    for (const step of left.splice(below(left.length), 1)) {
      t.comment(`${isoTime(Date.now())} ${step}`);
      await STEPS[step](scene);
      await recovers(scene);
    }
  return compare(scene, began);
}

export const ALL_STEPS = Object.keys(STEPS) as Step[];

export function testSeeds(t: Test, seeds: readonly number[], steps: readonly Step[]): void {
  const { WITNESS_SEEDS, WITNESS_RELEASE } = process.env;
  for (const seed of WITNESS_SEEDS?.split(',').map(Number) ?? seeds)
    t.test(`seed ${seed}`, { timeout: 900_000 }, async (t) => {
      const { wrong, count, judged } = await witness(t, seed, steps, WITNESS_RELEASE as Release | undefined);
      t.strictSame(wrong, [], `${count} answers agree with the witness`);
      t.ok(
        judged.includes('carried') && judged.includes('direct') && judged.includes('unknown'),
        `they include ${judged.join(', ')}`,
      );
    });
}
