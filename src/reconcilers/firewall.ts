import type { DesiredFirewall } from '../../projections/desired/contract.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import type { IpFamily, Kernel } from '../kernel/contract.ts';
import { hostWord } from '../kernel/nft/expressions.ts';
import { GAP_TABLE } from '../rules/capture/gap.ts';
import { type RulesetOptions, rulesetTemplates, SECOND_LOOK, TABLE } from '../rules/capture/table.ts';
import { ONLY_KNOWN_CLIENTS, withAllClients } from '../rules/guard/known-clients.ts';
import { GUARD_TABLE } from '../rules/guard/table.ts';
import type { Template } from '../rules/shared/finish.ts';
import { createFrames } from '../rules/shared/frames.ts';
import { commentsOf, type RouteMaps, routeMaps } from '../rules/shared/route-maps.ts';
import { shapeOf } from '../rules/shared/select.ts';
import type { TableFrame } from '../rules/shared/table-frame.ts';
import { inSlices } from '../scheduling/slices.ts';
import type { ObserveScope, Plan, Reconciler, SysctlMemory } from './contract.ts';
import { hasFilteredBridges } from './firewall/bridges.ts';
import { hasIpv6Records } from './firewall/ipv6-records.ts';
import { readOwnForwarding } from './firewall/own-forwarding.ts';
import {
  applyRouting,
  type ObservedRouting,
  observeRouting,
  planRouting,
  type RoutingPlan,
} from './firewall/policy-routing.ts';
import { forgetStaleAttempts } from './firewall/stale-attempts.ts';
import {
  applySysctls,
  giveBackRetired,
  hadUnmarkedSockets,
  keepsSocketsUnmarked,
  type ObservedSysctls,
  observeSysctls,
  planSysctls,
  restoreSysctls,
} from './firewall/sysctls.ts';
import { createWithdrawals } from './firewall/withdrawals.ts';
import { type IpFamilies, readIpFamilies } from './ip-families.ts';
import { elementNames } from './nftables/element-names.ts';
import { createTables, type ObservedTables, type Ruleset, type TablesPlan } from './nftables/tables.ts';
import { createSweeps } from './sweeps.ts';

export interface FirewallOptions {
  /** Port of the engine's transparent listener, asked for at each pass (it may be chosen at start). */
  readonly listenPort: () => number;
  /** Whether the engine serves the packet queue with that number. Default true. */
  readonly holdsSyns?: boolean;
  /** Claim the kernel's owner flag: nobody else can change the table, and it goes with the agent. Default false. */
  readonly firewallOwner?: boolean;
}

export interface FirewallDeps {
  readonly kernel: Pick<Kernel, 'nft' | 'rt' | 'sysctl' | 'features' | 'flows' | 'otherFilters'>;
  readonly desired: () => DesiredFirewall;
  /** What people call a service. */
  readonly serviceName: (id: string) => string;
  readonly memory: SysctlMemory;
  /** Whether a service that exits here may carry IPv6. Default true. */
  readonly exitsIpv6?: () => boolean;
  /** Whether this host has services, and none that may bypass Arctic. Default false. */
  readonly forwardsOnlyTunnels?: () => boolean;
  /** True while the guard in the kernel may be newer than the log. */
  readonly keepsGuard?: () => boolean;
  /** Waits that many milliseconds; not at all by default. */
  readonly pause?: (ms: number) => Promise<void>;
}

export interface ObservedFirewall {
  readonly tables: ObservedTables;
  readonly routing: ObservedRouting;
  readonly sysctls: ObservedSysctls;
  /** That are switched on. */
  readonly families: readonly IpFamily[];
}

export interface FirewallPlan extends Plan {
  readonly desired: DesiredFirewall;
  readonly tables: TablesPlan;
  readonly routing: RoutingPlan | undefined;
}

const TABLES = [TABLE, GUARD_TABLE] as const;
/** The guard alone needs no policy routing and no kernel parameters. */
const captures = (frames: readonly TableFrame[]): boolean => frames.some(({ name }) => name === TABLE.name);
type Features = Pick<RulesetOptions, 'owned' | 'persists' | 'queue' | 'labels'>;

