/**
 * Invents connected sites with a standby hub and a direct link from a seed, and searches all their lines for plaintext. The entry and
 * the exit are the branches. Each round parts some sites, so that the traffic takes another way, and then disturbs it there.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { lanHostOf, providerDevice } from '../../../ops/lab/topology.ts';
import { pairOf, pairsAmong, wayOf } from '../../cluster/second-path-model.ts';
import { seededRandom } from '../../simulation/virtual-clock.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, eventually, type Member } from '../scenes/cluster.ts';
import { DISTURBANCES, firewall } from './disturbances.ts';
import { createSite, type Gateway, type Shape, type Site, seenAs } from './site.ts';

const BRANCHES = ['entry', 'exit'] as const;
/** In the order that gives them the lab's networks. */
export const SITES = [...BRANCHES, 'hq', 'dr'] as const;
const LANS = { entry: 1, exit: 3, hq: 5, dr: 6 };
/** sites.md: traffic leaves a dead path within about 3 s. */
const SWITCH_MS = 3_000;

type Pair = readonly [string, string];
type Layout = { hub: string; standby: string | undefined; readonly links: Set<string> };
/** Of the API. */
type Request = readonly [path: string, body: object];

/** The sites that are parted from each other. Their packets still reach the capture. */
const PARTITIONS: Readonly<Record<string, (layout: Layout) => readonly Pair[]>> = {
  'no partition': () => [],
  'the link is dead': () => [BRANCHES],
  'the entry has only the standby': ({ hub }) => [BRANCHES, ['entry', hub]],
  'the exit has only the standby': ({ hub }) => [BRANCHES, ['exit', hub]],
  "the hub's line is dead": ({ hub }) => [
    BRANCHES,
    ...pairsAmong(SITES).filter((pair) => pair.includes(hub)),
  ],
  'the exit is cut off': () => pairsAmong(SITES).filter((pair) => pair.includes('exit')),
};

const otherHub = ({ hub }: Layout): string => (hub === 'hq' ? 'dr' : 'hq');

/** Each changes the model's layout, and gives the request that does the same to the cluster. */
const CHANGES: Readonly<Record<string, (layout: Layout) => Request>> = {
  'link or unlink'({ links }) {
    const wasLinked = links.delete(pairOf(...BRANCHES));
    if (!wasLinked) links.add(pairOf(...BRANCHES));
    return [wasLinked ? 'unlink' : 'link', { sites: BRANCHES }];
  },
  'add or remove the standby'(layout) {
    layout.standby = layout.standby ? undefined : otherHub(layout);
    return ['connect', { standby_hub: layout.standby ?? null }];
  },
  'move the hub'(layout) {
    Object.assign(layout, { hub: otherHub(layout), standby: layout.standby && layout.hub });
    return ['connect', { hub: layout.hub }];
  },
};

/** The others need a client or a server in the gateway's LAN, or its backup. */
const OF_ANY_GATEWAY = [
  ...['forged packets', 'flush', 'flush, servers first', 'expiry', 'marks restored', 'packet marks replaced'],
  ...['untracked', 'routing rule first', 'kill', 'stop', 'restart, clients silent', 'reboot'],
];

type Step = readonly [keyof typeof DISTURBANCES, string];

/** A round has a partition, a change of the layout, a disturbance of a branch, and one of a hub. */
export function inventLayout(seed: number) {
  const { fraction } = seededRandom(seed);
  const pick = <T>(list: readonly T[]) => list[Math.floor(fraction() * list.length)] as T;
  const drawOut = <T>(list: T[]) => list.splice(Math.floor(fraction() * list.length), 1)[0] as T;
  const shape = {
    lines: { entry: pick(['public', 'cgnat'] as const), exit: pick(['public', 'public', 'cgnat'] as const) },
    role: pick(['limited', 'full'] as const),
    routes: pick(['pair', 'destination'] as const),
    owner: pick([true, true, false]),
    isMapped: seed % 2 === 0,
  };
  const cases = Object.keys(PARTITIONS).flatMap((partition) =>
    Object.keys(CHANGES).map((change) => ({ partition, change })),
  );
  const ofBranches = Object.keys(DISTURBANCES);
  const rounds = Array.from({ length: cases.length / 2 }, () => ({
    ...drawOut(cases),
    by: pick(['hq', 'dr'] as const),
    steps: [
      [drawOut(ofBranches), pick(BRANCHES)],
      [pick(OF_ANY_GATEWAY), pick(['hq', 'dr'])],
    ] as Step[],
  }));
  return { shape, rounds };
}

