/** The steps that every cluster with their acts can play. Each records its effects, from which the model derives the outcome. */
import { isDeepStrictEqual } from 'node:util';
import type { Answer, DryRun } from '../../cli/answers.ts';
import { dryRunPath } from '../../src/vocabulary/dry-run.ts';
import type { Acts, Cluster, Line, Plan, Site, Workload } from './contract.ts';
import type { EffectName } from './effects.ts';
import { forkHeadOffice } from './fork.ts';
import { RECONNECT, REPAIR, REVIEW } from './manual.ts';
import {
  activeLinesOf,
  deviceOf,
  endsOf,
  HUB,
  hasStandby,
  linesOf,
  multihomed,
  routesOf,
  serviceNamed,
  servicesOf,
  siteOf,
  workloadOf,
} from './plan.ts';
import { drawCopy, rebuild, restart, whileCut, whileDown } from './upsets.ts';
import {
  call,
  inForce,
  pathOf,
  ready,
  retried,
  run,
  type Stored,
  stored,
  update,
  type World,
  whileFault,
} from './world.ts';

export interface Step<C extends Cluster = Cluster> {
  targets(plan: Plan): readonly string[];
  /** Its share of the draws. */
  readonly weight: number;
  readonly needs?: readonly (keyof Acts)[];
  /** The seconds for which it may last. Absent for a step that takes its own time. */
  readonly lengths?: readonly number[];
  /** It waits for the end of all earlier steps, and delays all later ones. */
  readonly isAlone?: boolean;
  /** Steps that hold the same thing do not overlap. */
  holds(target: string): string;
  run(world: World<C>, target: string): Promise<unknown>;
}

export type Steps<C extends Cluster = Cluster> = Readonly<Record<string, Step<C>>>;

/** Shorter than an agent takes to notice, about as long, and long enough for every consequence. */
export const lengths = [3, 12, 25, 40, 60];
const HOUR_S = 3_600;
/** The model's alarms about clocks last for as long as the largest step. */
export const CLOCK_STEP_MS = { 'clock off': 20_000, 'clock far off': 120_000 } as const;

const sites = (plan: Plan) => plan.sites;
export const onAgent = { targets: sites, weight: 1, holds: (site: Site) => `agent ${site}` };
export const onKernel = { targets: sites, weight: 1, holds: (site: Site) => `kernel ${site}` };
export const onLines = { weight: 1, lengths, holds: (target: Line | Site) => `lines ${siteOf(target)}` };
const onService = {
  // A new standby hub or link takes its settings from the hub's services, which the model does not follow.
  targets: (plan: Plan) =>
    servicesOf(plan).flatMap(({ name, exits }) => (plan.layout && exits[0] !== HUB ? [] : name)),
  weight: 1,
  holds: (name: string) => `service ${name}`,
};

/** A change is in force once the entry has it. The other ends may get it later. */
const change = (world: World, name: string, effect: EffectName, act: () => Promise<unknown>) =>
  world.during([`changing ${name}`], async () => {
    const atEntry = () => act().then(() => inForce(world, name, [serviceNamed(world.plan, name).entry]));
    await (world.holds(effect) ? world.end([effect], atEntry) : world.begin([effect], atEntry));
    await inForce(world, name);
  });

const rejects = (world: World, name: string): boolean =>
  (serviceNamed(world.plan, name).policy === 'reject') !== world.holds(`flipped ${name}`);

/** A dry run at the service's entry. A branch passes it on to the head office. */
async function previewDeletion(world: World, name: string): Promise<void> {
  const { entry } = serviceNamed(world.plan, name);
  const { routes } = await stored(world, name);
  const path = dryRunPath(`${pathOf(world, name)}/routes/${routes[0]?.id}`);
  const { effect } = await retried(world, `${entry} makes a dry run for ${name}`, () =>
    call<DryRun>(world, entry, 'DELETE', path),
  );
  const kind = rejects(world, name) ? 'refused' : 'unencrypted';
  const isNamed = effect.changes.some(
    (one) =>
      one.kind === kind && one.dest_cidr === routes[0]?.dest_cidr && one.entry.id === world.peers[entry],
  );
  if (!isNamed) world.complain(`a dry run for ${name} misses the ${kind} traffic`);
  if (!isDeepStrictEqual((await stored(world, name)).routes, routes))
    world.complain(`a dry run has changed ${name}`);
}

const closing = (udp: boolean, carrier: boolean): Step => ({
  ...onLines,
  targets: sites,
  weight: 2,
  needs: ['closePorts'],
  run: (world, site) =>
    whileFault(
      world,
      [...(udp ? [`no UDP ${site}` as const] : []), ...(carrier ? [`no carrier port ${site}` as const] : [])],
      () => world.acts.closePorts(site, { udp, carrier }),
    ),
});

