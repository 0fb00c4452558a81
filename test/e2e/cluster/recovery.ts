/** The bad days that only real hosts play. Each ends by the recipes of the manual, and by the commands that Arctic prints. */
import type { Answer } from '../../../cli/answers.ts';
import type { Site } from '../../cluster/contract.ts';
import { linesOf } from '../../cluster/plan.ts';
import { drawCopy, rebuild, restart, whileCut } from '../../cluster/steps.ts';
import { call, caughtUp, retried, run } from '../../cluster/world.ts';
import { type RealWorld, sh } from './cluster.ts';

const statusOf = (world: RealWorld, site: Site) =>
  call<Answer<'GET /v1/cluster/status'>>(world, site, 'GET', '/v1/cluster/status');

const untilSame = (world: RealWorld, site: Site) =>
  retried(world, `${site} has the history of hq`, async () => {
    const [own, wanted] = [await statusOf(world, site), await statusOf(world, 'hq')];
    return own.projection_digest === wanted.projection_digest;
  });

async function acceptsLaptop(world: RealWorld, site: Site): Promise<boolean> {
  const { client_id, client_secret } = world.laptop;
  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
  const status = await retried(world, `${site} judges a secret`, async () => {
    const { status } = await world.agentAt(site).request('POST', '/v1/oauth/token', { body });
    return [200, 401].includes(status) && status;
  });
  return status === 200;
}

const change = (world: RealWorld, name: string) =>
  retried(world, 'hq accepts a change', () => call(world, 'hq', 'POST', '/v1/credentials', { name }));

/** Nobody is in reach to return the lost events, so the changes begin a second history. Gives the reason of the rewind. */
async function forkAndRewind(world: RealWorld): Promise<string> {
  const copy = drawCopy(world, 'hq');
  const reason = `fork-${Date.now()}`;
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
export async function forkHeadOffice(world: RealWorld): Promise<void> {
  const { sites } = world.plan;
  await change(world, `first-${Date.now()}`);
  for (const site of sites) await untilSame(world, site);
  await world.during(['forked hq'], async () => {
    const reason = await forkAndRewind(world);
    if (await acceptsLaptop(world, 'hq'))
      world.complain('hq accepts a revoked secret right after its rewind');
    await change(world, `third-${Date.now()}`);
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

const DEAD_LINE = `ip link add wan9 up arp off type veth peer name nowhere; ip link set nowhere up
ip address add 192.0.2.2/24 dev wan9; ip route add default via 192.0.2.1 metric 900`;

/** The uplink looks usable, and leads nowhere. The branch is switched off and on meanwhile, so that no older connection brings the correction. */
export const nameWrongUplink = (world: RealWorld, site: Site) =>
  world.during([`misled ${site}`, `redeclared ${site}`], async () => {
    const path = `/v1/peers/${world.peers[site]}`;
    const { uplinks, standby_uplinks } = await retried(world, `hq shows ${site}`, () =>
      call<Answer<'GET /v1/peers/:id'>>(world, 'hq', 'GET', path),
    );
    const set = (body: object) =>
      retried(world, `hq sets the uplinks of ${site}`, () => call(world, 'hq', 'PUT', path, body));
    await sh(world, site, DEAD_LINE);
    await set({ uplinks: ['wan9'], standby_uplinks: [] });
    await world.sleep(3_000);
    await restart(world, site);
    await world.lasts();
    await set({ uplinks, standby_uplinks });
    await untilSame(world, site);
    await sh(world, site, 'ip link delete wan9');
  });
