import { setTimeout as sleep } from 'node:timers/promises';
import type { Answer } from '../../../cli/answers.ts';
import { findLine } from '../../../ops/lab/uplinks.ts';
import { intrude } from './intruder.ts';
import { CLOSED_PORTS, LINE_FAULTS, type LineFault, PAIRED, redial, whileFaulty } from './lines.ts';
import {
  LINES,
  linesOf,
  routesOf,
  SERVICES,
  SITES,
  type Site,
  serviceNamed,
  siteOf,
  WORKLOADS,
  workloadOf,
} from './plan.ts';
import { previewDeletion } from './preview.ts';
import {
  forkHeadOffice,
  nameWrongUplink,
  replaceHost,
  restoreBackup,
  revertToSnapshot,
  takeCopy,
} from './recovery.ts';
import { flood } from './stranger.ts';
import { steal } from './thief.ts';
import {
  type Effect,
  pathOf,
  retried,
  type Stored,
  settle,
  stored,
  update,
  type World,
  whileCut,
} from './world.ts';

export interface Step<Target extends string = string> {
  readonly targets: readonly Target[];
  /** Its share of the draws. */
  readonly weight: number;
  /** False for a step that is over at once. */
  readonly lasts: boolean;
  /** It waits for the end of all earlier steps, and delays all later ones. */
  readonly isAlone?: boolean;
  /** Steps that hold the same thing do not overlap. */
  holds(target: Target): string;
  effects(target: Target): readonly Effect[];
  run(world: World, target: Target): Promise<unknown>;
}

const step = <Target extends string>(row: Step<Target>): Step => row;
const sh = ({ lab }: World, host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);

async function whileTable(world: World, host: string, name: string, chain: string): Promise<void> {
  await sh(world, host, `nft 'table inet ${name} { chain ${name} { ${chain}; }; }'`);
  await world.lasts();
  await sh(world, host, `nft delete table inet ${name}`);
}

async function whileDown(world: World, site: Site, signal: NodeJS.Signals): Promise<void> {
  world.agents[site].kill(signal);
  await world.agents[site].process.ended;
  await world.lab.dropDescriptorStore(site);
  await world.lasts();
  await world.start(site);
}

const restart = (world: World, site: Site) =>
  world.agents[site].process.stop(30_000).then(() => world.start(site));

/** Longer than the rules allow for a restart. */
const AFTER_RESTART_MS = 30_000;
const onLine = { weight: 1, lasts: true, holds: (line: string) => `lines ${siteOf(line)}` };
const lineSteps = Object.fromEntries(
  Object.entries<LineFault>(LINE_FAULTS).map(([name, fault]) => [
    name,
    step<string>({
      ...onLine,
      targets: fault.targets,
      effects: (line) => fault.effects?.(line) ?? [`cut ${line}`],
      run: (world, line) => whileFaulty(world, fault, line),
    }),
  ]),
) as Record<keyof typeof LINE_FAULTS, Step>;

const portSteps = Object.fromEntries(
  Object.entries(CLOSED_PORTS).map(([name, { rules, lacks }]) => [
    name,
    step<Site>({
      targets: SITES,
      weight: 2,
      lasts: true,
      holds: (site) => `lines ${site}`,
      effects: (site) => lacks.map((lack) => `${lack} ${site}` as const),
      run(world, site) {
        const devices = `{ ${linesOf(site).map((line) => findLine(world.lab, line).provider.name)} }`;
        const drops = ['iifname', 'oifname'].flatMap((end) =>
          rules.map((rule) => `${end} ${devices} ${rule}`),
        );
        return whileTable(
          world,
          'core',
          `ports_${site}`,
          `type filter hook forward priority -10; ${drops.join('; ')}`,
        );
      },
    }),
  ]),
) as Record<keyof typeof CLOSED_PORTS, Step>;

const NAMES = SERVICES.map(({ name }) => name);
const onService = {
  targets: NAMES,
  lasts: false,
  holds: (name: string) => `service ${name}`,
  effects: (name: string) => [`changed ${name}` as const],
};
const onAgent = { targets: SITES, lasts: true, holds: (site: Site) => `agent ${site}` };
const onKernel = { targets: SITES, lasts: false, holds: (site: Site) => `kernel ${site}` };
const cutOff = (site: Site) => linesOf(site).map((line) => `cut ${line}` as const);
const rebuilt = (site: Site) => [`killed ${site}`, `rebuilt ${site}`] as const;
const recovery = { ...onAgent, weight: 1, lasts: false, isAlone: true, effects: rebuilt };
const ENTRIES = [...new Set(SERVICES.map(({ entry }) => entry))];

