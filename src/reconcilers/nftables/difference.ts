import { isDeepStrictEqual } from 'node:util';
import type {
  NftChain,
  NftChange,
  NftComparison,
  NftElement,
  NftSet,
  NftTable,
} from '../../kernel/contract.ts';
import {
  pairElements,
  type RouteElement,
  type RouteMap,
  type RouteMaps,
} from '../../rules/shared/route-maps.ts';
import type { TableFrame } from '../../rules/shared/table-frame.ts';
import { forEachOf, type Work } from '../../scheduling/slices.ts';
import type { Difference } from '../contract.ts';
import type { ElementNames } from './element-names.ts';

export type TableId = Pick<NftTable, 'family' | 'name'>;

export type TableStep =
  | { readonly kind: 'remove' | 'create' | 'replace'; readonly table: TableFrame }
  | { readonly kind: 'change'; readonly table: TableFrame; readonly changes: readonly NftChange[] };

/** Past this share of the elements a whole replacement is cheaper than single steps. */
const REPLACE_SHARE = 0.5;
/** Differences of one table from which further elements are only counted. */
const MOST_NAMED = 1_000;
const itemOf = ({ family, name }: TableId): string => `table ${family} ${name}`;

/** A table in the kernel. Its maps of routes hold `maps`, apart from the `deviations`. */
export interface HeldTable {
  readonly frame: TableFrame;
  readonly maps: RouteMaps;
  readonly deviations: NftComparison['deviations'];
}

/** Splits a table that was compared with these maps into them and its frame. */
export function heldOf(
  table: NftTable,
  deviations: NftComparison['deviations'],
  expected: RouteMaps,
): HeldTable {
  const maps = new Map<string, RouteMap>();
  const sets: NftSet[] = [];
  for (const set of table.sets) {
    const map = expected.get(set.name);
    if (map !== undefined && describeType(map) === describeType(set)) maps.set(map.name, map);
    else sets.push(set);
  }
  return { frame: { ...table, sets }, maps, deviations };
}

function* toSet({ name, keyTypes, dataType, elements: all }: RouteMap): Work<NftSet> {
  const elements: NftElement[] = [];
  yield* forEachOf(all.values(), (element) => elements.push(element));
  return { name, keyTypes, ...(dataType && { dataType }), elements };
}

/** The table as one transaction writes it. */
export function* wholeTable(frame: TableFrame, maps: RouteMaps): Work<NftTable> {
  const sets = [...frame.sets];
  for (const map of maps.values()) sets.push(yield* toSet(map));
  return { ...frame, sets };
}

/** Undefined if the kernel holds the desired table. */
export function* compareTables(
  desired: TableFrame | undefined,
  held: HeldTable | undefined,
  maps: RouteMaps,
  names: ElementNames,
): Work<{ readonly step: TableStep; readonly differences: readonly Difference[] } | undefined> {
  if (desired === undefined)
    return (
      held && {
        step: { kind: 'remove', table: held.frame },
        differences: [{ item: itemOf(held.frame), desired: null, observed: 'present' }],
      }
    );
  if (held === undefined)
    return {
      step: { kind: 'create', table: desired },
      differences: [{ item: itemOf(desired), desired: 'present', observed: null }],
    };

  const steps = new Steps(names);
  const { differences } = steps;
  let whole = false;
  if (desired !== held.frame) {
    if (compareHeads(desired, held.frame, differences)) whole = true;
    if (compareChains(desired.chains, held.frame.chains, differences, steps)) whole = true;
    if (yield* compareSets(desired.sets, held.frame.sets, steps)) whole = true;
  }
  if (yield* compareMaps(maps, held, steps)) whole = true;
  if (differences.length === 0) return undefined;
  const size = [...maps.values()].reduce((sum, map) => sum + map.elements.size, 0);
  return whole || steps.elements > Math.max(100, size * REPLACE_SHARE)
    ? { step: { kind: 'replace', table: desired }, differences }
    : { step: { kind: 'change', table: desired, changes: steps.inOrder() }, differences };
}

type ElementPair = readonly [held: RouteElement | undefined, wanted: RouteElement | undefined];

