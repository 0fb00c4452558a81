/**
 * Tells what a change does to traffic. Pure.
 *
 * A flow can only change its fate if a changed rule takes it in one of the two states. So the search starts from the flows of each
 * changed rule, and follows them from every entry through the hubs, first in one state and then in the other. A flow that meets
 * several changed rules is reported by the first one only.
 *
 * The access rules apply on top of that fate. The flows of changed access rules are followed too, unless their routes changed.
 */

import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import {
  EFFECT_KINDS,
  type Effect,
  type EffectKind,
  type Fate,
  type FateChange,
  type Named,
} from '../../src/vocabulary/effect.ts';
import { bitsOf } from '../../src/vocabulary/net/cidr.ts';
import { MOST_HUBS } from '../../src/vocabulary/net/hubs.ts';
import type { RuleBox } from '../access/boxes.ts';
import { shares } from '../access/entry.ts';
import { isDeliveredAtHub } from '../desired/hub-action.ts';
import { coverageOf, type LocalNetwork } from '../desired/local-networks.ts';
import { changedBoxes, underRules } from './access.ts';
import { type SiteTally, tallySites } from './between-sites.ts';
import { type Box, contains, flowsOf, intersection } from './box.ts';
import { kindOf } from './fate.ts';
import { focused } from './focus.ts';
import { inside, outside, type Region, regionOf } from './region.ts';
import { isSameRoute, isSameService, type RoutedService, type Routing } from './routing.ts';
import { candidatesFor, type Rule, type Table, tableOf, takenBy, unclaimed } from './rules.ts';

/** By host. Only a host knows its own networks. */
export type Networks = ReadonlyMap<string, readonly Omit<LocalNetwork, 'interface' | 'address'>[]>;

export const LIMITS = {
  changes: 200,
  exceptions: 20,
  /** Of the work. It takes a few seconds, and suffices to delete a service with 100,000 routes. */
  steps: 500_000,
};

type Side = 0 | 1;
const SIDES = [0, 1] as const;
type Pair<Item> = readonly [before: Item, after: Item];

interface Host {
  readonly tables: Pair<Table>;
  /** The rules that only one state has. */
  readonly changed: Pair<ReadonlySet<Rule>>;
}

/** Some flows on their way through one state. */
interface Trace {
  readonly region: Region;
  readonly rules: readonly Rule[];
  /** They have met the rule that the search started from. */
  readonly hasMet: boolean;
}

/** Takes every set of flows whose fate differs, with the rules that took it before. No limit applies. */
export type Observer = (change: {
  readonly kind: EffectKind;
  readonly region: Region;
  readonly rules: readonly Rule[];
}) => unknown;

const exitOf = ({ service }: Rule): string | undefined => service.exits[0]?.id;

/** @param hubs the number of hubs up to this rule, its own included */
const refuses = (rule: Rule, hubs: number): boolean =>
  exitOf(rule) === undefined || hubs > MOST_HUBS || (hubs > 0 && rule.isKept);

function fateOf(rules: readonly Rule[]): Fate {
  return {
    outcome: rules.length === 0 ? 'direct' : rules.some(refuses) ? 'refused' : 'carried',
    hops: rules.map(({ route, service: { service, exits, on_failure, use_standby } }) => ({
      service,
      route: route.id,
      exits,
      on_failure,
      ...(use_standby === false && { use_standby }),
    })),
  };
}

/** The flows of a hub's rule that the hub delivers itself. */
function keptAtHub(rule: Rule, sender: string): readonly Box[] {
  const { service, isKept, home } = rule;
  const match = { leadsBack: exitOf(rule) === sender, isKept, on_failure: service.on_failure };
  return isDeliveredAtHub(match) || !service.isChained ? [rule] : home;
}

function isSame(before: readonly RoutedService[], after: readonly RoutedService[]): boolean {
  const isTwin = (was: RoutedService, is: RoutedService | undefined): boolean =>
    is !== undefined &&
    isSameService(was, is) &&
    was.isAtHub === is.isAtHub &&
    was.routes.length === is.routes.length &&
    was.routes.every((route, at) => isSameRoute(route, is.routes[at]));
  return before.length === after.length && before.every((was, at) => isTwin(was, after[at]));
}

