/** The operator's changes and the world's faults. A new operation is one row of STEPS. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Answer } from '../../../cli/answers.ts';
import { cutLines, findLine } from '../../../ops/lab/uplinks.ts';
import { eventually } from '../scenes/cluster.ts';
import type { Cluster } from './cluster.ts';
import {
  endsOf,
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

/** An effect of a step, by which it explains what agents and clients record (causes.ts). */
export type Effect =
  | `${'stopped' | 'killed' | 'restarted' | 'tampered' | 'filtered' | 'no UDP' | 'forgotten'} ${Site}`
  | `cut ${string}`
  | `${'changed' | 'unrouted'} ${string}`;

export interface World extends Cluster {
  /** Waits for as long as the schedule says. */
  lasts(): Promise<void>;
  /** Runs jobs of one name one after the other. */
  inTurn<T>(name: string, job: () => Promise<T>): Promise<T>;
  /** Tells the rules whether the traffic of a service must be unreadable from now on. */
  guard(service: string, isGuarded: boolean): void;
  readonly cut: Set<string>;
}

export interface Step<Target extends string = string> {
  readonly targets: readonly Target[];
  /** Its share of the draws. */
  readonly weight: number;
  /** False for a step that is over at once. */
  readonly lasts: boolean;
  /** Steps that hold the same thing do not overlap. */
  holds(target: Target): string;
  effects(target: Target): readonly Effect[];
  run(world: World, target: Target): Promise<unknown>;
}

const step = <Target extends string>(row: Step<Target>): Step => row;
const sh = ({ lab }: World, host: string, script: string) => lab.exec(host, ['sh', '-ec', script]);

async function whileCut(world: World, lines: readonly string[]): Promise<void> {
  const apply = () => world.inTurn('core', () => cutLines(world.lab, ...world.cut));
  for (const line of lines) world.cut.add(line);
  await apply();
  await world.lasts();
  for (const line of lines) world.cut.delete(line);
  await apply();
}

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

type Stored = Answer<'GET /v1/services/:id'>;
const pathOf = ({ ids }: Cluster, name: string) => `/v1/services/${ids[name]}`;
/** Other steps may keep an agent down or cut off for this long. */
const RETRY_MS = 240_000;
const retried = <T>(what: string, job: () => Promise<T | false>) =>
  eventually(what, () => job().finally(() => sleep(200)), RETRY_MS);
const stored = (world: World, name: string) =>
  retried(`hq shows ${name}`, () => world.call<Stored>('hq', 'GET', pathOf(world, name)));

/** Resolves once every end of the service says that its rules are those of the head office. */
export async function inForce(cluster: Cluster, name: string): Promise<void> {
  const ask = (site: Site) => cluster.call<Stored>(site, 'GET', pathOf(cluster, name));
  const wanted = await retried(`hq shows ${name}`, () => ask('hq'));
  for (const site of endsOf(serviceNamed(name)))
    await retried(`${site} applies ${name}`, async () => {
      const { on_failure, routes, status } = await ask(site);
      const isSame = on_failure === wanted.on_failure && isDeepStrictEqual(routes, wanted.routes);
      return isSame && status.firewall.state === 'applied';
    });
}

const update = (world: World, by: Site, name: string, settings: object) =>
  retried(`${by} changes ${name}`, () => world.call(by, 'PUT', pathOf(world, name), settings));

async function settle(world: World, name: string): Promise<void> {
  await inForce(world, name);
  world.guard(name, (await stored(world, name)).on_failure === 'reject');
}

const NAMES = SERVICES.map(({ name }) => name);
const onService = {
  targets: NAMES,
  lasts: false,
  holds: (name: string) => `service ${name}`,
  effects: (name: string) => [`changed ${name}` as const],
};
const onAgent = { targets: SITES, lasts: true, holds: (site: Site) => `agent ${site}` };
const onKernel = { targets: SITES, lasts: false, holds: (site: Site) => `kernel ${site}` };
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
    run: (world, site) => world.agents[site].process.stop(30_000).then(() => world.start(site)),
  }),
  'cut the line': step<string>({
    targets: LINES,
    weight: 4,
    lasts: true,
    holds: (line) => `lines ${siteOf(line)}`,
    effects: (line) => [`cut ${line}`],
    run: (world, line) => whileCut(world, [line]),
  }),
  'cut both lines': step<Site>({
    targets: ['hq', 'shop'],
    weight: 2,
    lasts: true,
    holds: (site) => `lines ${site}`,
    effects: (site) => linesOf(site).map((line) => `cut ${line}` as const),
    run: (world, site) => whileCut(world, linesOf(site)),
  }),
  'block UDP': step<Site>({
    targets: SITES,
    weight: 2,
    lasts: true,
    holds: (site) => `lines ${site}`,
    effects: (site) => [`no UDP ${site}`],
    run(world, site) {
      const devices = `{ ${linesOf(site).map((line) => findLine(world.lab, line).provider.name)} }`;
      const drops = ['iifname', 'oifname'].map((end) => `${end} ${devices} meta l4proto udp drop`).join('; ');
      return whileTable(world, 'core', `udp_${site}`, `type filter hook forward priority -10; ${drops}`);
    },
  }),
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
    run: (world, site) => sh(world, site, 'ip rule flush protocol 200; ip -6 rule flush protocol 200'),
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
} satisfies Record<string, Step>;

export type StepName = keyof typeof STEPS;
