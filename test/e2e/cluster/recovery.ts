/** The worst days. Each ends only by the recipes of the manual, and by the commands that Arctic prints. */
import { cpSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Answer } from '../../../cli/answers.ts';
import type { Cluster } from './cluster.ts';
import { type Copy, copyState } from './copies.ts';
import { endsOf, linesOf, SERVICES, SITES, type Site } from './plan.ts';
import { inForce, retried, type World, whileCut } from './world.ts';

async function run({ arctic }: Cluster, site: Site, ...argv: string[]): Promise<string> {
  const { code, stdout, stderr } = await arctic(site, ...argv);
  if (code !== 0) throw new Error(`arctic ${argv.join(' ')} on ${site}: ${stderr}`);
  return stdout;
}

/** The host loses its record of the time since the copy. */
function drawCopy(world: World, site: Site): Copy {
  const copies = world.copies[site];
  const copy = copies[Math.floor(world.fraction() * copies.length)] as Copy;
  world.since(`lost ${site}`, copy.ms);
  return copy;
}

const servicesAt = (site: Site) =>
  SERVICES.filter((one) => endsOf(one).includes(site)).map(({ name }) => name);

/** The next machine has neither files nor rules. */
async function destroy(world: World, site: Site): Promise<void> {
  const { dataDir, configDir, process } = world.agents[site];
  process.kill('SIGKILL');
  await process.ended;
  await world.lab.dropDescriptorStore(site);
  await run(world, site, 'agent', '--cleanup');
  for (const directory of [dataDir, configDir]) rmSync(directory, { recursive: true });
}

async function untilWell(world: World, site: Site): Promise<void> {
  for (const name of servicesAt(site)) await inForce(world, name);
}

export async function takeCopy(world: World, site: Site): Promise<void> {
  world.copies[site].push(await copyState(world, site));
}

export async function restoreBackup(world: World, site: Site): Promise<void> {
  const { backup } = drawCopy(world, site);
  await destroy(world, site);
  await world.lasts();
  await run(world, site, 'restore', backup, '--yes');
  await world.start(site);
  await untilWell(world, site);
}

async function revert(world: World, site: Site): Promise<void> {
  const { snapshot } = drawCopy(world, site);
  const { dataDir, process } = world.agents[site];
  process.kill('SIGKILL');
  await process.ended;
  await world.lab.dropDescriptorStore(site);
  rmSync(dataDir, { recursive: true });
  cpSync(snapshot, dataDir, { recursive: true });
  await world.start(site);
}

export async function revertToSnapshot(world: World, site: Site): Promise<void> {
  await revert(world, site);
  await untilWell(world, site);
}

function acceptsLaptop({ agents, laptop: { client_id, client_secret } }: World, site: Site) {
  const body = new URLSearchParams({ grant_type: 'client_credentials', client_id, client_secret });
  return retried(`${site} judges a secret`, async () => {
    const { status } = await agents[site].request('POST', '/v1/oauth/token', { body });
    return [200, 401].includes(status) && status;
  }).then((status) => status === 200);
}

/** Nobody is in reach to return the lost events, so the changes begin a second history. Its revocation outlives the rewind. */
export async function forkHeadOffice(world: World): Promise<void> {
  const change = (name: string) =>
    retried('hq accepts a change', () => world.call('hq', 'POST', '/v1/credentials', { name }));
  await change(`first-${Date.now()}`);
  for (const site of SITES) await untilSame(world, site);
  const lasts = async () => {
    await revert(world, 'hq');
    await change('second');
    // A snapshot from after an earlier fork has the revocation already.
    if (await acceptsLaptop(world, 'hq'))
      await retried('hq revokes a credential', () =>
        world.call('hq', 'DELETE', `/v1/credentials/${world.laptop.client_id}`),
      );
  };
  await whileCut({ ...world, lasts }, linesOf('hq'));
  const remedy = await retried('hq notices its second history', async () => {
    const { conditions } = await world.call<Answer<'GET /v1/cluster/status'>>(
      'hq',
      'GET',
      '/v1/cluster/status',
    );
    return conditions.find(({ code }) => code === 'own-history-forked')?.remedy ?? false;
  });
  const words = /arctic (cluster [a-z]+)/.exec(remedy)?.[1]?.split(' ') ?? [];
  // The command asks to be repeated until the host has found where its histories part.
  const reason = `fork-${Date.now()}`;
  await retried('hq rewinds', () => run(world, 'hq', ...words, '--yes', '--reason', reason));
  await untilWell(world, 'hq');
  if (await acceptsLaptop(world, 'hq')) world.complain('hq accepts a revoked secret right after its rewind');
  await change(`third-${Date.now()}`);
  for (const site of SITES) {
    await untilSame(world, site);
    if (await acceptsLaptop(world, site)) world.complain(`${site} accepts a revoked secret after the rewind`);
  }
  const report = await run(world, 'hq', 'audit', 'export', '--annotate');
  if (!report.split('\n').some((row) => row.includes('history.rewound') && row.includes(reason)))
    world.complain('the report of hq lacks the rewind');
}

const untilSame = (world: World, site: Site) =>
  retried(`${site} has the history of hq`, async () => {
    const digestOf = async (host: Site) =>
      (await world.call<Answer<'GET /v1/cluster/status'>>(host, 'GET', '/v1/cluster/status'))
        .projection_digest;
    return (await digestOf(site)) === (await digestOf('hq'));
  });

export async function replaceHost(world: World, site: Site): Promise<void> {
  world.since(`lost ${site}`, 0);
  await destroy(world, site);
  const invite = () => run(world, 'hq', 'peers', 'invite', '--replace', site, '--json');
  await world.replace(site, JSON.parse(await retried(`hq invites the next ${site}`, invite)).token);
  await untilWell(world, site);
}

const DEAD_LINE = `ip link add wan9 up arp off type veth peer name nowhere; ip link set nowhere up
ip address add 192.0.2.2/24 dev wan9; ip route add default via 192.0.2.1 metric 900`;

/** The uplink looks usable, and leads nowhere. The branch is switched off and on meanwhile, so that no older connection brings the correction. */
export async function nameWrongUplink(world: World, site: Site): Promise<void> {
  const path = `/v1/peers/${world.peers[site]}`;
  const { uplinks, standby_uplinks } = await retried(`hq shows ${site}`, () =>
    world.call<Answer<'GET /v1/peers/:id'>>('hq', 'GET', path),
  );
  const set = (body: object) =>
    retried(`hq sets the uplinks of ${site}`, () => world.call('hq', 'PUT', path, body));
  await world.lab.exec(site, ['sh', '-ec', DEAD_LINE]);
  await set({ uplinks: ['wan9'], standby_uplinks: [] });
  await sleep(3_000);
  await world.agents[site].process.stop(30_000);
  await world.start(site);
  await world.lasts();
  await set({ uplinks, standby_uplinks });
  await untilSame(world, site);
  await world.lab.exec(site, ['ip', 'link', 'delete', 'wan9']);
}

/** By the view of each host. */
export async function raisedRoles({ call }: Cluster): Promise<string[]> {
  const of = async (host: Site) =>
    (await call<Answer<'GET /v1/peers'>>(host, 'GET', '/v1/peers')).peers
      .filter(({ name, role }) => name !== 'hq' && role !== 'limited')
      .map(({ name, role }) => `${host} takes ${name} for a ${role} member`);
  return (await Promise.all(SITES.map(of))).flat();
}
