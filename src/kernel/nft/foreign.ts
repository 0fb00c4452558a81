import type { Nft, NftTable } from '../contract.ts';

/** By their exact names: an operator's table may begin with `arctic` too. */
const OURS = new Set([
  'inet arctic',
  'inet arctic_iptun',
  'inet arctic_guard',
  'inet arctic_gap',
  'inet arctic_lines',
]);

/** The tables of other programs that see IP packets. */
export const listForeignTables = async (
  nft: Pick<Nft, 'listTables'>,
): Promise<readonly Pick<NftTable, 'family' | 'name'>[]> =>
  (await nft.listTables()).flatMap(({ family, name, dormant }) =>
    !dormant &&
    !OURS.has(`${family} ${name}`) &&
    (family === 'inet' || family === 'ip' || family === 'ip6' || family === 'netdev')
      ? [{ family, name }]
      : [],
  );
