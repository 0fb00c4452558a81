import type { DesiredInterface } from '../../projections/desired/contract.ts';
import type { Address, ClaimsState, Kernel, Link, NftTable, Route } from '../kernel/contract.ts';
import { ARCTIC_PROTOCOL } from '../kernel/rt/schema.ts';
import { inSlices, isPause, mapping, type Work } from '../scheduling/slices.ts';
import type { Difference, Problem, Reconciler } from './contract.ts';
import {
  type AddressStep,
  addressOf,
  cidrsOf,
  NETWORK_METRIC,
  planAddresses,
  withoutHostAddresses,
} from './network/addresses.ts';
import { type AnswersPlan, ARP_TABLE, planAnswers } from './network/arp-answers.ts';
import { aliasOf, isOurs } from './network/own-links.ts';
import {
  type ObservedParameters,
  observeParameters,
  type Parameter,
  setParameters,
  wrongParameters,
} from './network/parameters.ts';
import { findParent, standsOn } from './network/parent.ts';
import { explainClaim, explainDevice } from './network/refusal.ts';
import {
  addSources,
  allSources,
  type ObservedSources,
  observeSources,
  planSources,
  removeSources,
  type SourcePlan,
  sourceRouting,
} from './network/source-routing.ts';
import type { PlanWithProblems } from './pass.ts';

export interface NetworkOptions {
  /** PARENT_INTERFACE; undefined: the interface of the default route. */
  readonly parentInterface: string | undefined;
}

export interface NetworkDeps {
  readonly kernel: Pick<Kernel, 'rt' | 'claims' | 'nft' | 'sysctl' | 'features'>;
  readonly desired: () => readonly DesiredInterface[];
}

export interface ObservedNetwork {
  readonly links: readonly Link[];
  readonly addresses: readonly Address[];
  readonly claims: ClaimsState;
  readonly defaultRoutes: readonly Route[];
  /** Of the main table, by our interfaces. */
  readonly ownRoutes: readonly Route[];
  readonly sources: ObservedSources;
  readonly parameters: ObservedParameters;
  /** The ARP table; null where the kernel can have none. */
  readonly answers: NftTable | undefined | null;
}

/** Steps in the order they are taken. */
export type NetworkStep =
  | { readonly kind: 'delete'; readonly index: number }
  | { readonly kind: 'create'; readonly desired: DesiredInterface; readonly parentIndex: number }
  | { readonly kind: 'set-parameter'; readonly parameter: Parameter }
  | AddressStep;

export interface NetworkPlan extends PlanWithProblems {
  readonly steps: readonly NetworkStep[];
  /** Undefined: as it should be. */
  readonly answers: AnswersPlan | undefined;
  readonly sources: SourcePlan;
  readonly defaultRoutes: readonly Route[];
}

const MAIN_TABLE = 254;