/** Our nftables tables, the policy routing that delivers what they mark, and the kernel parameters both need. */
export function createFirewallReconciler(
  options: FirewallOptions,
  deps: FirewallDeps,
): Reconciler<DesiredFirewall, ObservedFirewall, FirewallPlan> {
  const {
    kernel,
    memory,
    pause = async () => undefined,
    exitsIpv6 = () => true,
    forwardsOnlyTunnels = () => false,
  } = deps;
  const tables = createTables(TABLES, SECOND_LOOK, {
    nft: kernel.nft,
    pause,
    beforeSwap: ONLY_KNOWN_CLIENTS,
    afterCopy: withAllClients,
  });
  const framesOf = createFrames();
  const sweeps = createSweeps();
  const withdrawals = createWithdrawals(kernel);
  /** The kernel features that the tables use; asked for once. */
  let features: Features | undefined;
  /** What of the host the rules depend on, at the last look; a change of it is noticed and looked at. */
  let host: Omit<RulesetOptions, 'listenPort' | keyof Features> = {};
  let wasOnlyTunnels = false;
  let maps: RouteMaps | undefined;
  let compiled:
    | { readonly key: string; readonly services: unknown; readonly templates: readonly Template[] }
    | undefined;

  const marksOf = memoLast((services: DesiredFirewall['services']) => ({
    values: new Map(services.map(({ service_id, mark }) => [service_id, hostWord(mark)])),
    comments: commentsOf(services),
    names: elementNames(services, deps.serviceName),
  }));

  const optionsNow = (): RulesetOptions => ({
    listenPort: options.listenPort(),
    owned: false,
    ...features,
    ...host,
  });

  /** The templates stay the same while only routes change within their classes. */
  function compile(desired: DesiredFirewall): Ruleset {
    const { services, classes, ...flags } = desired;
    const rulesetOptions = optionsNow();
    const key = JSON.stringify([rulesetOptions, flags, shapeOf(classes)]);
    if (compiled?.key !== key || compiled.services !== services)
      compiled = { key, services, templates: rulesetTemplates(desired, rulesetOptions) };
    const { values, comments, names } = marksOf(services);
    maps = routeMaps(classes, values, maps, comments);
    return {
      frames: framesOf(compiled.templates, desired),
      maps,
      names,
      kept: deps.keepsGuard?.() ? GUARD_TABLE.name : undefined,
    };
  }

  async function askFeatures(): Promise<Features> {
    const { nftOwner, nftPersist, nftQueue, ctLabels } = await kernel.features();
    const queue = options.holdsSyns === false ? undefined : nftQueue;
    return {
      owned: options.firewallOwner === true && nftOwner,
      persists: nftPersist,
      queue,
      labels: ctLabels,
    };
  }

  async function look(): Promise<IpFamilies> {
    features ??= await askFeatures();
    const families = await readIpFamilies(kernel);
    wasOnlyTunnels = forwardsOnlyTunnels();
    host = {
      ipv4Only: !families.enabled.includes('ipv6'),
      bridged: await hasFilteredBridges(kernel),
      othersUnmarked: await hadUnmarkedSockets(kernel, memory),
      stampsSyns: await keepsSocketsUnmarked(kernel),
      recordsIpv6:
        exitsIpv6() || (deps.desired().guarded_exit === true && (await hasIpv6Records(kernel.nft))),
      forwarding: wasOnlyTunnels ? await readOwnForwarding(kernel, memory) : undefined,
      shownAddresses: await withdrawals.readAddresses(deps.desired()),
    };
    return families;
  }

  /** The services that had `direct` in the last pass. */
  let mayBypass: ReadonlySet<string> = new Set();

  /**
   * After a switch to `reject`, the capture no longer counts the dials of a former bypass. So the guard must stop them first.
   * The guard also translates a mapped network. A route that the capture had earlier would carry its clients' real addresses.
   */
  function inSafeOrder(plan: TablesPlan, { services, mapping }: DesiredFirewall): TablesPlan {
    const endsBypass = services.some((one) => one.on_failure === 'reject' && mayBypass.has(one.service_id));
    if (!endsBypass && mapping === undefined) return plan;
    const isGuard = ({ table }: TablesPlan['steps'][number]): number =>
      Number(table.name === GUARD_TABLE.name);
    return { ...plan, steps: plan.steps.toSorted((a, b) => isGuard(b) - isGuard(a)) };
  }

  /** `reject` must hold while the capture fails. The pass reports that first failure, and its retry reads both tables. */
  async function applyGuard(plan: TablesPlan): Promise<void> {
    const steps = plan.steps.filter(({ table }) => table.name === GUARD_TABLE.name);
    await tables.apply({ ...plan, steps }).catch(() => undefined);
    tables.forget();
  }

  return {
    name: 'firewall',
    desired: deps.desired,

    async observe(scope: ObserveScope = 'full') {
      // The rules must be repaired even where no sweep succeeds.
      if (scope === 'full') await sweeps.repeatFailed().catch(() => undefined);
      if (scope === 'full') await withdrawals.repeatFailed();
      const desired = deps.desired();
      const { known, enabled: families } = await look();
      return {
        families,
        sysctls: await observeSysctls(kernel, memory),
        routing: await observeRouting(kernel, known),
        tables: await tables.observe(scope, compile(desired).maps),
      };
    },

    async plan(desired, observed) {
      const planned = await inSlices(tables.plan(compile(desired), observed.tables));
      // The agent may have stopped between a change of the rules and the end of their flows.
      if (planned.steps.length === 0 && planned.ruleset.kept === undefined) withdrawals.follow(desired, []);
      const wanted = captures(planned.ruleset.frames);
      const routing = planRouting(observed.families, wanted, observed.routing);
      const differences = [
        ...planSysctls(wanted, observed.sysctls),
        ...routing.differences,
        ...planned.differences,
      ];
      const { advance, skips } = observed.routing;
      const inputs = JSON.stringify([
        optionsNow(),
        planned.ruleset.kept,
        observed.families,
        [...advance],
        skips,
      ]);
      return { differences, inputs, desired, tables: planned, routing };
    },

    change(desired) {
      const applied = tables.applied();
      if (applied === undefined || (desired.guarded_exit && !host.recordsIpv6 && exitsIpv6()))
        return undefined;
      if (withdrawals.lacksAddresses(desired) || forwardsOnlyTunnels() !== wasOnlyTunnels) return undefined;
      const ruleset = compile(desired);
      const before = applied.held.map(({ frame }) => frame);
      // Routing and kernel parameters come and go with the tables.
      if (ruleset.frames.length !== before.length || captures(ruleset.frames) !== captures(before))
        return undefined;
      return inSlices(tables.plan(ruleset, applied)).then((planned) => ({
        differences: planned.differences,
        desired,
        tables: planned,
        routing: undefined,
      }));
    },

    /** Routing is added before the rules and removed after them, so that every mark has a route. */
    async apply(plan) {
      const wanted = captures(plan.tables.ruleset.frames);
      // A replaced table would lose the keys that are being added to the old one.
      await withdrawals.finished();
      try {
        await applySysctls(kernel, plan.differences, memory);
        if (wanted && plan.routing) await applyRouting(kernel, plan.routing);
        await tables.apply(inSafeOrder(plan.tables, plan.desired));
        mayBypass = new Set(
          plan.desired.services.flatMap((one) => (one.on_failure === 'direct' ? one.service_id : [])),
        );
      } catch (error) {
        await applyGuard(plan.tables);
        throw error;
      }
      if (plan.tables.ruleset.kept === undefined) withdrawals.follow(plan.desired, plan.tables.steps);
      if (wanted && plan.tables.steps.length > 0)
        sweeps.start(() => forgetStaleAttempts(kernel, deps.desired()));
      if (!wanted) await restoreSysctls(kernel, memory, 'shutdown');
      if (!wanted && plan.routing) await applyRouting(kernel, plan.routing);
      await giveBackRetired(kernel, memory);
    },

    async cleanup(scope) {
      await sweeps.finished();
      await withdrawals.finished();
      tables.forget();
      if (scope === 'shutdown') {
        await restoreSysctls(kernel, memory, 'shutdown');
        const { table } = await kernel.nft.readTable(TABLE.family, TABLE.name, { elements: false });
        // Without the engine the rules would hand connections to nobody; the maps can wait for the next start.
        if (table && table.chains.length > 0)
          await kernel.nft.changeTable(
            table,
            table.chains.map((chain) => ({ kind: 'replace-rules', chain: chain.name, rules: [] })),
          );
        return;
      }
      for (const { family, name } of [...TABLES, GAP_TABLE]) await kernel.nft.deleteTable(family, name);
      const { known } = await readIpFamilies(kernel);
      await applyRouting(kernel, planRouting([], false, await observeRouting(kernel, known)));
      await restoreSysctls(kernel, memory, 'uninstall');
    },
  };
}