/** The steps for one table, and the differences that they remove. */
class Steps {
  readonly differences: Difference[] = [];
  readonly #addSets: NftChange[] = [];
  readonly addChains: NftChange[] = [];
  readonly rules: NftChange[] = [];
  readonly deleteChains: NftChange[] = [];
  readonly deleteSets: NftChange[] = [];
  elements = 0;
  readonly #elementChanges: NftChange[] = [];
  readonly #names: ElementNames;

  constructor(names: ElementNames) {
    this.#names = names;
  }

  addSet(set: NftSet): void {
    this.differences.push({
      item: `map ${set.name}`,
      desired: `${set.elements.length} elements`,
      observed: null,
    });
    this.#addSets.push({ kind: 'add-set', set });
    this.elements += set.elements.length;
  }

  /** An element that gets another value is deleted, then added. */
  *changeElements(set: string, pairs: Iterable<ElementPair>): Work {
    const names = this.#names;
    const remove: NftElement[] = [];
    const add: NftElement[] = [];
    let count = 0;
    yield* forEachOf(pairs, ([held, wanted]) => {
      const element = wanted ?? held;
      if (
        element === undefined ||
        (held && wanted && held.data === wanted.data && held.comment === wanted.comment)
      )
        return;
      if (held) remove.push(held);
      if (wanted) add.push(wanted);
      if (this.differences.length >= MOST_NAMED) count += 1;
      else
        this.differences.push({
          ...names.of(set, element),
          desired: wanted ? names.value(wanted.data) : null,
          observed: held
            ? `${names.value(held.data)}${held.data === wanted?.data ? ', with another comment' : ''}`
            : null,
        });
    });
    if (count > 0)
      this.differences.push({
        item: `map ${set}`,
        desired: 'as configured',
        observed: `${count} more elements differ`,
        count,
      });
    if (remove.length > 0) this.#elementChanges.push({ kind: 'delete-elements', set, elements: remove });
    if (add.length > 0) this.#elementChanges.push({ kind: 'add-elements', set, elements: add });
    this.elements += remove.length + add.length;
  }

  /** The same for two lists in any order. */
  *replaceElements(set: string, held: readonly NftElement[], wanted: readonly NftElement[]): Work {
    const left = new Map<string, NftElement>();
    yield* forEachOf(held, (element) => left.set(element.key, element));
    function* pairs(): Generator<ElementPair> {
      for (const element of wanted) {
        yield [left.get(element.key), element];
        left.delete(element.key);
      }
      for (const element of left.values()) yield [element, undefined];
    }
    yield* this.changeElements(set, pairs());
  }

  /** Sets and chains are added before the rules that use them, and deleted after those. */
  inOrder(): readonly NftChange[] {
    return [
      ...this.#addSets,
      ...this.#elementChanges,
      ...this.addChains,
      ...this.rules,
      ...this.deleteChains,
      ...this.deleteSets,
    ];
  }
}

function compareHeads(desired: TableFrame, observed: TableFrame, differences: Difference[]): boolean {
  const flags = (table: TableFrame): string =>
    [table.owned ? 'owner' : '', table.persist ? 'persist' : ''].filter(Boolean).join(', ') || 'none';
  if (flags(desired) === flags(observed)) return false;
  differences.push({
    item: `${itemOf(desired)} flags`,
    desired: flags(desired),
    observed: flags(observed),
  });
  return true;
}

/** True when only a whole replacement will do. */
function compareChains(
  desired: readonly NftChain[],
  observed: readonly NftChain[],
  differences: Difference[],
  steps: Steps,
): boolean {
  let whole = false;
  const held = new Map(observed.map((chain) => [chain.name, chain]));
  for (const chain of desired) {
    const other = held.get(chain.name);
    held.delete(chain.name);
    if (other === undefined || !isDeepStrictEqual(chain.base, other.base)) {
      differences.push({
        item: `chain ${chain.name}`,
        desired: describeBase(chain),
        observed: other ? describeBase(other) : null,
      });
      // A hook would be at work before its rules are.
      if (chain.base || other) whole = true;
      steps.addChains.push({ kind: 'add-chain', chain: { name: chain.name } });
    } else if (!compareRules(chain, other, differences)) continue;
    steps.rules.push({ kind: 'replace-rules', chain: chain.name, rules: chain.rules });
  }
  for (const chain of held.values()) {
    differences.push({ item: `chain ${chain.name}`, desired: null, observed: describeBase(chain) });
    if (chain.base) whole = true;
    // It may jump to another chain that goes.
    steps.rules.push({ kind: 'replace-rules', chain: chain.name, rules: [] });
    steps.deleteChains.push({ kind: 'delete-chain', chain: chain.name });
  }
  return whole;
}