/** One MACVLAN for each service of this host that asks for an interface. */
export const createNetworkReconciler = (
  options: NetworkOptions,
  deps: NetworkDeps,
): Reconciler<readonly DesiredInterface[], ObservedNetwork, NetworkPlan> => {
  const { rt, claims, nft, sysctl } = deps.kernel;
  /** Asked once; a kernel does not learn it. */
  let arpTables: boolean | undefined;
  async function hasArpTables(): Promise<boolean> {
    arpTables ??= (await deps.kernel.features()).nftArp;
    return arpTables;
  }

  /** Addresses that this agent has added itself. Any other address of our interfaces was in use before it started. */
  const added = new Set<string>();
  async function addAddress(index: number, cidr: string): Promise<void> {
    added.add(cidr);
    await rt.addAddress(index, cidr, NETWORK_METRIC);
  }

  async function observe(): Promise<ObservedNetwork> {
    const desired = deps.desired();
    const links = await rt.links();
    const ours = links.filter(isOurs);
    const byName = new Map(ours.map((link) => [link.name, link]));
    const ownIndexes = new Set<number | undefined>(ours.map(({ index }) => index));
    const addresses = await rt.addresses();
    const foreign = links.filter((link) => !isOurs(link));
    const { usable } = withoutHostAddresses(desired, foreign, addresses);
    // A router may hold a million routes, so a host without interfaces does not list them.
    const routes = desired.length > 0 ? await rt.routes({ table: MAIN_TABLE }) : [];
    return {
      links,
      addresses,
      claims: await claims.hold(
        usable.flatMap((one) => {
          const link = byName.get(one.name);
          return link?.mac !== one.mac || one.ipv4_cidr === null
            ? []
            : [{ linkIndex: link.index, mac: one.mac, address: addressOf(one.ipv4_cidr) }];
        }),
        new Set(links.flatMap(({ mac }) => mac ?? [])),
        new Set(addresses.filter(({ cidr }) => !added.has(cidr)).map(({ cidr }) => addressOf(cidr))),
      ),
      sources: await observeSources(rt, desired),
      parameters: await observeParameters(
        sysctl,
        ours.map(({ name }) => name),
      ),
      answers: (await hasArpTables()) ? (await nft.readTable(ARP_TABLE.family, ARP_TABLE.name)).table : null,
      ownRoutes: routes.filter(({ oif }) => ownIndexes.has(oif)),
      defaultRoutes: routes.filter(
        (route) => route.destination === '0.0.0.0/0' || route.destination === '::/0',
      ),
    };
  }

  async function take(step: NetworkStep, defaultRoutes: readonly Route[]): Promise<void> {
    if (step.kind === 'delete') await rt.deleteLink(step.index);
    else if (step.kind === 'up') await rt.setLink(step.index, { up: true });
    else if (step.kind === 'add-address') await addAddress(step.index, step.cidr);
    else if (step.kind === 'delete-address') await rt.deleteAddress(step.index, step.cidr);
    else if (step.kind === 'delete-route') await rt.deleteRoute(step.route);
    else if (step.kind === 'set-parameter') await sysctl.write(step.parameter.key, step.parameter.value);
    else {
      const { desired, parentIndex } = step;
      const { name, mac } = desired;
      const link = await rt.createMacvlan({
        name,
        parentIndex,
        mac,
        alias: aliasOf(desired.service_id),
      });
      await setParameters(sysctl, name);
      for (const cidr of cidrsOf(desired)) await addAddress(link.index, cidr);
      await rt.setLink(link.index, { up: true });
      await addSources(rt, sourceRouting(desired, link.index, defaultRoutes));
    }
  }

  return {
    name: 'network',
    desired: deps.desired,
    observe,
    plan: (desired, observed) => inSlices(planNetwork(desired, observed, options.parentInterface)),
    async apply(plan) {
      const { add, remove } = plan.sources;
      // A rule that an earlier agent has left goes after its successor has come.
      const released = remove.rules.filter(({ protocol }) => protocol === ARCTIC_PROTOCOL);
      await removeSources(rt, { ...remove, rules: remove.rules.filter((rule) => !released.includes(rule)) });
      if (plan.answers?.table !== undefined) await nft.replaceTable(plan.answers.table);
      else if (plan.answers !== undefined) await nft.deleteTable(ARP_TABLE.family, ARP_TABLE.name);
      try {
        for (const step of plan.steps) await take(step, plan.defaultRoutes);
      } catch (error) {
        throw await explainDevice(error, rt);
      }
      await addSources(rt, add);
      await removeSources(rt, { routes: [], rules: released });
    },
    async cleanup(scope) {
      await claims.hold([], new Set());
      if (scope === 'shutdown') return;
      await removeSources(rt, await allSources(rt));
      for (const link of await rt.links()) if (isOurs(link)) await rt.deleteLink(link.index);
      if (await hasArpTables()) await nft.deleteTable(ARP_TABLE.family, ARP_TABLE.name);
    },
  };
};