class Search {
  readonly counts = Object.fromEntries(EFFECT_KINDS.map((kind) => [kind, 0])) as Record<EffectKind, number>;
  readonly changes: FateChange[] = [];
  /** The hosts whose networks were needed, those with changes first. */
  readonly hosts = new Map<string, Host>();
  readonly entries: ReadonlyMap<string, Named>;
  readonly tally: SiteTally;
  /** The services by their first exit. */
  readonly #feeders: Pair<ReadonlyMap<string | undefined, readonly RoutedService[]>>;
  readonly #services: Pair<ReadonlyMap<string, readonly RoutedService[]>>;
  readonly #networks: Networks;
  readonly #limits: typeof LIMITS;
  readonly #observe: Observer | undefined;

  constructor(
    before: Routing,
    after: Routing,
    networks: Networks,
    limits: typeof LIMITS,
    observe?: Observer,
  ) {
    const byEntry = (state: Routing) => Map.groupBy(state, ({ entry }) => entry.id);
    const byExit = (state: Routing) =>
      Map.groupBy(
        state.filter(({ routes }) => routes.length > 0),
        ({ exits }) => exits[0]?.id,
      );
    this.#feeders = [byExit(before), byExit(after)];
    this.#services = [byEntry(before), byEntry(after)];
    this.entries = new Map([...before, ...after].map(({ entry }) => [entry.id, entry]));
    this.tally = tallySites(new Map([...before, ...after].map(({ entry, site }) => [entry.id, site])));
    this.#networks = networks;
    this.#limits = limits;
    this.#observe = observe;
  }

