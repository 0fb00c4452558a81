import type { NftRule, NftSet, NftTable } from '../../kernel/contract.ts';
import { canonicalTable } from '../../kernel/nft/canonical.ts';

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

/**
 * By table and base chain, the chains that look at every packet again just after their table has replaced another
 * (reconcilers/nftables/swap.ts). The rules come first there, and end the work on a packet that the first look has decided.
 */
export type SecondLook = Readonly<Record<string, Readonly<Record<string, readonly NftRule[]>>>>;
