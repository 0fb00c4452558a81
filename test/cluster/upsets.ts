/** The ways in which steps take agents, lines and whole hosts away. */
import type { Copy, Line, Site } from './contract.ts';
import type { EffectName } from './effects.ts';
import { caughtUp, ready, type World, whileFault } from './world.ts';

const start = (world: World, site: Site) => world.acts.start(site).then(() => ready(world, site));

export async function whileDown(world: World, site: Site, name: EffectName, act: () => Promise<void>) {
  await world.begin([name], act);
  await world.lasts();
  await world.end([name], () => start(world, site));
}

export const restart = (world: World, site: Site) =>
  world.during([`restarted ${site}`], () => world.acts.restart(site).then(() => ready(world, site)));

export const whileCut = (world: World, lines: readonly Line[], job?: () => Promise<unknown>) =>
  whileFault(
    world,
    lines.map((line) => `cut ${line}` as const),
    () => world.acts.cut(lines),
    job,
  );

/** The host goes back to the moment `since`: `lose` ends its agent, and `bringBack` starts the next one. */
export async function rebuild(
  world: World,
  site: Site,
  since: number,
  lose: () => Promise<unknown>,
  bringBack: () => Promise<unknown>,
): Promise<void> {
  await world.during([`rebuilt ${site}`], async () => {
    await world.begin([`killed ${site}`], () => world.begin([`lost ${site}`], lose, since));
    await world.lasts();
    await world.end([`killed ${site}`, `lost ${site}`], bringBack);
    await ready(world, site);
    await caughtUp(world, site);
  });
}

export const drawCopy = (world: World, site: Site): Copy => world.pick(world.copies[site] ?? []);
