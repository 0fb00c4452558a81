import type { Nft, NftTable } from '../contract.ts';

/** The tables of other programs that see IP packets. */
export const listForeignTables = async (
  nft: Pick<Nft, 'listTables'>,
): Promise<readonly Pick<NftTable, 'family' | 'name'>[]> =>
  (await nft.listTables()).flatMap(({ family, name }) =>
    !name.startsWith('arctic') && (family === 'inet' || family === 'ip' || family === 'ip6')
      ? [{ family, name }]
      : [],
  );
