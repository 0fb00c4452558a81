/**
 * Gives both gateways the rules of other programs, invented from a seed. The agents must carry the traffic, or say what happens to it.
 * `SILENT_RELEASE=1.11.0` runs the search on that release.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { eventually } from '../scenes/cluster.ts';
import { type Dice, type Foreign, HARMFUL, HARMLESS, scriptOf } from './foreign.ts';
import { createSite, GATEWAYS, type Site } from './site.ts';

/** Guards against a hang. test/unit/outcomes/counted.test.ts judges the delays. */
const PATIENCE_MS = 60_000;
/** A release that stays silent is given up sooner. */
const RELEASE_PATIENCE_MS = 15_000;
/** A flow without an answer for so long counts as lost, where the rules may stop it. */
const LOST_MS = 8_000;
const ALARMS = ['traffic-unencrypted', 'traffic-dropped', 'traffic-failed'];
const SAYS = {
  readable: ['traffic-unencrypted', 'traffic-exempt'],
  unanswered: ['traffic-dropped', 'traffic-failed'],
};

/** Every harmless kind once, then so many harmful ones. */
function invent(seed: number, harmful: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  const dice: Dice = { below, pick: (list) => list[below(list.length)] as never };
  const shuffled = (kinds: Record<string, (dice: Dice) => Foreign>) => {
    const left = Object.entries(kinds);
    return Array.from({ length: left.length }, () => left.splice(below(left.length), 1))
      .flat()
      .map(([name, make]) => ({ name, ...make(dice) }));
  };
  return {
    settings: {
      on_failure: seed % 3 === 2 ? 'reject' : 'direct',
      ...(seed % 2 === 0 && { fully_transparent: true, requires_interface: true }),
    },
    rounds: [
      ...shuffled(HARMLESS).map((one) => ({ ...one, mustCarry: true })),
      ...shuffled(HARMFUL)
        .slice(0, harmful)
        .map((one) => ({ ...one, mustCarry: false })),
    ],
  };
}

async function codesOf(site: Site): Promise<string[]> {
  const statuses = await Promise.all(GATEWAYS.map((host) => site.call(host, 'GET', '/v1/cluster/status')));
  return statuses
    .flatMap(({ conditions = [] }) => conditions.map(({ code }: { code: string }) => code))
    .filter((code) => code.startsWith('traffic-'));
}

async function hasPeriod(site: Site, since: number): Promise<boolean> {
  const path = `/v1/history?of=web&since=${new Date(since).toISOString()}`;
  const answers = await Promise.all(GATEWAYS.map((host) => site.call(host, 'GET', path)));
  return answers.some(({ periods }) => periods.length > 0);
}

/** Gives the faults of each round that had any. */
export async function findSilence(t: Test, seed: number, harmful: number, release?: Release) {
  const { settings, rounds } = invent(seed, harmful);
  const site = await createSite(t, settings, release && (await releaseCommand(release)));
  const patience = release ? RELEASE_PATIENCE_MS : PATIENCE_MS;
  const holds = (probe: () => Promise<boolean>) =>
    eventually('', () => sleep(500).then(probe), patience).catch(() => false);
  const isCarried = async () => Object.values(await site.watch(patience)).flat().length === 0;
  const alarms = async () => (await codesOf(site)).filter((code) => ALARMS.includes(code));
  const found: Record<string, unknown> = {};
  if (!(await holds(isCarried)))
    throw new Error(`the clean hosts carry nothing: ${JSON.stringify(await site.watch(patience))}`);

  for (const { name, mustCarry, ...foreign } of rounds) {
    const began = Date.now();
    await site.sh(foreign.host, scriptOf(foreign, 'foreign', 'add'));
    // The agents move their routing rules in answer to new ones.
    if (foreign.rules) for (const host of GATEWAYS) await site.call(host, 'POST', '/v1/cluster/sync', {});
    const seen = await site.watch(mustCarry ? patience : LOST_MS);
    const faults: string[] = [];
    const fates = (['readable', 'unanswered'] as const).filter((fate) => seen[fate].length > 0);
    if (mustCarry) faults.push(...fates, ...(await alarms()));
    else if (fates.length > 0) {
      for (const fate of fates)
        if (!(await holds(async () => (await codesOf(site)).some((code) => SAYS[fate].includes(code)))))
          faults.push(`${fate}, and status says ${await codesOf(site)}`);
      if (!(await holds(() => hasPeriod(site, began)))) faults.push('the history has no period');
    }
    t.comment(`${name} on the ${foreign.host}: ${fates.join(', ') || 'carried'}; ${await codesOf(site)}`);
    // nft must be able to read the agent's tables, with their elements.
    await site.sh(foreign.host, 'nft list ruleset >/dev/null; nft -j list ruleset >/dev/null');
    if (faults.length > 0) found[name] = { faults, foreign, seen };
    await site.sh(foreign.host, scriptOf(foreign, 'foreign', 'del'));
    if (release && faults.length > 0) break;
    if (mustCarry && faults.length === 0) continue;
    // Connections that went directly stay so, and conntrack keeps the translations of the rules.
    for (const host of ['client', 'entry']) await site.sh(host, 'ss -Kt dport = :7000');
    if (name === 'destination NAT') await site.sh('entry', 'conntrack -F');
    if (!(await holds(async () => (await isCarried()) && (await alarms()).length === 0)))
      throw new Error(
        `${JSON.stringify({ found, seen: await site.watch(LOST_MS) })}, after ${name}: ${await alarms()}`,
      );
  }
  return found;
}

export function testSeeds(t: Test, usual: string, harmful: number): void {
  const { SILENT_RELEASE } = process.env;
  for (const seed of seeds(usual))
    t.test(`seed ${seed}`, { timeout: 1_800_000 }, async (t) => {
      t.strictSame(await findSilence(t, seed, harmful, SILENT_RELEASE as Release | undefined), {});
    });
}