  /** @param ruled by entry, the flows of the changed access rules */
  *run(ruled: ReadonlyMap<string, readonly RuleBox[]>): Work {
    const touched: (readonly [string, Host])[] = [];
    for (const id of this.entries.keys()) {
      if (!isSame(this.#servicesAt(id, 0), this.#servicesAt(id, 1)))
        touched.push([id, yield* this.#host(id)]);
      yield;
    }
    // The traffic that a state loses comes first, in case the work is ended.
    for (const side of SIDES)
      for (const [id, { tables, changed }] of touched) {
        for (const start of changed[side]) {
          yield;
          const entries = yield* this.#entriesOf(id, side, start);
          for (const region of yield* takenBy(tables[side], start, regionOf(start)))
            for (const entry of entries) yield* this.#compare(entry, start, region);
        }
      }
    for (const [entry, boxes] of ruled)
      for (const { region } of yield* shares(boxes)) yield* this.#compare(entry, undefined, region);
  }

  #servicesAt = (id: string, side: Side): readonly RoutedService[] => this.#services[side].get(id) ?? [];

  *#host(id: string): Work<Host> {
    const known = this.hosts.get(id);
    if (known !== undefined) return known;
    const own = this.#networks.get(id) ?? [];
    const coverage = coverageOf(own.map((network) => ({ interface: '', address: '', ...network })));
    const before = yield* tableOf(this.#servicesAt(id, 0), coverage);
    const after = yield* tableOf(this.#servicesAt(id, 1), coverage, before);
    const changed = [new Set<Rule>(), new Set<Rule>()] as const;
    yield* forEachOf(before.items, (rule) => changed[0].add(rule));
    yield* forEachOf(after.items, (rule) => changed[0].delete(rule) || changed[1].add(rule));
    const host: Host = { tables: [before, after], changed };
    this.hosts.set(id, host);
    return host;
  }

  /** A host, and all whose routes can bring it flows of the box. Every branch reaches every other, but only with that site's networks. */
  *#entriesOf(id: string, side: Side, box: Box): Work<ReadonlySet<string>> {
    const found = new Set([id]);
    for (const hub of found)
      for (const { entry } of this.#feeders[side].get(hub) ?? []) {
        if (found.has(entry.id)) continue;
        const rules = yield* (yield* this.#host(entry.id)).tables[side].overlapping(box);
        if (rules.some((rule) => exitOf(rule) === hub)) found.add(entry.id);
      }
    return found;
  }

  /** @param start undefined for the flows of a changed access rule */
  *#compare(entry: string, start: Rule | undefined, region: Region): Work {
    const accessOf = (side: Side) => this.#servicesAt(entry, side)[0]?.access;
    for (const was of yield* this.#follow(0, entry, start, { region, rules: [], hasMet: !start }))
      for (const is of yield* this.#follow(1, entry, start, { ...was, rules: [] })) {
        const routed = [fateOf(was.rules), fateOf(is.rules)] as const;
        if (!is.hasMet || (kindOf(...routed) === undefined) !== (start === undefined)) continue;
        const isToSite = [was, is].some(({ rules }) => rules[0]?.route.dest_site_id != null);
        for (const [part, before] of yield* underRules(accessOf(0), is.region, routed[0]))
          for (const [piece, after] of yield* underRules(accessOf(1), part, routed[1]))
            this.#note(entry, piece, was.rules, [before, after], isToSite);
      }
  }

  /** Divides the flows of a trace by their way from this host on. All of them are flows that `start` takes. */
  *#follow(side: Side, id: string, start: Rule | undefined, trace: Trace): Work<readonly Trace[]> {
    if (!this.#services[side].has(id)) return [trace];
    yield;
    const { tables, changed } = yield* this.#host(id);
    if (start && changed[side].has(start))
      return yield* this.#take(side, start, start, { ...trace, hasMet: true });
    const traces = (yield* unclaimed(tables[side], trace.region)).map((region) => ({ ...trace, region }));
    for (const rule of yield* candidatesFor(tables[side], trace.region)) {
      yield;
      if (!trace.hasMet && changed[side].has(rule)) continue;
      for (const region of yield* takenBy(tables[side], rule, trace.region))
        for (const one of yield* this.#take(side, rule, start, { ...trace, region })) traces.push(one);
    }
    return traces;
  }

  *#take(side: Side, rule: Rule, start: Rule | undefined, trace: Trace): Work<readonly Trace[]> {
    const sender = trace.rules.at(-1)?.service.entry.id;
    const kept = sender === undefined ? [] : keptAtHub(rule, sender);
    const delivered: Trace[] = [];
    for (const box of kept) {
      const region = yield* inside(trace.region, box);
      if (region !== undefined) delivered.push({ ...trace, region });
    }
    const region = yield* outside(trace.region, kept);
    if (region === undefined) return delivered;
    const onward = { ...trace, region, rules: [...trace.rules, rule] };
    const exit = refuses(rule, trace.rules.length) ? undefined : exitOf(rule);
    return delivered.concat(exit === undefined ? onward : yield* this.#follow(side, exit, start, onward));
  }

  /** The flows end at a gateway whose site has just got their destination, so they go to its LAN. */
  #isTaken(id: string, { box }: Region): boolean {
    const owns = (side: Side) =>
      this.#servicesAt(id, side)[0]?.declared.own.some((cidr) => box.dest.startsWith(bitsOf(cidr)));
    return owns(1) === true && !owns(0);
  }

  #note(
    entry: string,
    region: Region,
    rules: readonly Rule[],
    [before, after]: Pair<Fate>,
    isToSite: boolean,
  ): void {
    let kind = kindOf(before, after);
    const exit = after.hops.at(-1)?.exits[0]?.id;
    if (kind === 'unencrypted' && this.#isTaken(exit ?? entry, region)) kind = exit ? 'moved' : undefined;
    if (kind === undefined) return;
    this.#observe?.({ kind, region, rules });
    this.tally.note(kind, entry, [before, after], isToSite);
    if (this.counts[kind]++ >= this.#limits.changes) return;
    const { box, holes } = region;
    const first = holes.items.slice(0, this.#limits.exceptions).map((hole) => intersection(hole, box));
    const except = first.filter(
      (one, at) => !first.some((other, i) => contains(other, one) && (i < at || !contains(one, other))),
    );
    this.changes.push({
      kind,
      entry: this.entries.get(entry) as Named,
      ...flowsOf(box),
      except: except.map(flowsOf),
      except_count: except.length + holes.items.length - first.length,
      before,
      after,
    });
  }
}

/** The flows whose fate differs between two states, at every entry. */
export function* effectOf(
  before: Routing,
  after: Routing,
  networks: Networks,
  limits = LIMITS,
  observe?: Observer,
): Work<Effect> {
  const [was, is] = [before, after].map((state) => Map.groupBy(state, ({ entry }) => entry.id));
  const ruled = new Map<string, readonly RuleBox[]>();
  for (const [entry, [service]] of is ?? []) {
    ruled.set(entry, changedBoxes(was?.get(entry)?.[0]?.access, service?.access));
    yield;
  }
  const destinations = new Set([...ruled.values()].flatMap((boxes) => boxes.map(({ dest }) => dest)));
  const search = new Search(...(yield* focused(before, after, [...destinations])), networks, limits, observe);
  const work = search.run(ruled);
  let steps = 0;
  for (; steps < limits.steps && !work.next().done; steps += 1) yield;
  return {
    complete: steps < limits.steps,
    counts: search.counts,
    changes: search.changes
      .sort((a, b) => EFFECT_KINDS.indexOf(a.kind) - EFFECT_KINDS.indexOf(b.kind))
      .slice(0, limits.changes),
    between_sites: search.tally.result(),
    unknown_networks: [...search.hosts.keys()].flatMap((id) =>
      networks.has(id) ? [] : (search.entries.get(id) ?? []),
    ),
  };
}
