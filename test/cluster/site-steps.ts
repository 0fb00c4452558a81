/** The steps that change the networks of a connected site. Each adds or removes the site's VLAN, and later undoes that. */
import type { Answer } from '../../cli/answers.ts';
import type { Plan, Site } from './contract.ts';
import { HUB, linesOf, networksOf, vlanOf } from './plan.ts';
import { lengths, onAgent, onLines, type Step, type Steps } from './steps.ts';
import { whileCut, whileDown } from './upsets.ts';
import { call, retried, servicesApplied, type World } from './world.ts';

/** Resolves once every host says that it has applied the change. */
function toggleVlan(world: World, site: Site): Promise<void> {
  const { plan } = world;
  const isUndo = world.holds(`toggled ${site} at ${HUB}`);
  const isListed = (plan.vlans?.[site] === 'listed') === isUndo;

  async function storedAt(host: Site) {
    const { sites } = await call<Answer<'GET /v1/sites'>>(world, host, 'GET', '/v1/sites');
    const { id, networks } = sites.find(({ name }) => name === site) ?? {};
    return { id, isChanged: networks?.includes(vlanOf(plan, site)[0]) === isListed };
  }
  async function isApplied(host: Site): Promise<boolean> {
    if (!(await storedAt(host)).isChanged) {
      // A restored head office loses a change that no branch has received.
      const { id, isChanged } = await storedAt(HUB);
      const networks = networksOf(plan, site, isListed);
      if (!isChanged) await call(world, HUB, 'PUT', `/v1/sites/${id}`, { networks });
      return false;
    }
    return servicesApplied(world, host);
  }
  const follow = (host: Site) =>
    world[isUndo ? 'end' : 'begin']([`toggled ${site} at ${host}`], () =>
      retried(world, `${host} applies the networks of ${site}`, () => isApplied(host)),
    );
  return world.during([`changing networks of ${site}`], () => Promise.all(plan.sites.map(follow)));
}

const twice = (change: Step['run']): Step => ({
  targets: ({ vlans = {} }: Plan) => Object.keys(vlans),
  weight: 5,
  lengths,
  holds: (site) => `networks ${site}`,
  async run(world, site) {
    await change(world, site);
    await world.lasts();
    await change(world, site);
  },
});

/** The change begins during a drawn branch's fault. The fault does not wait for it, because the head office may be down too. */
const during = (holds: Step['holds'], fault: (world: World, branch: Site) => Promise<unknown>): Step =>
  twice(async (world, site) => {
    const branch = world.pick(world.plan.sites.filter((one) => one !== HUB));
    let changed: Promise<void> | undefined;
    async function lasts(): Promise<void> {
      await world.sleep(1_000);
      changed = toggleVlan(world, site);
      // The failure is thrown below.
      changed.catch(() => undefined);
      await world.lasts();
    }
    await world.inTurn(holds(branch), () => fault({ ...world, lasts }, branch));
    await changed;
  });

export const SITE_STEPS: Steps = {
  'change the networks': twice(toggleVlan),
  'change the networks while a branch is cut off': {
    ...during(onLines.holds, (world, branch) => whileCut(world, linesOf(world.plan, branch))),
    needs: ['cut'],
  },
  'change the networks while a branch is down': {
    ...during(onAgent.holds, (world, branch) =>
      whileDown(world, branch, `stopped ${branch}`, () => world.acts.stop(branch, 'stop')),
    ),
    needs: ['stop', 'start'],
  },
};