const describeBase = ({ base }: NftChain): string =>
  base ? `${base.type} hook ${base.hook} priority ${base.priority} policy ${base.policy}` : 'present';

/** Says which rules are missing, foreign or out of place; true when any is. */
function compareRules(desired: NftChain, observed: NftChain, differences: Difference[]): boolean {
  if (isDeepStrictEqual(desired.rules, observed.rules)) return false;
  const left = [...observed.rules];
  let named = false;
  for (const rule of desired.rules) {
    const at = left.findIndex((other) => isDeepStrictEqual(other, rule));
    if (at >= 0) {
      left.splice(at, 1);
      continue;
    }
    const changed = left.findIndex((other) => other.comment === rule.comment);
    if (changed >= 0) left.splice(changed, 1);
    differences.push({
      item: `chain ${desired.name} rule "${rule.comment}"`,
      desired: 'present',
      observed: changed >= 0 ? 'altered' : null,
    });
    named = true;
  }
  for (const rule of left) {
    differences.push({
      item: `chain ${desired.name} rule ${rule.comment === '' ? 'without comment' : `"${rule.comment}"`}`,
      desired: null,
      observed: rule.expressions.map((expression) => expression.name).join(' '),
    });
    named = true;
  }
  if (!named)
    differences.push({
      item: `chain ${desired.name}`,
      desired: 'rules in order',
      observed: 'rules out of order',
    });
  return true;
}

/** True when only a whole replacement will do. */
function* compareSets(desired: readonly NftSet[], observed: readonly NftSet[], steps: Steps): Work<boolean> {
  const { differences } = steps;
  let whole = false;
  const held = new Map(observed.map((set) => [set.name, set]));
  for (const set of desired) {
    const other = held.get(set.name);
    held.delete(set.name);
    if (other === undefined) steps.addSet(set);
    else if (describeType(set) !== describeType(other)) {
      differences.push({
        item: `map ${set.name}`,
        desired: describeType(set),
        observed: describeType(other),
      });
      whole = true;
    } else yield* steps.replaceElements(set.name, other.elements, set.elements);
  }
  for (const set of held.values()) {
    differences.push({ item: `map ${set.name}`, desired: null, observed: `${set.elements.length} elements` });
    // A set of another's making may hang on things we cannot name.
    if (set.flags === undefined) steps.deleteSets.push({ kind: 'delete-set', set: set.name });
    else whole = true;
  }
  return whole;
}

const describeType = (set: Omit<NftSet, 'elements'>): string =>
  `${set.keyTypes.join(' . ')}${set.dataType ? ` : ${set.dataType}` : ''}${set.flags ? ` flags ${set.flags}` : ''}`;

/** Repairs the deviations, then follows the changes of routes. True when only a whole replacement will do. */
function* compareMaps(maps: RouteMaps, held: HeldTable, steps: Steps): Work<boolean> {
  for (const { set, foreign, missing } of held.deviations)
    if (maps.has(set)) yield* steps.replaceElements(set, foreign, missing);
  for (const map of maps.values()) {
    const before = held.maps.get(map.name);
    if (before === undefined) steps.addSet(yield* toSet(map));
    else if (before !== map) yield* steps.changeElements(map.name, pairElements(before, map));
  }
  for (const { name, elements } of held.maps.values()) {
    if (maps.has(name)) continue;
    steps.differences.push({ item: `map ${name}`, desired: null, observed: `${elements.size} elements` });
    steps.deleteSets.push({ kind: 'delete-set', set: name });
  }
  // A set of another kind has the name of a map.
  return held.frame.sets.some((set) => maps.has(set.name));
}
