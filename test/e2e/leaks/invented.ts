/**
 * Invents a site and its troubles from a seed, and searches the line for plaintext.
 * `LEAK_RELEASE=1.11.0` runs the search on that release.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { cutLines } from '../../../ops/lab/uplinks.ts';
import { seeds } from '../../seeds.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { eventually } from '../scenes/cluster.ts';
import type { Topology } from '../topologies/table.ts';
import { DISTURBANCES, throughHub } from './disturbances.ts';
import { LATE_ROUTES } from './late-routes.ts';
import { claimServerNetwork, failOver, loseContainers, removeEntry } from './losses.ts';
import { ROUTING } from './routing.ts';
import { createSite, type Gateway, ROUTES, type Shape } from './site.ts';

const GATEWAYS = ['entry', 'exit'] as const;
/** The seeds 100 to 199, 300 to 399, and so on. */
const keepsSource = (seed: number): boolean => seed % 200 >= 100;
type Step = readonly [keyof typeof DISTURBANCES, Gateway];

/** Every disturbance occurs once, in rounds of up to three at a time. */
function invent(seed: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.fraction() * limit);
  const pick = <T>(list: readonly T[]) => list[below(list.length)] as T;
  const shape: Shape = {
    routes: Object.keys(ROUTES)[seed % 4] as Shape['routes'],
    transparent: pick([false, true]),
    owner: pick([true, true, false]),
    back: pick([undefined, undefined, 'direct', 'reject'] as const),
    hub: seed % 3 === 1,
    ...(keepsSource(seed) && { keepsSource: true, transparent: false }),
  };
  const left = Object.keys(DISTURBANCES) as Step[0][];
  const rounds: Step[][] = [];
  while (left.length > 0) {
    const usual = pick(GATEWAYS);
    const names = Array.from({ length: 1 + below(3) }, () => left.splice(below(left.length), 1)).flat();
    rounds.push(names.map((name) => [name, pick([usual, usual, ...GATEWAYS])]));
  }
  // The agent ends in some way just after each of these.
  const ends = ['kill', 'stop', 'restart, clients silent', 'reboot', 'failed start'] as const;
  const late = Object.keys(LATE_ROUTES).map((name) => [name, pick(ends)] as const);
  const forms = Object.keys(ROUTING) as (keyof typeof ROUTING)[];
  return {
    shape: { ...shape, ...(!shape.hub && { routing: pick(forms) }) },
    rounds,
    late,
    removes: pick([true, true, false]),
  };
}

/** Gives the readable packets of each round that had any. Throws if traffic does not flow again after a round. */
export async function findLeaks(
  t: Test,
  seed: number,
  release?: Release,
  topology?: Topology,
  isShort = false,
) {
  const { shape: invented, rounds, late, removes } = invent(seed);
  // Two sites behind NAT have no direct service back.
  const chained = topology?.lines['hub'] && { back: undefined, transparent: false };
  const shape = topology ? { ...invented, hub: false, ...chained } : invented;
  const site = await createSite(t, shape, release && (await releaseCommand(release)), topology);
  const found: Record<string, string[]> = {};
  async function recover(name: string, undos: readonly ((() => unknown) | undefined)[]) {
    await sleep(600);
    for (const undo of undos) await undo?.();
    for (const host of GATEWAYS) await site.startAgent(host);
    await site.flows().catch((error) => {
      throw new Error(`${JSON.stringify({ shape, found })}, after ${name}: ${error.message}`);
    });
    const leaks = site.leaks();
    if (leaks.length > 0) found[name] = leaks;
  }
  await recover('the start', []);
  await recover("the exit's first loss of its port", [await DISTURBANCES['port down'](site, 'exit')]);
  await recover('forged packets on the exit', [await DISTURBANCES['forged packets'](site, 'exit')]);
  // A hub would deliver that network itself.
  if (!topology?.lines['hub'])
    await recover('containers lost', [await loseContainers(site, release !== undefined)]);
  // A release has no sites, and may save no guard.
  for (const [name, end] of release || isShort ? [] : late) {
    const undo = await LATE_ROUTES[name](site);
    await sleep(300);
    await recover(`${name}; ${end} on the entry`, [await DISTURBANCES[end](site, 'entry')]);
    await undo();
  }
  for (const [at, round] of isShort ? [] : rounds.entries()) {
    const exit = topology?.changes?.[at % topology.changes.length];
    if (exit !== undefined) await site.nat.setLines({ exit });
    else if (topology && at % 3 === 0) for (const host of GATEWAYS) await site.nat.flush(host);
    // It stays dead until the next round, so traffic has to recover without it.
    if (topology?.uplinks) await cutLines(site.lab, `${GATEWAYS[at % 2]}/wan${(at >> 1) % 2}`);
    const undos = [];
    for (const [name, host] of round) {
      undos.unshift(await DISTURBANCES[name](site, host));
      await sleep(200);
    }
    await recover(round.map((step) => step.join(' on the ')).join('; '), undos);
  }
  if (shape.hub && !isShort) await recover('through the hub', [await throughHub(site)]);
  await recover("an address on the entry's uplink", [await claimServerNetwork(site)]);
  if (shape.hub && shape.keepsSource) await recover('a failover', [await failOver(site)]);

  if (topology?.uplinks) await cutLines(site.lab);
  if (removes) {
    await removeEntry(site);
    const leaks = site.leaks();
    if (leaks.length > 0) found['the entry removed'] = leaks;
    await site.arctic('entry', 'agent', '--lift-guard');
  } else {
    await site.call(0, 'DELETE', site.service);
    // The private destinations of a deleted service stay blocked.
    if (shape.routes === 'destination' || shape.routes === 'pair')
      await site.call(0, 'POST', '/v1/sites/release', { networks: Object.values(SERVER_NETWORK) });
  }
  await eventually(
    'the capture sees the traffic once the guard is gone',
    async () => site.leaks().length > 0,
  );
  return found;
}

export function testSeeds(t: Test, usual: string, { isShort = false } = {}): void {
  const { LEAK_RELEASE } = process.env;
  for (const seed of seeds(usual))
    t.test(`seed ${seed}: ${JSON.stringify(invent(seed).shape)}`, { timeout: 400_000 }, async (t) => {
      t.strictSame(await findLeaks(t, seed, LEAK_RELEASE as Release | undefined, undefined, isShort), {});
    });
}