const addressesAt = (site: string, host: number) => [
  `10.91.${LANS[site]}.${host}`,
  `fd91:${LANS[site]}::${host}`,
];

export async function connect(
  members: readonly Member[],
  role: string,
  isMapped = false,
): Promise<undefined> {
  const call = callerOf(members[SITES.indexOf('hq')]);
  await applied(members);
  await call('PUT', '/v1/cluster/admission', { invitation_required: true });
  for (const [at, name] of SITES.entries()) {
    const { peer_id } = members[at].identity;
    if (role === 'limited' && at < BRANCHES.length) await call('PUT', `/v1/peers/${peer_id}`, { role });
    const networks = [`10.91.${LANS[name]}.0/24`, `fd91:${LANS[name]}::/64`].map((real) =>
      isMapped && at < BRANCHES.length ? `${real}=${seenAs(real)}` : real,
    );
    await call('POST', '/v1/sites', { name, gateway_ids: [peer_id], networks });
  }
  await call('POST', '/v1/sites/connect', { hub: 'hq', standby_hub: 'dr' });
  await call('POST', '/v1/sites/link', { sites: BRANCHES });
  await applied(members);
}

/** Beside the flows from the entry's site to the exit's, each LAN sends to all others. Their hosts reply with errors that quote it. */
export function sendEverywhere({ spawn, shape }: Site): void {
  for (const site of SITES)
    for (const [family, source] of addressesAt(site, 2).entries()) {
      const others = SITES.filter((one) => one !== site && one !== 'exit');
      const shown = (one: string) =>
        addressesAt(one, 2).map((real) => (shape.isMapped && one === 'entry' ? seenAs(real) : real));
      spawn(lanHostOf(SITES, site), 'send', source, ...others.map((one) => shown(one)[family]));
    }
}

function part(site: Site, pairs: readonly Pair[]) {
  const rules = pairs.map((pair) => {
    const devices = pair.map((one) => providerDevice(SITES.indexOf(one), 0)).join();
    return `iifname { ${devices} } oifname { ${devices} } drop`;
  });
  return firewall(['filter hook forward priority 0', ...rules].join('; '))(site, 'core');
}

/** Gives the readable packets of each round that had any. Throws if traffic does not flow although the model has a way for it. */
export async function findLeaksInLayout(t: Test, seed: number) {
  const { shape, rounds } = inventLayout(seed);
  const lines = { ...shape.lines, hq: 'public', dr: 'public' } as const;
  const site = await createSite(t, shape as unknown as Shape, undefined, { lines }, (members) =>
    connect(members, shape.role, shape.isMapped),
  );
  sendEverywhere(site);
  const layout: Layout = { hub: 'hq', standby: 'dr', links: new Set([pairOf(...BRANCHES)]) };
  const found: Record<string, string[]> = {};
  const flows = (when: string) =>
    site.flows().catch((error) => {
      throw new Error(
        `${JSON.stringify({ ...layout, links: [...layout.links], found })}, ${when}: ${error.message}`,
      );
    });

  await flows('at the start');
  for (const { partition, change, by, steps } of rounds) {
    const name = [partition, `${change} on ${by}`, ...steps.map((step) => step.join(' on '))].join('; ');
    const pairs = PARTITIONS[partition](layout);
    const isCut = (a: string, b: string) =>
      pairs.some((pair) => pairOf(...pair) === pairOf(a, b)) ||
      (lines[a] === 'cgnat' && lines[b] === 'cgnat');
    const undos = [await part(site, pairs)];
    await (wayOf(layout, isCut, ...BRANCHES) ? flows(`before ${name}`) : sleep(SWITCH_MS));
    // The hosts get the change at different times, and some only after their disturbance.
    const [path, body] = CHANGES[change](layout);
    await site.call(SITES.indexOf(by), 'POST', `/v1/sites/${path}`, body);
    for (const [disturbance, host] of steps)
      undos.unshift(await DISTURBANCES[disturbance](site, host as Gateway));
    await sleep(SWITCH_MS);
    for (const undo of undos) await undo?.();
    await Promise.all(SITES.map((host) => site.startAgent(host as Gateway)));
    await applied(site.members.map((one) => ({ ...one, agent: site.agents[one.agent.host.name] })));
    await flows(`after ${name}`);
    const leaks = site.leaks();
    if (leaks.length > 0) found[name] = leaks;
    t.comment(name);
  }

  await site.agents.entry.stop();
  await site.arctic('entry', 'agent', '--lift-guard');
  await eventually(
    'the capture sees the traffic once the guard is gone',
    async () => site.leaks().length > 0,
  );
  return found;
}