export const STEPS = {
  'stop the agent': step<Site>({
    ...onAgent,
    weight: 3,
    effects: (site) => [`stopped ${site}`],
    run: (world, site) => whileDown(world, site, 'SIGTERM'),
  }),
  'kill the agent': step<Site>({
    ...onAgent,
    weight: 2,
    effects: (site) => [`killed ${site}`],
    run: (world, site) => whileDown(world, site, 'SIGKILL'),
  }),
  'restart the agent': step<Site>({
    ...onAgent,
    weight: 2,
    lasts: false,
    effects: (site) => [`restarted ${site}`],
    run: restart,
  }),
  'cut the line': step<string>({
    targets: LINES,
    weight: 4,
    lasts: true,
    holds: (line) => `lines ${siteOf(line)}`,
    effects: (line) => [`cut ${line}`],
    run: (world, line) => whileCut(world, [line]),
  }),
  ...lineSteps,
  'break the line, and restart an end': step<string>({
    ...onLine,
    targets: PAIRED,
    weight: 3,
    lasts: false,
    effects: (line) => [`cut ${line}`],
    run(world, line) {
      const pick = <T>(list: readonly T[]) => list[Math.floor(world.fraction() * list.length)] as T;
      const fault = pick(
        Object.values<LineFault>(LINE_FAULTS).filter(({ targets }) => targets.includes(line)),
      );
      const site = pick(['hq', 'shop'] as const);
      return whileFaulty(world, fault, line, async () => {
        await sleep(3_000);
        await world.inTurn(`agent ${site}`, () => world.during(`restarted ${site}`, restart(world, site)));
        await sleep(AFTER_RESTART_MS);
      });
    },
  }),
  'let the router redial, and keep its translations': step<string>({
    ...onLine,
    targets: ['shop/wan0', 'shop/wan1', 'depot/wan0'],
    lasts: false,
    effects: (line) => [`cut ${line}`, `forgotten ${siteOf(line)}`],
    run: redial,
  }),
  'clear the uplinks, and declare them again': step<Site>({
    ...onLine,
    targets: ['hq', 'shop'],
    holds: (site) => `lines ${site}`,
    effects: () => [],
    async run(world, site) {
      const call = (method: string, body?: object) =>
        retried(`hq changes the uplinks of ${site}`, () =>
          world.call<Answer<'GET /v1/peers/:id'>>('hq', method, `/v1/peers/${world.peers[site]}`, body),
        );
      const { uplinks, standby_uplinks } = await call('GET');
      await call('PUT', { uplinks: [], standby_uplinks: [] });
      await world.lasts();
      await call('PUT', { uplinks, standby_uplinks });
    },
  }),
  'cut both lines': step<Site>({
    targets: ['hq', 'shop'],
    weight: 2,
    lasts: true,
    holds: (site) => `lines ${site}`,
    effects: cutOff,
    run: (world, site) => whileCut(world, linesOf(site)),
  }),
  ...portSteps,
  'restart the NAT router': step<Site>({
    targets: ['shop', 'depot'],
    weight: 1,
    lasts: false,
    holds: (site) => `router ${site}`,
    effects: (site) => [`forgotten ${site}`],
    run: ({ nat }, site) => Promise.all(linesOf(site).map((line) => nat.flush(line))),
  }),
  'flush conntrack': step<Site>({
    ...onKernel,
    weight: 2,
    effects: (site) => [`forgotten ${site}`],
    run: (world, site) => sh(world, site, 'conntrack -F'),
  }),
  'delete the routing rules': step<Site>({
    ...onKernel,
    weight: 1,
    effects: (site) => [`tampered ${site}`],
    run: (world, site) =>
      sh(
        world,
        site,
        `for f in -4 -6; do ip $f rule | grep -E '0x41|lookup 1[01][0-9]{8}' | cut -d: -f1 | xargs -rn1 ip $f rule del pref; done`,
      ),
  }),
  "remove the tunnel's address": step<Site>({
    ...onKernel,
    weight: 1,
    effects: (site) => [`tampered ${site}`],
    run: (world, site) => sh(world, site, "ip address flush label 'arctun*'"),
  }),
  'start and stop a container engine': step<Site>({
    ...onKernel,
    weight: 1,
    lasts: true,
    effects: () => [],
    async run(world, site) {
      await sh(world, site, 'ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0');
      await whileTable(
        world,
        site,
        'containers',
        'type filter hook forward priority 0; oifname docker0 drop',
      );
      await sh(world, site, 'ip link delete docker0');
    },
  }),
  'let a firewall drop the clients': step<Site>({
    targets: ENTRIES,
    weight: 1,
    lasts: true,
    holds: (site) => `firewall ${site}`,
    effects: (site) => [`filtered ${site}`],
    run(world, site) {
      const ports = WORKLOADS.filter(({ services }) => services[0].entry === site).map(({ port }) => port);
      const drop = `iifname lan0 tcp dport { ${ports} } drop`;
      return whileTable(world, site, 'shield', `type filter hook input priority 0; ${drop}`);
    },
  }),
  'change on_failure': step<string>({
    ...onService,
    weight: 4,
    async run(world, name) {
      const on_failure = (await stored(world, name)).on_failure === 'reject' ? 'direct' : 'reject';
      world.guard(name, false);
      await update(world, 'hq', name, { on_failure });
      await settle(world, name);
    },
  }),
  'change the transport at the entry': step<string>({
    ...onService,
    weight: 1,
    async run(world, name) {
      const transport_type = (await stored(world, name)).transport_type === 'tcp' ? 'kcp' : 'tcp';
      await update(world, serviceNamed(name).entry, name, { transport_type });
    },
  }),
  'delete the routes, and add them again': step<string>({
    ...onService,
    targets: NAMES.filter((name) => workloadOf(name).services.length === 1),
    weight: 1,
    lasts: true,
    effects: (name) => [`changed ${name}`, `unrouted ${name}`],
    async run(world, name) {
      const path = pathOf(world, name);
      const routes = async () => (await world.call<Stored>('hq', 'GET', path)).routes;
      await previewDeletion(world, name);
      world.guard(name, false);
      await retried(`hq deletes the routes of ${name}`, async () => {
        for (const { id } of await routes()) await world.call('hq', 'DELETE', `${path}/routes/${id}`);
        return true;
      });
      await world.lasts();
      await retried(`hq adds the routes of ${name}`, async () =>
        (await routes()).length > 0
          ? true
          : world.call('hq', 'POST', `${path}/routes`, { routes: routesOf(workloadOf(name)) }),
      );
      await settle(world, name);
    },
  }),
  "flood the API's port from the internet": step<string>({
    targets: ['hq/wan0', 'hq/wan1', 'dr/wan0'],
    weight: 1,
    lasts: false,
    holds: () => 'stranger',
    effects: () => [],
    run: flood,
  }),
  'send packets outside the rights': step<Site>({
    targets: ['shop'],
    weight: 1,
    lasts: false,
    holds: () => 'intruder',
    effects: (site) => [`intruded ${site}`],
    run: intrude,
  }),
  'send requests and answers outside the rights': step<Site>({
    ...onAgent,
    targets: ['shop', 'depot'],
    weight: 1,
    lasts: false,
    effects: (site) => [`restarted ${site}`],
    run: async (world, site) => (await steal(world, site)).map(world.complain),
  }),
  'take a backup and a snapshot': step<Site>({
    ...onAgent,
    weight: 2,
    lasts: false,
    effects: () => [],
    run: takeCopy,
  }),
  'restore a backup on a new machine': step<Site>({
    ...onAgent,
    weight: 2,
    effects: rebuilt,
    run: restoreBackup,
  }),
  'revert to a snapshot': step<Site>({ ...recovery, run: revertToSnapshot }),
  'revert to a snapshot, and change it out of reach': step<Site>({
    ...recovery,
    targets: ['hq'],
    effects: (site) => [...rebuilt(site), ...cutOff(site), `forked ${site}`],
    run: forkHeadOffice,
  }),
  'replace the host': step<Site>({ ...recovery, targets: ['shop', 'depot', 'dr'], run: replaceHost }),
  'name a wrong uplink, and take it back': step<Site>({
    ...onAgent,
    targets: ['shop', 'depot'],
    weight: 1,
    effects: (site) => [`misled ${site}`, `restarted ${site}`, ...cutOff(site)],
    run: nameWrongUplink,
  }),
} satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;
