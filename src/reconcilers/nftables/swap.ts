import type { Nft, NftChain, NftCommit, NftTable } from '../../kernel/contract.ts';
import type { SecondLook } from '../../rules/shared/table-frame.ts';

/**
 * The kernel makes a transaction visible at once, but a packet may be between two hooks, or between a rule and its map, at
 * that moment: it has passed the new table's chain too early and meets the old one's maps too late, and nothing has
 * captured it: one of 10,000 connections, when a table was replaced 1,000 times under them. So a table that takes another's
 * place looks at every packet a second time, behind both, until the packets that were under way have left.
 */

/** Far longer than a packet takes through the hooks, ms. */
export const UNDER_WAY_MS = 50;

/** The chains that repeat those of the table, each one step behind. */
const secondLookOf = (table: NftTable, looks: SecondLook): readonly NftChain[] =>
  table.chains.flatMap(({ name, base, rules }) => {
    const decided = looks[table.name]?.[name];
    return base && decided
      ? {
          name: `${name}_again`,
          base: { ...base, priority: base.priority + 1 },
          rules: [...decided, ...rules],
        }
      : [];
  });

/** Puts the table in the place of one that is there, so that no packet slips between the two. */
export async function swapTable(
  nft: Pick<Nft, 'replaceTable' | 'changeTable'>,
  table: NftTable,
  looks: SecondLook,
  pause: (ms: number) => Promise<void>,
  lock?: { readonly generation: number },
): Promise<NftCommit> {
  const again = secondLookOf(table, looks);
  const commit = await nft.replaceTable({ ...table, chains: [...table.chains, ...again] }, lock);
  if (again.length === 0) return commit;
  await pause(UNDER_WAY_MS);
  return nft.changeTable(
    table,
    again.map(({ name }) => ({ kind: 'delete-chain', chain: name })),
    lock && { generation: commit.generation },
  );
}