/** Pure. What cannot be done for a service is a problem of that service, and no other waits for it. */
function* planNetwork(
  desired: readonly DesiredInterface[],
  observed: ObservedNetwork,
  parentInterface: string | undefined,
): Work<NetworkPlan> {
  const steps: NetworkStep[] = [];
  const differences: Difference[] = [];
  const foreign = observed.links.filter((link) => !isOurs(link));
  const { usable, problems: own } = withoutHostAddresses(desired, foreign, observed.addresses);
  const problems: Problem[] = [...own];
  const byName = new Map(observed.links.map((link) => [link.name, link]));
  const wanted = new Map<string, DesiredInterface>();
  const addressesOf = Map.groupBy(observed.addresses, ({ linkIndex }) => linkIndex);
  const routesOf = Map.groupBy(observed.ownRoutes, ({ oif }) => oif);
  const parents = {
    ...observed,
    links: foreign,
    addresses: foreign.flatMap(({ index }) => addressesOf.get(index) ?? []),
  };

  const kept: { readonly one: DesiredInterface; readonly link: Link }[] = [];
  /** The device stays, and its addresses become what is desired. */
  function keep(one: DesiredInterface, link: Link): void {
    const conflict = observed.claims.conflicts.find(({ linkIndex }) => linkIndex === link.index);
    // As the kernel does with IPv6: an address that another host had before is not used. One that we had is kept.
    const free = conflict?.before === true ? { ...one, ipv4_cidr: null } : one;
    kept.push({ one: free, link });
    for (const parameter of wrongParameters(link.name, observed.parameters)) {
      steps.push({ kind: 'set-parameter', parameter });
      differences.push({
        item: `sysctl ${parameter.key}`,
        desired: parameter.value,
        observed: observed.parameters.get(parameter.key) ?? null,
        service_id: one.service_id,
      });
    }
    const addresses = addressesOf.get(link.index) ?? [];
    const addressing = planAddresses(free, link, addresses, routesOf.get(link.index) ?? []);
    steps.push(...addressing.steps);
    differences.push(...addressing.differences);
    const contested = (cidr: string | null, other: string): Problem => ({
      service_id: one.service_id,
      reason: `another host${other} on the network of ${one.name} has the address ${cidr} (duplicate address detection): give the service a different address`,
    });
    if (conflict !== undefined) problems.push(contested(one.ipv4_cidr, ` (${conflict.other})`));
    const refusal = observed.claims.refusals.find(({ linkIndex }) => linkIndex === link.index);
    if (refusal !== undefined)
      problems.push({ service_id: one.service_id, reason: explainClaim(one, refusal) });
    for (const address of addresses) if (address.duplicate) problems.push(contested(address.cidr, ''));
  }

  for (const one of usable) {
    const holder = wanted.get(one.name);
    if (holder === undefined) wanted.set(one.name, one);
    else
      problems.push({
        service_id: one.service_id,
        reason: `interface name ${one.name} is taken by ${holder.service_id}, whose id has the same prefix: delete and create this service again`,
      });
  }

  for (const link of observed.links) {
    if (!isOurs(link)) continue;
    const one = wanted.get(link.name);
    if (one !== undefined && link.alias === aliasOf(one.service_id)) continue;
    steps.push({ kind: 'delete', index: link.index });
    differences.push({
      item: `interface ${link.name}`,
      desired: null,
      observed: `macvlan ${link.alias ?? 'without alias'}`,
    });
    byName.delete(link.name);
  }

  for (const [index, one] of [...wanted.values()].entries()) {
    if (isPause(index)) yield;
    const { service_id } = one;
    const link = byName.get(one.name);
    if (link !== undefined && !isOurs(link)) {
      problems.push({
        service_id,
        reason: `interface ${one.name} exists and is not Arctic's (${link.kind ?? 'physical device'}): rename or remove it`,
      });
      continue;
    }
    const parent = findParent(one, link, parents, parentInterface);
    if (parent.link === undefined) {
      problems.push({ service_id, reason: parent.reason });
      // A parent that was renamed still carries it.
      if (link?.kind === 'macvlan') keep(one, link);
      continue;
    }
    const description = `macvlan on ${parent.link.name}, ${[one.mac, ...cidrsOf(one)].join(', ')}`;
    if (link === undefined) {
      steps.push({ kind: 'create', desired: one, parentIndex: parent.link.index });
      differences.push({ item: `interface ${one.name}`, desired: description, observed: null, service_id });
    } else if (isWrongDevice(link, one, parent.link)) {
      // None of these can be changed on a live MACVLAN without a gap, so it is made anew.
      steps.push({ kind: 'delete', index: link.index });
      steps.push({ kind: 'create', desired: one, parentIndex: parent.link.index });
      differences.push({
        item: `interface ${one.name}`,
        desired: description,
        observed: `${link.kind ?? 'device'} on ${nameOf(observed.links, link.parentIndex)}, ${link.mac}${link.macvlanMode === undefined ? '' : ', not in bridge mode'}`,
        service_id,
      });
    } else keep(one, link);
  }
  const sources = planSources(
    yield* mapping(kept, ({ one, link }) => ({
      one,
      routing: sourceRouting(one, link.index, observed.defaultRoutes),
    })),
    observed.sources,
  );
  const answering =
    observed.answers === null ? undefined : yield* planAnswers([...wanted.values()], observed.answers);
  return {
    steps,
    answers: answering?.differences.length === 0 ? undefined : answering,
    sources,
    defaultRoutes: observed.defaultRoutes,
    differences: [...differences, ...(answering?.differences ?? []), ...sources.differences],
    problems,
  };
}

const isWrongDevice = (link: Link, one: DesiredInterface, parent: Link): boolean =>
  link.kind !== 'macvlan' ||
  link.macvlanMode !== undefined ||
  link.mac !== one.mac ||
  !standsOn(link, parent);

const nameOf = (links: readonly Link[], index: number | undefined): string =>
  links.find((link) => link.index === index)?.name ?? 'nothing';
