/** The steps of a cluster with a standby hub and a direct link. */
import type { Answer } from '../../cli/answers.ts';
import type { Part, Plan, Site } from './contract.ts';
import { HUB, servicesOf } from './plan.ts';
import { renamed } from './renames.ts';
import { pairOf, pairsAmong } from './second-path-model.ts';
import { lengths, type Step, type Steps } from './steps.ts';
import { call, retried, run, servicesApplied, type World, whileFault } from './world.ts';

type Layout = NonNullable<Plan['layout']>;

const servicesAt = async (world: World, host: Site) =>
  (await call<Answer<'GET /v1/services'>>(world, host, 'GET', '/v1/services')).services;

/** Resolves once the host has the change. A restored member loses a change that no other has received, so `by` repeats it. */
const spreads = (world: World, by: Site, host: Site, has: (host: Site) => Promise<boolean>, line: string[]) =>
  retried(world, `${host} applies '${line.join(' ')}'`, async () => {
    if (await has(host)) return servicesApplied(world, host);
    if (host !== by && (await has(by))) return false;
    const attempt = async () => (await has(by)) || run(world, by, ...line, '--yes');
    // A turn that throws fails all later turns, and a restored member refuses changes for a moment.
    const [result] = await world.inTurn(`operator ${by}`, () => Promise.allSettled([attempt()]));
    if (result.status === 'rejected') throw result.reason;
    return false;
  });

/** Either full member takes the part away, and brings it back. */
const removing = (
  part: Part,
  lineOf: (layout: Layout, isBack: boolean, idOf: (site: Site) => string) => string[],
): Step => ({
  targets: ({ layout }) => (layout ? [HUB, layout.standby] : []),
  weight: 6,
  lengths,
  holds: () => part,
  async run(world, by) {
    const { plan, ids, formerIds = {} } = world;
    const names = servicesOf(plan).flatMap(({ name, needs }) => (needs === part ? name : []));
    const { sites } = await retried(world, `${by} lists the sites`, () =>
      call<Answer<'GET /v1/sites'>>(world, by, 'GET', '/v1/sites'),
    );
    const idOf = (site: Site) => sites.find(({ name }) => name === site)?.id as string;
    const change = (isBack: boolean) => {
      async function has(host: Site): Promise<boolean> {
        const own = (await servicesAt(world, host)).filter(({ name }) => names.includes(name));
        const fresh = own.filter(({ id, name }) => !formerIds[name]?.includes(id));
        if (isBack && host === by) for (const { id, name } of fresh) ids[name] = id;
        return isBack ? fresh.length === names.length : own.length === 0;
      }
      const line = lineOf(plan.layout as Layout, isBack, idOf);
      const follow = (host: Site) =>
        world[isBack ? 'end' : 'begin']([`no ${part} at ${host}`], () => spreads(world, by, host, has, line));
      return world.during([`changing ${part}`], () => Promise.all(plan.sites.map(follow)));
    };
    await change(false);
    await world.lasts();
    for (const name of names) formerIds[name] = [...(formerIds[name] ?? []), ids[name] as string];
    await change(true);
  },
});

export const LAYOUT_STEPS: Steps = {
  'part two sites': {
    targets: ({ sites, layout }) => (layout ? pairsAmong(sites).map((pair) => pairOf(...pair)) : []),
    weight: 24,
    lengths,
    needs: ['part'],
    holds: (pair) => `between ${pair}`,
    run: (world, pair) =>
      whileFault(world, [`parted ${pair}`], () => world.acts.part(...(pair.split(' ') as [Site, Site]))),
  },
  'unlink the branches, and link them again': removing('link', ({ link }, isBack, idOf) => [
    'sites',
    isBack ? 'link' : 'unlink',
    ...link.map(idOf),
  ]),
  'remove the standby hub, and add it again': removing('standby hub', ({ standby }, isBack, idOf) => [
    ...['sites', 'connect', '--standby-hub'],
    isBack ? idOf(standby) : 'none',
  ]),
  'rename the site, and rename it back': {
    targets: ({ sites, layout }) => (layout ? sites : []),
    weight: 4,
    lengths,
    holds: (site) => `name ${site}`,
    async run(world, site) {
      for (const [from, to] of [
        [site, renamed(site)],
        [renamed(site), site],
      ]) {
        const has = async (host: Site) =>
          (
            await world.request(host, 'GET', `/v1/peers/${world.peers[site]}`, { isVerbatim: true })
          ).text.includes(`"name":"${to}"`);
        await Promise.all(
          world.plan.sites.map((host) => spreads(world, HUB, host, has, ['sites', 'rename', from, to])),
        );
        if (from === site) await world.lasts();
      }
    },
  },
};
