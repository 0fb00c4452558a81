import type { Cidr } from '../../../events/brand.ts';
import { groupBy } from '../../../events/group-by.ts';
import { addressHex, familyOf, prefixLength } from '../../../events/net/cidr.ts';
import type { NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  interfaceNameBytes,
  loadMeta,
  lookupSet,
  maskBytes,
  maskRegister,
  matchFamily,
} from '../../kernel/nft/expressions.ts';
import { deviceName } from './devices.ts';
import { ADDRESSES, loadAddress } from './select.ts';

/** One set for each family and prefix length, because a hub may have a thousand sites. `ifSource` gives one rule for each. */
export function networkSets(
  name: string,
  members: readonly { readonly cidr: Cidr; readonly tunnel?: number }[],
) {
  const groups = [...groupBy(members, ({ cidr }) => `${name}_${familyOf(cidr)}_${prefixLength(cidr)}`)].map(
    ([set, all]) => {
      const [{ cidr, tunnel }] = all as [(typeof all)[number]];
      const family = familyOf(cidr);
      const { length } = ADDRESSES[family];
      const match = [
        ...matchFamily(family),
        loadAddress(family, 'source'),
        maskRegister(maskBytes(prefixLength(cidr), length)),
        ...(tunnel === undefined ? [] : [loadMeta('iifname', length / 4)]),
        lookupSet(set),
      ];
      const keyTypes: NftSet['keyTypes'] = [
        `${family}_addr`,
        ...(tunnel === undefined ? [] : (['ifname'] as const)),
      ];
      const elements = all.map((one) => ({
        key:
          addressHex(one.cidr) + (one.tunnel === undefined ? '' : interfaceNameBytes(deviceName(one.tunnel))),
      }));
      return { set: { name: set, keyTypes, elements }, match };
    },
  );
  return {
    sets: groups.map(({ set }): NftSet => set),
    ifSource: (then: NftExpression): readonly NftRule[] =>
      groups.map(({ set, match }) => ({
        comment: `its source is in ${set.name}`,
        expressions: [...match, then],
      })),
  };
}
