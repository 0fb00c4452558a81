import type { IpFamily, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  hostWord,
  interfaceNameBytes,
  loadMeta,
  lookupSet,
  maskBytes,
  maskRegister,
  matchFamily,
  notInSet,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { deviceName } from './devices.ts';
import { ADDRESSES, type ClassHead, loadAddress, type View } from './select.ts';

/**
 * One set for each family and prefix length, because a hub may have a thousand sites. `ifSource` gives one rule for each.
 * A member with a tunnel matches the packets that came out of it, or with `mark` those that are marked for it.
 */
export function networkSets(
  name: string,
  members: readonly { readonly cidr: Cidr; readonly tunnel?: number }[],
  tunnelBy: 'ifname' | 'mark' = 'ifname',
) {
  const tunnelKey = (mark: number) =>
    tunnelBy === 'mark' ? hostWord(mark) : interfaceNameBytes(deviceName(mark));
  const groups = [
    ...Map.groupBy(members, ({ cidr }) => `${name}_${familyOf(cidr)}_${prefixLength(cidr)}`),
  ].map(([set, all]) => {
    const [{ cidr, tunnel }] = all as [(typeof all)[number]];
    const family = familyOf(cidr);
    const { length } = ADDRESSES[family];
    const keyAt = (side: 'source' | 'dest', view?: View) => [
      ...matchFamily(family),
      loadAddress(family, side, view),
      maskRegister(maskBytes(prefixLength(cidr), length)),
      ...(tunnel === undefined ? [] : [loadMeta(tunnelBy === 'mark' ? 'mark' : 'iifname', length / 4)]),
    ];
    const key = keyAt('source');
    const keyTypes: NftSet['keyTypes'] = [`${family}_addr`, ...(tunnel === undefined ? [] : [tunnelBy])];
    const elements = all.map((one) => ({
      key: addressHex(one.cidr) + (one.tunnel === undefined ? '' : tunnelKey(one.tunnel)),
    }));
    return { set: { name: set, keyTypes, elements }, family, key, keyAt, match: [...key, lookupSet(set)] };
  });
  return {
    sets: groups.map(({ set }): NftSet => set),
    /** A packet passes one of these tests if its source is in a set. */
    matches: groups.map(({ match }) => match),
    /** The same for either address. */
    lookups: (side: 'source' | 'dest') =>
      groups.map(({ set: { name }, family, keyAt }) => ({
        name,
        family,
        match: [...keyAt(side), lookupSet(name)],
      })),
    notSource: (of: IpFamily): readonly NftExpression[] =>
      groups.flatMap(({ set, family, key }) => (family === of ? [...key, notInSet(set.name)] : [])),
    /** The destination is in none of the networks that have the prefix length of this class of routes. */
    notDestination: ({ family, dest_length }: ClassHead, view: View): readonly NftExpression[] =>
      groups.flatMap(({ set, keyAt }) =>
        set.name === `${name}_${family}_${dest_length}` ? [...keyAt('dest', view), notInSet(set.name)] : [],
      ),
    ifSource: (then: NftExpression, view?: View): readonly NftRule[] =>
      groups.map(({ set, keyAt }) => ({
        comment: `its source is in ${set.name}`,
        expressions: [...keyAt('source', view), lookupSet(set.name), then],
      })),
  };
}

export type NetworkSets = ReturnType<typeof networkSets>;
