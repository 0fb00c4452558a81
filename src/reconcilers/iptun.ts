import { isDeepStrictEqual } from 'node:util';
import { memoLast } from '../../projections/desired/memo.ts';
import type { DeviceFaults, TunnelConfig, TunnelEngine } from '../engines/iptun/contract.ts';
import { oncePerTick } from '../engines/once-per-tick.ts';
import type { Masquerade } from '../engines/tproxy/contract.ts';
import type { Address, IpFamily, Kernel, KernelFeatures, Route } from '../kernel/contract.ts';
import { hostWord } from '../kernel/nft/expressions.ts';
import { isCapturing } from '../rules/capture/table.ts';
import { deviceName } from '../rules/shared/devices.ts';
import type { Template } from '../rules/shared/finish.ts';
import { createFrames } from '../rules/shared/frames.ts';
import { commentsOf, NO_VALUES, type RouteMaps, routeMaps } from '../rules/shared/route-maps.ts';
import { className, shapeOf } from '../rules/shared/select.ts';
import {
  carriesIpv6,
  type DesiredTunnels,
  guardedEntries,
  hidesClients,
  marksOfServices,
  restingMarks,
} from '../rules/tunnel/desired.ts';
import { createKeptPlan, keptFlows, NOTHING_KEPT } from '../rules/tunnel/kept-plan.ts';
import { TESTING } from '../rules/tunnel/openers.ts';
import { createPermits } from '../rules/tunnel/permits.ts';
import { SECOND_LOOK, TUNNEL_TABLE, tunnelTemplate } from '../rules/tunnel/table.ts';
import { inSlices } from '../scheduling/slices.ts';
import type { Clock } from '../vocabulary/clock.ts';
import type { Difference, ObserveScope, Plan, Reconciler, SysctlMemory } from './contract.ts';
import { readIpFamilies } from './ip-families.ts';
import { createTunnelConfig, type EndpointOf, type PathsOf } from './iptun/config.ts';
import {
  areSound,
  compareDevices,
  deviceProblems,
  type ObservedDevices,
  stillMissing,
} from './iptun/devices.ts';
import { createFlowReview } from './iptun/flow-review.ts';
import { type ObservedClamps, observeClamps } from './iptun/mss-clamps.ts';
import {
  differingParameters,
  neededParameters,
  type Parameter,
  restoreParameters,
  setParameters,
} from './iptun/parameters.ts';
import { forgetMisled, testOpeners } from './iptun/passing-flows.ts';
import { appliedStatus, closed, planPeers } from './iptun/peers.ts';
import {
  addTunnelRouting,
  deleteTunnelRouting,
  type ObservedTunnelRouting,
  observeTunnelRouting,
  planTunnelRouting,
} from './iptun/policy-routing.ts';
import { readPace } from './iptun/quiet-flows.ts';
import { createVisibleRoutes } from './iptun/visible-routes.ts';
import { isOurs } from './network/own-links.ts';
import { elementNames } from './nftables/element-names.ts';
import { createTables, type ObservedTables, type Ruleset, type TablesPlan } from './nftables/tables.ts';
import { createSweeps } from './sweeps.ts';

export interface IptunDeps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'sysctl' | 'features' | 'flows' | 'otherFilters'>;
  readonly engine: Pick<TunnelEngine, 'configure' | 'configured' | 'devices' | 'stats' | 'noteOpener'>;
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  readonly desired: () => DesiredTunnels;
  /** Whether a service names this host, running or not. The traffic of a stopped one is still forwarded. Default false. */
  readonly hasServices?: () => boolean;
  /** What people call a service or a peer. */
  readonly nameOf?: (id: string) => string;
  /** Where a peer's tunnel listens; undefined while its address is not known. */
  readonly endpointOf: EndpointOf;
  readonly pathsOf?: PathsOf;
  /** The same array until it changes. */
  readonly masquerades?: () => readonly Masquerade[];
  readonly memory: SysctlMemory;
  /** Claim the owner flag for the table where the kernel has it. */
  readonly firewallOwner?: boolean;
  /** The routing table in which a routing daemon finds the remote networks. */
  readonly routeTable?: number | undefined;
  /** Waits that many milliseconds. */
  readonly pause: (ms: number) => Promise<void>;
  /** The packet queue of the relay's trial SYNs. */
  readonly trialQueue?: number;
  /** Resolves once the firewall has applied the log, or has had its time. */
  readonly awaitFirewall?: () => Promise<unknown>;
}

