import type { NftChain, NftRule, NftSet, NftTable } from '../../kernel/contract.ts';
import { canonicalTable } from '../../kernel/nft/canonical.ts';
import { usesCtLabels } from '../../kernel/nft/expressions.ts';

/** A table without the maps of routes, which all our tables share. */
export type TableFrame = Omit<NftTable, 'sets'> & {
  /** Its sets besides those maps. */
  readonly sets: readonly NftSet[];
};

/** Everything but the maps of routes in the form it is read in. */
export function canonicalFrame(frame: TableFrame): TableFrame {
  const { sets, chains, ...head } = canonicalTable(frame);
  return { ...head, sets, chains };
}

/** By chain that is empty but while a table takes another's place: the one it repeats, behind what that one has decided. */
export type SecondLook = ReadonlyMap<
  string,
  { readonly repeats: string; readonly decided: readonly NftRule[] }
>;

/** A kernel without labels gets only the rules that rely on connection marks. */
export const forKernel = (chains: readonly NftChain[], hasLabels: boolean): readonly NftChain[] =>
  hasLabels
    ? chains
    : chains.map((chain) => ({
        ...chain,
        rules: chain.rules.filter(({ expressions }) => !expressions.some(usesCtLabels)),
      }));
