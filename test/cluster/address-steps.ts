/** The step that moves the head office while no branch can be dialed. Its operators follow nat.md. */
import type { Answer } from '../../cli/answers.ts';
import type { Site } from './contract.ts';
import { HUB, linesOf } from './plan.ts';
import { onLines, type Steps } from './steps.ts';
import { call, retried, run, type World } from './world.ts';

async function announce(world: World, address: string): Promise<void> {
  const { plan, peers } = world;
  const update = (site: Site) =>
    retried(world, `${site} takes the address`, () =>
      run(world, site, 'peers', 'update', HUB, '--address', address),
    );
  for (const site of plan.sites.filter((one) => one !== HUB)) await update(site);
  await update(HUB);
  for (const site of plan.sites)
    await retried(world, `${site} records the address`, async () => {
      const hub = await call<Answer<'GET /v1/peers/:id'>>(world, site, 'GET', `/v1/peers/${peers[HUB]}`);
      return hub.address === address;
    });
}

export const ADDRESS_STEPS: Steps = {
  'give the head office new addresses': {
    ...onLines,
    targets: ({ sites, behindNat }) =>
      sites.every((one) => one === HUB || behindNat.includes(one)) ? [HUB] : [],
    weight: 3,
    isAlone: true,
    needs: ['renumber', 'copy'],
    async run(world) {
      const effects = [
        ...linesOf(world.plan, HUB).map((line) => `cut ${line}` as const),
        `moved ${HUB}` as const,
      ];
      const address = await world.begin(effects, () => world.acts.renumber(HUB));
      await world.lasts();
      const { token } = JSON.parse(
        await retried(world, 'hq invites a host', () => run(world, HUB, 'peers', 'invite', '--json')),
      );
      if (!token.endsWith(`@${address}`)) world.complain(`an invitation names ${token.split('@')[1]}`);
      await world.end(effects, () => announce(world, address));
      // A host that goes back to an earlier copy needs the command again.
      for (const site of Object.keys(world.copies)) world.copies[site] = [await world.acts.copy(site)];
    },
  },
};
