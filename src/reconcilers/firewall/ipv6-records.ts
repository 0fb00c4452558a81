import type { Nft } from '../../kernel/contract.ts';
import { GUARD_TABLE } from '../../rules/guard/table.ts';
import { timedSet } from '../../rules/state.ts';

/** An exit holds back the answers to a client long after the last route of IPv6 has gone, so its guard keeps those rules. */
export async function hasIpv6Records(nft: Pick<Nft, 'timedKeys'>): Promise<boolean> {
  for (const name of ['clients', 'own_addresses'] as const)
    if ((await nft.timedKeys(GUARD_TABLE, timedSet(name, 'ipv6', ['ipv6_addr']))).length > 0) return true;
  return false;
}
