/** The head office writes a second history. The day ends by the recipe of the manual, and by the command that Arctic prints. */
import type { Answer } from '../../cli/answers.ts';
import type { Site } from './contract.ts';
import { linesOf } from './plan.ts';
import { drawCopy, rebuild, whileCut } from './upsets.ts';
import { call, caughtUp, retried, run, type World } from './world.ts';

const statusOf = (world: World, site: Site) =>
  call<Answer<'GET /v1/cluster/status'>>(world, site, 'GET', '/v1/cluster/status');

export const untilSame = (world: World, site: Site) =>
  retried(world, `${site} has the history of hq`, async () => {
    const [own, wanted] = [await statusOf(world, site), await statusOf(world, 'hq')];
    return own.projection_digest === wanted.projection_digest;
  });

async function acceptsLaptop(world: World, site: Site): Promise<boolean> {
  const { client_id, client_secret } = world.laptop;
  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
  const status = await retried(world, `${site} judges a secret`, async () => {
    const { status } = await world.request(site, 'POST', '/v1/oauth/token', { body });
    return [200, 401].includes(status) && status;
  });
  return status === 200;
}

const change = (world: World, name: string) =>
  retried(world, 'hq accepts a change', () => call(world, 'hq', 'POST', '/v1/credentials', { name }));

/** Nobody is in reach to return the lost events, so the changes begin a second history. Gives the reason of the rewind. */
async function forkAndRewind(world: World): Promise<string> {
  const copy = drawCopy(world, 'hq');
  const reason = `fork-${world.now()}`;
  async function secondHistory(): Promise<void> {
    await world.acts.start('hq');
    await change(world, 'second');
    // A snapshot from after an earlier fork has the revocation already.
    if (await acceptsLaptop(world, 'hq'))
      await retried(world, 'hq revokes a credential', () =>
        call(world, 'hq', 'DELETE', `/v1/credentials/${world.laptop.client_id}`),
      );
  }
  async function rewind(): Promise<void> {
    await whileCut(world, linesOf(world.plan, 'hq'), secondHistory);
    const remedy = await retried(world, 'hq notices its second history', async () => {
      const { conditions } = await statusOf(world, 'hq');
      return conditions.find(({ code }) => code === 'own-history-forked')?.remedy ?? false;
    });
    const words = /arctic (cluster [a-z]+)/.exec(remedy)?.[1]?.split(' ') ?? [];
    // The command asks to be repeated until the host has found where its histories part.
    await retried(world, 'hq rewinds', () => run(world, 'hq', ...words, '--yes', '--reason', reason));
  }
  await rebuild(world, 'hq', copy.ms, () => world.acts.revert('hq', copy), rewind);
  return reason;
}

/** The revocation in the second history outlives the rewind. */
export async function forkHeadOffice(world: World): Promise<void> {
  const { sites } = world.plan;
  await change(world, `first-${world.now()}`);
  for (const site of sites) await untilSame(world, site);
  await world.during(['forked hq'], async () => {
    const reason = await forkAndRewind(world);
    if (await acceptsLaptop(world, 'hq'))
      world.complain('hq accepts a revoked secret right after its rewind');
    await change(world, `third-${world.now()}`);
    for (const site of sites) {
      await untilSame(world, site);
      if (await acceptsLaptop(world, site))
        world.complain(`${site} accepts a revoked secret after the rewind`);
    }
    await caughtUp(world, 'hq');
    const report = await run(world, 'hq', 'audit', 'export', '--annotate');
    if (!report.split('\n').some((row) => row.includes('history.rewound') && row.includes(reason)))
      world.complain('the report of hq lacks the rewind');
  });
}
