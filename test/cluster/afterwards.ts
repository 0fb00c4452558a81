/** Asks about a finished life, then renames and removes things by a seed, and asks again. It judges nothing. */
import type { Story } from '../../projections/verdict/story.ts';
import type { Timeline } from '../../projections/verdict/timeline.ts';
import { seededRandom } from '../simulation/virtual-clock.ts';
import { iso } from './ask-past.ts';
import type { Cluster, Span } from './contract.ts';
import { HUB, servicesOf } from './plan.ts';
import type { Afterwards } from './record.ts';
import { call, pathOf, retried, run } from './world.ts';

/** For the changes to reach every member. */
const SETTLE_MS = 5_000;

/** Each entry of `history`, and each incident of `status --at` for the middle of the longest one, by ID and without names. */
async function pastOf(cluster: Cluster, { from, until }: Span): Promise<string[]> {
  const json = async (...argv: string[]) => JSON.parse(await run(cluster, HUB, ...argv, '--json'));
  const { entries }: Timeline = await json(
    'history',
    '--since',
    iso(from),
    '--until',
    iso(until),
    '-n',
    '1000',
  );
  const fatesIn = (services: Timeline['entries'][number]['services']) =>
    services.map(({ id, traffic, partial }) => `${id} ${traffic}${partial ? ' partly' : ''}`).sort();
  const [longest] = entries
    .filter(({ kind }) => kind === 'incident')
    .map((one) => [Date.parse(one.time), Math.min(until, Date.parse(one.until ?? iso(until)))] as const)
    .sort((a, b) => b[1] - b[0] - (a[1] - a[0]));
  const story: Story | undefined =
    longest && (await json('status', '--at', iso(Math.round((longest[0] + longest[1]) / 2)))).story;
  /** The end of something that outlasts the life is late evidence. */
  const spanText = (start: string | null, end: string | null) =>
    `${start} to ${end !== null && Date.parse(end) <= until ? end : 'later'}`;
  return [
    ...entries.map(
      (one) =>
        `history: ${spanText(one.time, one.until)} ${one.kind} ${one.cause} at ${one.sites.map(({ id }) => id).sort()}: ${fatesIn(one.services)}`,
    ),
    ...(story?.incidents ?? []).map(
      (one) =>
        `status --at: ${spanText(one.from, one.until)} ${one.cause} at ${one.site_ids.toSorted()}: ${fatesIn(one.services)}`,
    ),
  ];
}

/** The cluster no longer fits its plan afterwards. */
export async function askAfterwards(cluster: Cluster, life: Span, seed: number): Promise<Afterwards> {
  const { plan, peers } = cluster;
  const { fraction } = seededRandom(seed);
  const draw = <T>(list: readonly T[]): T => list[Math.floor(fraction() * list.length)] as T;
  const names = servicesOf(plan).map(({ name }) => name);
  const [service, site, branch] = [
    draw(names),
    draw(plan.sites),
    draw(plan.sites.filter((one) => one !== HUB)),
  ];
  // Another one takes the name that has become free, so a name alone would mislead.
  const [heir, heirSite] = [
    draw(names.filter((one) => one !== service)),
    draw(plan.sites.filter((one) => one !== site)),
  ];
  const ofPeer = (one: string) => `/v1/peers/${peers[one]}`;
  const changes: [method: string, path: string, body?: object][] = [
    ['PUT', pathOf(cluster, service), { name: 'renamed' }],
    ...(heir ? [['PUT', pathOf(cluster, heir), { name: service }]] : []),
    ['PUT', ofPeer(site), { name: 'renamed' }],
    ['PUT', ofPeer(heirSite), { name: site }],
    ['DELETE', ofPeer(branch)],
  ];
  const before = await pastOf(cluster, life);
  for (const [method, path, body] of changes)
    await retried(cluster, `hq takes ${method} ${path}`, () => call(cluster, HUB, method, path, body));
  await cluster.sleep(SETTLE_MS);
  return {
    done: `renaming ${[service, heir, site].filter(Boolean).join(', ')} and ${heirSite}, and removing ${branch}`,
    before,
    after: await pastOf(cluster, life),
  };
}