const addingAddresses = (onUplink: boolean): Step => ({
  ...onService,
  targets: ({ workloads }) => workloads.filter(({ block }) => block).map(({ name }) => name),
  lengths,
  needs: ['addAddresses'],
  run(world, name) {
    const { entry } = serviceNamed(world.plan, name);
    const { half } = workloadOf(world.plan, name).block as NonNullable<Workload['block']>;
    const device = onUplink ? deviceOf(linesOf(world.plan, entry)[0] as Line) : 'lan0';
    const noticed = async (count: number) => {
      await retried(world, `${entry} knows its networks`, async () => {
        const { networks } = await call<Answer<'GET /v1/networks'>>(world, entry, 'GET', '/v1/networks');
        return networks.filter(({ cidr }) => half.includes(cidr)).length === count;
      });
      await world.sleep(REPAIR);
      await ready(world, entry);
    };
    return whileFault(
      world,
      [`${onUplink && rejects(world, name) ? 'clashing' : 'overlapped'} ${name}`],
      async () => {
        const remove = await world.acts.addAddresses(entry, device, half);
        await noticed(half.length);
        return () => remove().then(() => noticed(0));
      },
    );
  },
});

export const STEPS: Steps = {
  'stop the agent': {
    ...onAgent,
    lengths,
    weight: 3,
    needs: ['stop', 'start'],
    run: (world, site) => whileDown(world, site, `stopped ${site}`, () => world.acts.stop(site, 'stop')),
  },
  'kill the agent': {
    ...onAgent,
    lengths,
    weight: 2,
    needs: ['stop', 'start'],
    run: (world, site) => whileDown(world, site, `killed ${site}`, () => world.acts.stop(site, 'kill')),
  },
  'restart the agent': { ...onAgent, weight: 2, needs: ['restart'], run: restart },
  'reboot the host': {
    ...onAgent,
    lengths,
    needs: ['reboot', 'start'],
    run: (world, site) =>
      world.during([`rebooted ${site}`], () =>
        whileDown(world, site, `killed ${site}`, () => world.acts.reboot(site)),
      ),
  },
  'freeze the agent': {
    ...onAgent,
    lengths,
    needs: ['freeze'],
    run: (world, site) => whileFault(world, [`frozen ${site}`], () => world.acts.freeze(site)),
  },
  'step the clock': {
    ...onAgent,
    lengths,
    needs: ['stepClock'],
    run(world, site) {
      const size = world.pick(['clock off', 'clock far off'] as const);
      const ms = world.pick([1, -1]) * CLOCK_STEP_MS[size];
      const behind = size === 'clock far off' && ms < 0 ? [`clock far behind ${site}` as const] : [];
      return whileFault(world, [`${size} ${site}`, ...behind], () => world.acts.stepClock(site, ms));
    },
  },
  'fill the disk': {
    ...onAgent,
    lengths,
    needs: ['fillDisk'],
    run: (world, site) => whileFault(world, [`disk full ${site}`], () => world.acts.fillDisk(site)),
  },
  'leave the cluster alone': {
    targets: () => ['all'],
    weight: 1,
    // Only a cluster in virtual time can step its clocks, and only that one can afford the wait.
    needs: ['stepClock'],
    lengths: [HOUR_S / 4, HOUR_S, 6 * HOUR_S, 48 * HOUR_S],
    isAlone: true,
    holds: () => 'quiet',
    run: (world) => world.lasts(),
  },
  'cut the line': {
    ...onLines,
    targets: ({ lines }) => lines,
    weight: 4,
    needs: ['cut'],
    run: (world, line) => whileCut(world, [line]),
  },
  'cut both lines': {
    ...onLines,
    targets: multihomed,
    weight: 2,
    needs: ['cut'],
    run: (world, site) => whileCut(world, linesOf(world.plan, site)),
  },
  'block UDP': closing(true, false),
  'close the carrier port': closing(false, true),
  "leave only the API's port": closing(true, true),
  'clear the uplinks, and declare them again': {
    ...onLines,
    targets: multihomed,
    run: (world, site) =>
      world.during([`redeclared ${site}`], async () => {
        const ask = (host: Site, method: string, body?: object) =>
          call<Record<string, unknown>>(world, host, method, `/v1/peers/${world.peers[site]}`, body);
        const atHub = (method: string, body?: object) =>
          retried(world, `hq changes the uplinks of ${site}`, () => ask(HUB, method, body));
        const { uplinks, standby_uplinks } = await atHub('GET');
        await atHub('PUT', { uplinks: [], standby_uplinks: [] });
        await world.lasts();
        await atHub('PUT', { uplinks, standby_uplinks });
        await retried(world, `${site} has its uplinks`, async () =>
          isDeepStrictEqual((await ask(site, 'GET'))['uplinks'], uplinks),
        );
      }),
  },
  'delete the routing rules': {
    ...onKernel,
    needs: ['deleteRoutingRules'],
    run: (world, site) => world.during([`tampered ${site}`], () => world.acts.deleteRoutingRules(site)),
  },
  'change on_failure': {
    ...onService,
    weight: 4,
    async run(world, name) {
      const on_failure = rejects(world, name) ? 'direct' : 'reject';
      await change(world, name, `flipped ${name}`, () => update(world, HUB, name, { on_failure }));
    },
  },
  'change the class': {
    ...onService,
    async run(world, name) {
      const { traffic_class: before = 'normal' } = await stored(world, name);
      const traffic_class = world.pick(['high', 'normal', 'low'].filter((one) => one !== before));
      await update(world, HUB, name, { traffic_class });
      await inForce(world, name);
    },
  },
  'forbid the standby, and cut the active lines': {
    ...onService,
    targets: (plan) =>
      servicesOf(plan).flatMap((one) => (endsOf(one).some((site) => hasStandby(plan, site)) ? one.name : [])),
    weight: 2,
    lengths,
    needs: ['cut'],
    async run(world, name) {
      const { plan } = world;
      const site = world.pick(endsOf(serviceNamed(plan, name)).filter((one) => hasStandby(plan, one)));
      const set = (use_standby: boolean) =>
        change(world, name, `no standby ${name}`, () => update(world, HUB, name, { use_standby }));
      // The setting brings `reject` with it, and leaves it behind.
      await (rejects(world, name) ? set(false) : change(world, name, `flipped ${name}`, () => set(false)));
      await world.inTurn(onLines.holds(site), () => whileCut(world, activeLinesOf(plan, site)));
      await world.sleep(RECONNECT + 2 * REVIEW);
      await set(true);
    },
  },
  'change the transport at the entry': {
    ...onService,
    async run(world, name) {
      const transport_type = (await stored(world, name)).transport_type === 'tcp' ? 'kcp' : 'tcp';
      await update(world, serviceNamed(world.plan, name).entry, name, { transport_type });
    },
  },
  'delete the routes, and add them again': {
    ...onService,
    lengths,
    targets: ({ workloads, vlans }) =>
      workloads.filter(({ services }) => !vlans && services.length === 1).map(({ name }) => name),
    async run(world, name) {
      const path = pathOf(world, name);
      const routes = async () => (await call<Stored>(world, HUB, 'GET', path)).routes;
      const inSteps = (what: string, job: () => Promise<unknown>) =>
        change(world, name, `unrouted ${name}`, () =>
          retried(world, `hq ${what} the routes of ${name}`, job),
        );
      await previewDeletion(world, name);
      await inSteps('deletes', async () => {
        for (const { id } of await routes()) await call(world, HUB, 'DELETE', `${path}/routes/${id}`);
      });
      await world.lasts();
      await inSteps('adds', async () => {
        if ((await routes()).length === 0)
          await call(world, HUB, 'POST', `${path}/routes`, {
            routes: routesOf(workloadOf(world.plan, name)),
          });
      });
    },
  },
  'give the LAN an address within the routes': addingAddresses(false),
  'give the uplink an address within the routes': addingAddresses(true),
  'take a backup and a snapshot': {
    ...onAgent,
    weight: 2,
    needs: ['copy'],
    run: async (world, site) => world.copies[site]?.push(await world.acts.copy(site)),
  },
  'restore a backup on a new machine': {
    ...onAgent,
    lengths,
    weight: 2,
    needs: ['copy', 'destroy', 'restore', 'start'],
    run(world, site) {
      const copy = drawCopy(world, site);
      const lose = () => world.acts.destroy(site).then(() => world.acts.restore(site, copy));
      return rebuild(world, site, copy.ms, lose, () => world.acts.start(site));
    },
  },
  'revert to a snapshot': {
    ...onAgent,
    isAlone: true,
    needs: ['copy', 'revert', 'start'],
    run(world, site) {
      const copy = drawCopy(world, site);
      const lose = () => world.acts.revert(site, copy);
      return rebuild(world, site, copy.ms, lose, () => world.acts.start(site));
    },
  },
  'revert to a snapshot, and change it out of reach': {
    ...onAgent,
    // A restored full member accepts no change while another one is out of reach.
    targets: ({ layout }) => (layout ? [] : [HUB]),
    isAlone: true,
    needs: ['copy', 'revert', 'start', 'cut'],
    run: forkHeadOffice,
  },
  'replace the host': {
    ...onAgent,
    targets: (plan) => plan.sites.filter((site) => site !== HUB),
    isAlone: true,
    needs: ['copy', 'destroy', 'replace'],
    async run(world, site) {
      const invite = () => run(world, HUB, 'peers', 'invite', '--replace', site, '--json');
      const join = async () =>
        world.acts.replace(
          site,
          JSON.parse(await retried(world, `hq invites the next ${site}`, invite)).token,
        );
      await world.during([`replaced ${site}`], () =>
        rebuild(world, site, 0, () => world.acts.destroy(site), join),
      );
      world.copies[site] = [await world.acts.copy(site)];
    },
  },
};