export interface ObservedIptun extends ObservedDevices {
  readonly routing: ObservedTunnelRouting;
  readonly visible: readonly Route[];
  readonly tables: ObservedTables;
  readonly parameters: readonly Difference[];
  /** That are switched on. */
  readonly families: readonly IpFamily[];
}

export interface IptunPlan extends Plan {
  readonly config: TunnelConfig;
  /** While the rules change: the engine admits no packet for which they are not ready. */
  readonly meanwhile: TunnelConfig;
  readonly desired: DesiredTunnels;
  readonly tables: TablesPlan;
  /** Absent if routing and kernel parameters stay as the last pass left them. */
  readonly observed?: ObservedIptun;
}

/**
 * The tunnels' TUN devices with the engine behind them, `table inet arctic_iptun`, and the policy routing between the two.
 * A packet's mark, the number of the table it is looked up in and the name of the device are one and the same number.
 */
export function createIptunReconciler(deps: IptunDeps): Reconciler<DesiredTunnels, ObservedIptun, IptunPlan> {
  const { kernel, engine, pause, nameOf = (id) => id } = deps;
  const tables = createTables([TUNNEL_TABLE], SECOND_LOOK, { nft: kernel.nft, pause, initialSet: TESTING });
  const framesOf = createFrames();
  const sweeps = createSweeps();
  const visible = createVisibleRoutes(kernel.rt, deps.routeTable);
  const review = createFlowReview({ flows: kernel.flows, engine, clock: deps.clock });
  const configOf = createTunnelConfig(deps.endpointOf, deps.pathsOf);
  const permitsOf = createPermits();
  const keptOf = createKeptPlan();
  let kept = NOTHING_KEPT;
  /** As last observed. */
  let addresses: readonly Address[] = [];
  let awaitedGuard: unknown;
  let hasSwept = false;
  let owned: boolean | undefined;
  let features: KernelFeatures | undefined;
  let mss: ObservedClamps | undefined;
  let maps: RouteMaps | undefined;
  let compiled:
    | { readonly key: string; readonly values: unknown; readonly templates: readonly Template[] }
    | undefined;
  /** Undefined unless the last pass left everything in place. */
  let applied: DesiredTunnels | undefined;
  /** Of the last pass. These peers keep their marks and rules, and their packets are routed as if no agent ran. */
  let faults: DeviceFaults = new Map();
  /** By index, the interfaces of the last observation, and whether each had an IPv4 address. */
  let knownLinks = new Map<number, boolean>();

  const marksOf = memoLast(
    (iptun: DesiredTunnels['iptun'], services: DesiredTunnels['firewall']['services']) => ({
      values: new Map(
        Array.from(marksOfServices({ iptun, firewall: { services } }), ([id, mark]) => [id, hostWord(mark)]),
      ),
      comments: commentsOf(services),
      names: elementNames(
        iptun.peers.map(({ peer_id, mark }) => ({ service_id: peer_id, mark })),
        nameOf,
      ),
    }),
  );

  const statsByPeer = oncePerTick(() => new Map(engine.stats().peers.map((one) => [one.peerId, one])));
  const peersByService = memoLast(
    ({ peers }: DesiredTunnels['iptun']) =>
      new Map(
        peers.flatMap(({ peer_id, services }) =>
          services.filter(({ standby }) => !standby).map(({ service_id }) => [service_id, peer_id] as const),
        ),
      ),
  );

  /** The template stays the same while only routes change within their classes. */
  async function compile(desired: DesiredTunnels): Promise<Ruleset> {
    const permits = await inSlices(permitsOf(desired));
    kept = await inSlices(keptOf(desired, addresses, deps.masquerades?.()));
    const { services, classes } = desired.firewall;
    const { values, comments, names } = marksOf(desired.iptun, services);
    const key = JSON.stringify([
      owned,
      features?.ctZones,
      features?.ctLabels,
      desired.tproxy.exits.length > 0,
      guardedEntries(desired),
      permits.exact,
      shapeOf(permits.classes),
      permits.sites?.tunnels,
      permits.sites?.lists.map((one) => [className(one), one.except]),
      isCapturing(desired.firewall),
      desired.firewall.applies_forward_rules,
      desired.firewall.queues_packets,
      mss?.clamps,
      shapeOf(classes),
      carriesIpv6(desired),
      kept.entries.map((one) => ({ ...one, classes: shapeOf(one.classes) })),
      kept.own,
      kept.sites,
      hidesClients(desired.tproxy),
    ]);
    if (compiled?.key !== key || compiled.values !== values) {
      const template = tunnelTemplate(
        desired,
        owned ?? false,
        mss?.clamps,
        features,
        permits,
        kept,
        deps.trialQueue,
      );
      compiled = { key, values, templates: template ? [template] : [] };
    }
    maps = new Map([
      ...routeMaps(classes, values, maps, comments),
      ...routeMaps([...permits.classes, ...(permits.sites?.lists ?? [])], NO_VALUES, maps),
      ...routeMaps(
        kept.entries.flatMap((one) => one.classes),
        kept.values,
        maps,
      ),
    ]);
    return { frames: framesOf(compiled.templates, desired.firewall), maps, names };
  }

  async function parametersFor(
    desired: DesiredTunnels,
    families: readonly IpFamily[],
  ): Promise<{ readonly wanted: readonly Parameter[]; readonly newLinks: readonly string[] }> {
    if (desired.iptun.peers.length === 0)
      return { wanted: await kernel.sysctl.attainable('iptun', []), newLinks: [] };
    // The network reconciler sets the parameters of the services' interfaces.
    const links = (await kernel.rt.links()).filter((link) => !isOurs(link));
    const addressed = new Set(
      (await kernel.rt.addresses())
        .filter(({ family }) => family === 'ipv4')
        .map(({ linkIndex }) => linkIndex),
    );
    const devices = new Set(
      desired.iptun.peers.flatMap(({ peer_id, mark }) => (faults.has(peer_id) ? [] : deviceName(mark))),
    );
    const others = links.filter(({ name }) => !devices.has(name));
    const arrivals = others.filter(({ index, name }) => name !== 'lo' && addressed.has(index));
    const newLinks = links.filter(({ index }) => knownLinks.get(index) !== addressed.has(index));
    knownLinks = new Map(links.map(({ index }) => [index, addressed.has(index)]));
    const wanted = await neededParameters(kernel, {
      ipv6: carriesIpv6(desired),
      families,
      devices: [...devices],
      links: others.map(({ name }) => name),
      arrivals: desired.firewall.services.length === 0 ? [] : arrivals.map(({ name }) => name),
    });
    return {
      wanted: await kernel.sysctl.attainable('iptun', wanted),
      newLinks: newLinks.map(({ name }) => name),
    };
  }

  async function observe(scope: ObserveScope = 'full'): Promise<ObservedIptun> {
    if (scope === 'full') await sweeps.repeatFailed();
    const desired = deps.desired();
    owned ??= deps.firewallOwner === true && (await kernel.features()).nftOwner;
    features ??= await kernel.features();
    const { known, enabled: families } = await readIpFamilies(kernel);
    // Not at each notice: some programs change a large ruleset every second.
    if (desired.iptun.peers.length === 0) mss = undefined;
    else if (scope === 'full' || mss === undefined || applied?.iptun !== desired.iptun)
      mss = await observeClamps(kernel.nft, mss);
    if (desired.iptun.peers.length > 0) review.setPace(await readPace(kernel.sysctl));
    // In one tick with the request, because the engine changes an MTU at any time.
    const devices = engine.devices();
    const links = await kernel.rt.links();
    const { wanted, newLinks } = await parametersFor(desired, families);
    addresses = devices.size === 0 && desired.iptun.peers.length === 0 ? [] : await kernel.rt.addresses();
    return {
      families,
      devices,
      links,
      addresses,
      parameters: await differingParameters(kernel, wanted, newLinks),
      routing: await observeTunnelRouting(
        kernel,
        known,
        desired.iptun.peers.map((peer) => peer.mark),
      ),
      visible: await visible.observe(desired),
      tables: await tables.observe(scope, (await compile(desired)).maps),
    };
  }

  /** The differences of devices, kernel parameters and routing. */
  function compareHost(desired: DesiredTunnels, observed: ObservedIptun): readonly Difference[] {
    const { peers } = desired.iptun;
    const { differences, usable } = compareDevices(
      peers.filter(({ peer_id }) => !faults.has(peer_id)),
      observed,
    );
    return [
      ...peers.filter(({ peer_id }) => faults.has(peer_id)).map(stillMissing),
      ...differences,
      ...observed.parameters,
      ...routingFor(desired, observed, usable, faults).differences,
      ...visible.plan(desired, observed.visible, observed.families, usable).differences,
    ];
  }

  async function plan(
    desired: DesiredTunnels,
    held: ObservedTables,
    observed?: ObservedIptun,
  ): Promise<IptunPlan> {
    const { values } = marksOf(desired.iptun, desired.firewall.services);
    const peers = planPeers(await inSlices(configOf(desired, values)), engine.configured());
    const planned = await inSlices(tables.plan(await compile(desired), held));
    const differences = [
      ...peers.differences,
      ...(observed ? compareHost(desired, observed) : []),
      ...planned.differences,
    ];
    applied = differences.length === 0 ? desired : undefined;
    if (observed === undefined) return { ...peers, differences, desired, tables: planned };
    const { checksMarks, advance } = observed.routing;
    const inputs = JSON.stringify([
      mss?.clamps,
      observed.families,
      checksMarks,
      [...advance],
      kept.own.addresses,
    ]);
    return { ...peers, differences, inputs, desired, tables: planned, observed };
  }

  async function applyTable({ desired, tables: planned }: IptunPlan): Promise<void> {
    await tables.apply(planned);
    const hasTunnels = desired.iptun.peers.length > 0;
    // A table without an owner outlives the agent, and the engine's memory does not.
    if (planned.steps.length === 0 && (hasSwept || !hasTunnels)) return;
    hasSwept = true;
    if (hasTunnels) review.start();
    else review.stop();
    const { values } = marksOf(desired.iptun, desired.firewall.services);
    const now = {
      classes: desired.firewall.classes,
      tunnels: values,
      resting: restingMarks(desired),
      isExit: desired.tproxy.exits.length > 0,
      peers: new Map(desired.iptun.peers.map(({ mark, peer_id }) => [hostWord(mark), peer_id])),
      own: kept.own,
      isKept: features?.ctLabels === false ? undefined : keptFlows(kept),
    };
    sweeps.start(async () => {
      await forgetMisled(kernel, now);
      if (features?.ctLabels !== false) await testOpeners(kernel, now);
      if (hasTunnels) await review.afterChange(now);
    });
  }

  return {
    name: 'iptun',
    desired: deps.desired,
    observe,
    plan: (desired, observed) => plan(desired, observed.tables, observed),

    /** Routes and addresses of peers change without a look at the kernel; peers and services do not. */
    change(desired) {
      const held = tables.applied();
      const isSameHost = applied?.iptun === desired.iptun && carriesIpv6(applied) === carriesIpv6(desired);
      return held && isSameHost && faults.size === 0 && visible.isPlanned(desired)
        ? plan(desired, held)
        : undefined;
    },

    /** Device, route and rule are added before the table and removed after it, so that every mark has a route. */
    async apply(planned) {
      const { desired, observed, config, meanwhile } = planned;
      // The reply to a decrypted packet would leave unencrypted until the guard knows its client.
      const guard = [desired.firewall.guarded_peers, desired.firewall.guarded_networks];
      if (guard.some(Boolean) && !isDeepStrictEqual(guard, awaitedGuard)) await deps.awaitFirewall?.();
      awaitedGuard = guard;
      faults = await engine.configure(meanwhile, {
        keepsDevices: observed === undefined || areSound(desired.iptun.peers, observed),
      });
      if (observed === undefined) await applyTable(planned);
      else {
        await setParameters(kernel, (await parametersFor(desired, observed.families)).wanted, deps.memory);
        const routing = routingFor(desired, observed, engine.devices(), faults);
        await addTunnelRouting(kernel, routing);
        await applyTable(planned);
        // Before the routing goes: after a crash, its remains make the next pass come here again.
        if (desired.iptun.peers.length === 0 && !deps.hasServices?.())
          await restoreParameters(kernel, deps.memory);
        await deleteTunnelRouting(kernel, routing);
        await visible.apply(visible.plan(desired, observed.visible, observed.families, engine.devices()));
      }
      if (meanwhile !== config) await engine.configure(config, { keepsDevices: true });
      applied = desired;
      return deviceProblems(desired.iptun.peers, faults, nameOf);
    },

    serviceStatus(service) {
      const peer = applied && peersByService(applied.iptun).get(service);
      const stats = peer && !faults.has(peer) ? statsByPeer().get(peer) : undefined;
      return stats && appliedStatus(stats);
    },

    /**
     * On shutdown the rules stay, and the table unless it is owned: the devices go with the engine, and a mark whose table is
     * empty is looked up in the main table.
     */
    async cleanup(scope) {
      tables.forget();
      applied = undefined;
      faults = new Map();
      hasSwept = false;
      review.stop();
      await sweeps.finished();
      await review.finished();
      if (scope === 'shutdown') return;
      const { peers } = engine.configured();
      if (peers.length > 0) await engine.configure({ peers: peers.map(closed) });
      await removeTunnels(deps);
      if (peers.length > 0) await engine.configure({ peers: [] });
    },
  };
}

const routingFor = (
  { iptun }: DesiredTunnels,
  observed: ObservedIptun,
  devices: ObservedIptun['devices'],
  faults: DeviceFaults,
) =>
  planTunnelRouting(
    iptun.peers.map(({ mark, peer_id }) => ({
      mark,
      index: devices.get(peer_id)?.index,
      hasFailed: faults.has(peer_id),
    })),
    observed.families,
    observed.routing,
  );

/** Takes table, policy routing and kernel parameters of the tunnels away; for a host whose agent need not run any more. */
export async function removeTunnels(deps: {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'sysctl' | 'flows' | 'otherFilters'>;
  readonly memory: SysctlMemory;
}): Promise<void> {
  const { kernel, memory } = deps;
  const { known } = await readIpFamilies(kernel);
  await kernel.nft.deleteTable(TUNNEL_TABLE.family, TUNNEL_TABLE.name);
  const routing = planTunnelRouting([], [], await observeTunnelRouting(kernel, known, []));
  await deleteTunnelRouting(kernel, routing);
  await addTunnelRouting(kernel, routing);
  await forgetMisled(kernel, { classes: [], tunnels: new Map(), resting: [] });
  await restoreParameters(kernel, memory);
}
