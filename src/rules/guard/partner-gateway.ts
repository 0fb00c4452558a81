/**
 * The guard's rules for a site with two gateways. One gateway decrypts a packet for the other's LAN address, and sends it over the LAN.
 * The receiver would take it for a direct connection, and answer over its uplink, unencrypted. So a packet from another site passes
 * only if its answer would leave by the same interface. Pure.
 */
import type { Cidr } from '../../../events/brand.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import { jumpTo, matchNoReversePath, verdict } from '../../kernel/nft/expressions.ts';
import { networkSets } from '../shared/network-sets.ts';

const CHAIN = 'from_partner';

/** `rules` are for packets that came out of no tunnel. */
export function compilePartnerCheck(remote: readonly Cidr[]): {
  readonly sets: readonly NftSet[];
  readonly rules: readonly NftRule[];
  readonly chains: readonly NftChain[];
  /** Matches a packet that `rules` leave alone. Undefined if there are none. */
  readonly notRemote: ((family: IpFamily) => readonly NftExpression[]) | undefined;
} {
  const { sets, ifSource, notSource } = networkSets(
    'remote',
    remote.map((cidr) => ({ cidr })),
  );
  const drop = {
    comment: 'its answer would take another interface',
    expressions: [...matchNoReversePath(), verdict('drop')],
  };
  return {
    sets,
    notRemote: remote.length === 0 ? undefined : notSource,
    rules: ifSource(jumpTo(CHAIN)),
    chains: remote.length === 0 ? [] : [{ name: CHAIN, rules: [drop] }],
  };
}
