/** Plays a schedule on a cluster, records its life, and judges it. */
import { askAfterwards } from './afterwards.ts';
import { alarmsOf } from './alarms.ts';
import { askFinal } from './ask-final.ts';
import { askPast } from './ask-past.ts';
import { createAsker, type Pace, shownAt } from './ask-present.ts';
import { storiesThen } from './ask-story.ts';
import type { Cluster, Copy, Site } from './contract.ts';
import type { Effect } from './effects.ts';
import { RECORD } from './manual.ts';
import { modelOf, PLANES } from './model.ts';
import { servicesOf } from './plan.ts';
import type { Life } from './record.ts';
import { type Breaches, judge } from './rules.ts';
import { firstCopies, play, type Schedule } from './schedule.ts';
import { covers, union } from './spans.ts';
import { STEPS, type Steps } from './steps.ts';
import { inForce, retried } from './world.ts';

export interface Options<C extends Cluster> extends Partial<Pace> {
  readonly steps?: Steps<C>;
  /** The number of past moments of each service about which every question is asked. */
  readonly moments?: number;
  /** For the audit exports. Without it, no history is audited. */
  readonly directory?: string;
  /** Older copies of the hosts. By default each host that the schedule restores is copied at the start. */
  readonly copies?: Record<Site, Copy[]>;
  /** Draws renames and a removal at the end. The cluster can then play no further schedule. */
  readonly lastSeed?: number;
  /** Gets the record before it is judged. */
  onRecord?(life: Life): void;
}

/** An idle connection speaks every 12 s, so a hang shows within this time. */
const CALM_MS = 15_000;
/** It lasts a week, and the audit checks its cause. */
const LASTING = 'local-events-lost';

/** All traffic that has a route was carried in the last `ms` of which the witnesses know, and no connection waits. */
function isCarried(cluster: Cluster, ms: number): boolean {
  const until = cluster.now() - 4_000;
  const { workloads, vlans } = cluster.plan;
  return workloads
    .filter(({ toVlan = '' }) => vlans?.[toVlan] !== 'new')
    .every((workload) => {
      const { fates, stalls } = cluster.witnessed(workload);
      const carried = PLANES.map((plane) => union(fates[plane].filter(({ fate }) => fate === 'carried')));
      return (
        carried.every((one) => covers(one, { from: until - ms, until })) &&
        stalls.every((one) => one.until < until)
      );
    });
}

const alarmsNow = async (cluster: Cluster): Promise<string[]> =>
  (await Promise.all(cluster.plan.sites.map((site) => shownAt(cluster, site))))
    .flat()
    .filter((alarm) => !alarm.startsWith(LASTING));

/** After this time the model allows no fault and no alarm. */
function horizonOf({ plan }: Cluster, effects: readonly Effect[]): number {
  const model = modelOf(plan, effects);
  const alarms = plan.sites.flatMap((site) => Object.entries(alarmsOf(model, site)));
  return alarms.reduce(
    (ms, [alarm, { may }]) => Math.max(ms, alarm === LASTING ? 0 : (may.at(-1)?.until ?? 0)),
    0,
  );
}

export async function observe<C extends Cluster>(
  cluster: C,
  schedule: Schedule,
  options: Options<C> = {},
): Promise<Life> {
  const { plan, now, sleep } = cluster;
  const { steps = STEPS, askMs = 1_000 * plan.sites.length, moments = 2 } = options;
  for (const { name } of servicesOf(plan)) await inForce(cluster, name);
  const copies = options.copies ?? (await firstCopies(cluster, steps, schedule));
  await retried(cluster, 'the new cluster is well', async () => {
    const shown = await alarmsNow(cluster);
    if (shown.length > 0) throw new Error(shown.join());
    return isCarried(cluster, 1_000);
  });

  const began = now();
  const asker = createAsker(cluster, { ...options, askMs });
  const journal = { effects: [] as Effect[], complaints: [] as string[], onEdge: asker.onEdge };
  try {
    await play(cluster, steps, schedule, copies, journal);
    const deadline = Math.max(now(), horizonOf(cluster, journal.effects)) + 2 * CALM_MS;
    await sleep(CALM_MS);
    while (now() < deadline && !(isCarried(cluster, 3_000) && (await alarmsNow(cluster)).length === 0))
      await sleep(Math.max(askMs, 1_000));
  } catch (error) {
    await asker.stop();
    throw error;
  }
  const present = await asker.stop();
  const span = { from: began, until: now() };
  const past = {
    ...(await askPast(cluster, span, journal.effects, moments)),
    stories: await storiesThen(cluster, journal.effects),
  };
  const final = await askFinal(cluster, span, journal.effects, options.directory);
  const witnessed = Object.fromEntries(plan.workloads.map((one) => [one.name, cluster.witnessed(one)]));
  const { effects, complaints } = journal;
  const life = { plan, began, ended: span.until, effects, complaints, witnessed, present, past, final };
  const { lastSeed } = options;
  if (lastSeed === undefined) return life;
  // The life may end before a new agent has recorded the lasting condition, which it then dates back.
  if (effects.some(({ name }) => name.startsWith('lost ')))
    await sleep(RECORD.settle + RECORD.confirm + RECORD.look - CALM_MS);
  return { ...life, afterwards: await askAfterwards(cluster, span, lastSeed) };
}

/** Gives the breaches of each rule. */
export async function live<C extends Cluster>(
  cluster: C,
  schedule: Schedule,
  options: Options<C> = {},
): Promise<Breaches> {
  const life = await observe(cluster, schedule, options).catch((error: Error) => error);
  if (life instanceof Error) return { 'every step ends': [String(life.stack)] };
  options.onRecord?.(life);
  return judge(life);
}
