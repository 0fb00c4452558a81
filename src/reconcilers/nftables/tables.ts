/** Observes, plans and commits the nftables tables of one reconciler. They share their maps of routes. */

import { KernelError, type Nft, type NftChain, type NftSet, type NftTable } from '../../kernel/contract.ts';
import type { RouteMaps } from '../../rules/shared/route-maps.ts';
import type { SecondLook, TableFrame } from '../../rules/shared/table-frame.ts';
import { isTally } from '../../rules/shared/tally.ts';
import { inSlices, type Work } from '../../scheduling/slices.ts';
import type { Difference, ObserveScope } from '../contract.ts';
import {
  compareTables,
  type HeldTable,
  heldOf,
  type TableId,
  type TableStep,
  wholeTable,
} from './difference.ts';
import type { ElementNames } from './element-names.ts';
import { explainRefusal } from './refusal.ts';
import { swapTable } from './swap.ts';

export interface Ruleset {
  readonly frames: readonly TableFrame[];
  readonly maps: RouteMaps;
  readonly names: ElementNames;
  /** The name of a table that stays as it is, if the kernel has it. */
  readonly kept?: string | undefined;
}

export interface ObservedTables {
  readonly generation: number;
  readonly held: readonly HeldTable[];
}

export interface TablesPlan {
  readonly ruleset: Ruleset;
  readonly generation: number;
  /** False if the tables are owned, so that no foreign commit can outdate the plan. */
  readonly locks: boolean;
  readonly steps: readonly TableStep[];
  readonly differences: readonly Difference[];
}

export interface TablesDeps {
  readonly nft: Nft;
  /** Takes the place of the chain with its name just before that chain's table is replaced. */
  readonly beforeSwap?: NftChain;
  /** Completes the keys that a table takes over from the one that it replaces. */
  readonly afterCopy?: (table: NftTable) => NftTable;
  /** A new table has this set's elements. They expire, so they are no part of its frame. */
  readonly initialSet?: NftSet;
  /** Waits that many milliseconds. */
  readonly pause: (ms: number) => Promise<void>;
}

const areOwned = ({ held }: ObservedTables): boolean =>
  held.length > 0 && held.every(({ frame }) => frame.owned === true);

const inPlace = ({ frames, maps, kept }: Ruleset, generation: number): ObservedTables | undefined =>
  kept === undefined
    ? { generation, held: frames.map((frame) => ({ frame, maps, deviations: [] })) }
    : undefined;

/** The table with the elements that rules have put into its sets in the kernel, or into those of `only`. A copy could not count. */
export async function withTimedKeys(nft: Nft, table: NftTable, only?: readonly string[]): Promise<NftTable> {
  const sets: NftSet[] = [];
  for (const set of table.sets) {
    const isRead = set.timeoutMs !== undefined && !isTally(set) && (only?.includes(set.name) ?? true);
    sets.push(isRead ? { ...set, elements: await nft.timedKeys(table, set) } : set);
  }
  return { ...table, sets };
}

export function createTables(
  ids: readonly TableId[],
  secondLook: SecondLook,
  { nft, pause, beforeSwap, afterCopy = (table) => table, initialSet }: TablesDeps,
) {
  let applied: ObservedTables | undefined;

  async function isUntouched(tables: ObservedTables): Promise<boolean> {
    if (await nft.isOursSince(tables.generation)) return true;
    if (!areOwned(tables)) return false;
    for (const { frame } of tables.held) if (!(await nft.ownsTable(frame.family, frame.name))) return false;
    return true;
  }

  async function commit(step: TableStep, maps: RouteMaps, lock: { readonly generation: number } | undefined) {
    if (step.kind === 'remove') return nft.deleteTable(step.table.family, step.table.name);
    if (step.kind === 'change') {
      // A change needs only the types of the sets.
      const types = Array.from(maps.values(), (map) => ({ ...map, elements: [] }));
      try {
        return await nft.changeTable(
          { ...step.table, sets: [...step.table.sets, ...types] },
          step.changes,
          lock,
        );
      } catch (error) {
        // A replacement succeeds where a single step fails, unless the plan is outdated.
        if (!(error instanceof KernelError) || error.code === 'ESTALE') throw error;
      }
    }
    const table = await inSlices(wholeTable(step.table, maps));
    if (step.kind === 'create') {
      const sets = table.sets.map((set) => (set.name === initialSet?.name ? initialSet : set));
      return nft.replaceTable({ ...table, sets }, lock);
    }
    if (beforeSwap && table.chains.some(({ name }) => name === beforeSwap.name)) {
      const change = { kind: 'replace-rules', chain: beforeSwap.name, rules: beforeSwap.rules } as const;
      // The old table may lack that chain.
      await nft.changeTable(table, [change], lock).catch(() => undefined);
    }
    return swapTable(nft, afterCopy(await withTimedKeys(nft, table)), secondLook, pause, lock);
  }

  return {
    /** The tables as the last pass left them; undefined while the kernel may differ. */
    applied: () => applied,

    forget(): void {
      applied = undefined;
    },

    async observe(scope: ObserveScope, maps: RouteMaps): Promise<ObservedTables> {
      let generation = await nft.generation();
      const known = applied;
      if (scope === 'notice' && known && (await isUntouched(known))) return { ...known, generation };
      applied = undefined;
      const held: HeldTable[] = [];
      for (const [index, { family, name }] of ids.entries()) {
        const read = await nft.compareTable(family, name, maps);
        // A foreign commit between two reads may have changed the earlier table, unless it is owned.
        if (index === 0 || areOwned({ generation, held })) generation = read.generation;
        if (read.table !== undefined) held.push(heldOf(read.table, read.deviations, maps));
      }
      return { generation, held };
    },

    *plan(ruleset: Ruleset, observed: ObservedTables): Work<TablesPlan> {
      const steps: TableStep[] = [];
      const differences: Difference[] = [];
      for (const id of ids) {
        const wanted = ruleset.frames.find(({ name }) => name === id.name);
        const held = observed.held.find(({ frame }) => frame.name === id.name);
        if (held !== undefined && id.name === ruleset.kept) continue;
        const comparison = yield* compareTables(wanted, held, ruleset.maps, ruleset.names);
        if (comparison === undefined) continue;
        steps.push(comparison.step);
        differences.push(...comparison.differences);
      }
      const { generation } = observed;
      applied = steps.length === 0 ? inPlace(ruleset, generation) : undefined;
      return { ruleset, generation, locks: !areOwned(observed), steps, differences };
    },

    async apply({ ruleset, generation, locks, steps }: TablesPlan): Promise<void> {
      let latest = { generation };
      try {
        for (const step of steps) latest = await commit(step, ruleset.maps, locks ? latest : undefined);
      } catch (error) {
        throw explainRefusal(error, ruleset.maps, ruleset.names);
      }
      applied = inPlace(ruleset, latest.generation);
    },
  };
}
