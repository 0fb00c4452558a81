/**
 * Measures how the costs of a hub and of a branch grow with the number of sites.
 *
 *   node --import=tsx ops/bench/sites.ts [--real=12] [--sizes=50,500] [--idle=100] [--profile=DIR]
 *
 * First 2 and then `real` branches join as real agents. Branches that are switched off then fill the cluster to each size, and one
 * more real branch joins it. `idle` is the length of each measurement at rest, in seconds; 0 leaves them out.
 */
import './lab-programs.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { networkOfBranch } from '../../test/closed-branches.ts';
import { watchLine } from '../lab/line-counters.ts';
import { describeMachine } from './machine.ts';
import { cpuSeconds, openHub, residentMB } from './sites/hub.ts';
import { median, spread } from './statistics.ts';

process.env['ARCTIC_LAB_RUNTIME'] ??= 'dist';

const { values } = parseArgs({
  options: {
    real: { type: 'string', default: '12' },
    sizes: { type: 'string', default: '50,500' },
    idle: { type: 'string', default: '100' },
    profile: { type: 'string' },
  },
});
const [real, idleSeconds, sizes] = [
  Number(values.real),
  Number(values.idle),
  values.sizes.split(',').map(Number),
];
/** Gossip rests a minute after the last change or lost peer. */
const SETTLE_MS = 75_000;
const CHANGES = 5;

const names = Array.from({ length: real + sizes.length }, (_, at) => `branch${at}`);
const hub = await openHub(names, values.profile);
const lines: Awaited<ReturnType<typeof watchLine>>[] = [];

async function measureIdle(sites: number): Promise<void> {
  if (idleSeconds === 0) return;
  await sleep(SETTLE_MS);
  await hub.saveProfile();
  const readLines = () => lines.map((read) => read()).map(({ sent, received }) => sent + received);
  const [bytes, cpu] = [readLines(), cpuSeconds(hub.agent())];
  await sleep(idleSeconds * 1_000);
  const daily = readLines().map((now, at) => (((now - (bytes[at] ?? 0)) / idleSeconds) * 86_400) / 1e6);
  const share = (100 * (cpuSeconds(hub.agent()) - cpu)) / idleSeconds;
  await hub.saveProfile(`idle-${sites}`);
  console.log(
    `${sites} branches, ${lines.length} running, at rest: a branch's line ${spread(daily)} MB a day; ` +
      `the hub ${share.toFixed(2)} % of a core, ${residentMB(hub.agent()).toFixed(0)} MB`,
  );
}

try {
  console.log(describeMachine());
  for (const name of names.slice(0, real)) {
    await hub.join(name);
    lines.push(await watchLine(hub.lab, name));
    if (lines.length === 2 || lines.length === real) await measureIdle(lines.length);
  }
  let sites = real;
  for (const [round, size] of sizes.entries()) {
    const start = await hub.grow(size - sites, `start-${size}`);
    const { elements, rules } = await hub.countRules();
    const setNetworks = (at: number) =>
      hub.run(
        `sites update shop0 --networks ${networkOfBranch(0)},10.99.${round * 16 + at}.0/24 --timeout 200`,
      );
    // The first change waits until the hub has tried its peers.
    await hub.cpuOf('first-change', () => setNetworks(0));
    await measureIdle(size);
    const networks: number[] = [];
    for (let at = 1; at <= CHANGES; at += 1)
      networks.push(await hub.cpuOf(`network-${size}`, () => setNetworks(at)));
    const join = await hub.cpuOf(`join-${size}`, async () =>
      (await hub.join(names[real + round] ?? '')).stop(),
    );
    sites = size + 1;
    console.log(
      `${size} branches: ${elements} set elements, ${rules} rules; the hub's CPU in seconds: start ${start.toFixed(2)}, ` +
        `a new network ${median(networks).toFixed(2)}, a join ${join.toFixed(2)}`,
    );
  }
} finally {
  await hub.lab.destroy();
}
