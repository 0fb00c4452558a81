/** Sets and maps in which rules remember flows other than TCP by addresses, protocol and ports, apart from conntrack. Pure. */

import type { IpFamily, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  loadMeta,
  loadPayload,
  lookupMap,
  maskRegister,
  matchFamily,
  matchL4Protocol,
  portBytes,
  storeMeta,
} from '../../kernel/nft/expressions.ts';
import { type TimedSetName, timedSet } from '../state.ts';
import { ADDRESSES, FAMILIES, loadAddress } from './select.ts';

/** Linux gives clients their ports from here on, and other systems from a higher one. */
export const MIN_CLIENT_PORT = 32_768;
/** Conntrack reads the opener of these protocols from the packet. For all others it takes the first sender that it sees. */
export const WITH_OPENER = { ICMP: 1, TCP: 6, DCCP: 33, ICMPv6: 58, SCTP: 132 } as const;

export const flowSet = (name: TimedSetName, family: IpFamily, dataType?: 'mark' | 'inet_service'): NftSet =>
  timedSet(
    name,
    family,
    [`${family}_addr`, `${family}_addr`, 'inet_proto', 'inet_service', 'inet_service'],
    dataType,
  );

/** The register behind the longest key and value. */
const SPARE = 15;

/** Follows the load of a key. The value passes through the packet's mark, because `nft list` can print no other use of it. */
export const inMap = (map: string, slot = 0): readonly NftExpression[] => [
  loadMeta('mark', SPARE),
  lookupMap(map, slot),
  storeMeta('mark', slot),
  storeMeta('mark', SPARE),
];

/** Loads 0. `nft list` would print a constant in a key as "invalid type". */
export const loadNoPort = (slot: number): readonly NftExpression[] => [
  loadMeta('mark', slot),
  maskRegister('00000000', slot),
];

/** Loads the key of this packet, or that of its answer. */
export type Key = (of: 'packet' | 'answer') => readonly NftExpression[];

export function flowKey(family: IpFamily, isUdp: boolean): Key {
  const words = ADDRESSES[family].length / 4;
  const port = (offset: number, slot: number) =>
    isUdp ? [loadPayload('transport', offset, 2, slot)] : loadNoPort(slot);
  return (of) => [
    loadAddress(family, 'source', of),
    loadAddress(family, 'dest', of, words),
    loadMeta('l4proto', 2 * words),
    ...port(of === 'packet' ? 0 : 2, 2 * words + 1),
    ...port(of === 'packet' ? 2 : 0, 2 * words + 2),
  ];
}

/** The keys of each family, for UDP and for the protocols without ports. */
export const FORMS = FAMILIES.flatMap((family) =>
  [true, false].map((isUdp) => {
    const protocol = isUdp ? matchL4Protocol(17) : [loadMeta('l4proto'), compare('!=', '11')];
    return {
      family,
      isUdp,
      key: flowKey(family, isUdp),
      match: [...matchFamily(family), ...protocol],
      name: `${family}${isUdp ? '_udp' : ''}`,
    };
  }),
);

/** One rule for each form. */
export const forEachKey = (
  comment: string,
  act: (key: Key, family: IpFamily) => readonly NftExpression[],
): readonly NftRule[] =>
  FORMS.map(({ family, key, match, name }) => ({
    comment: `${comment}, ${name}`,
    expressions: [...match, ...act(key, family)],
  }));

/** Conntrack can only guess which end has begun such a flow. */
export const withoutOpener: readonly NftExpression[] = Object.values(WITH_OPENER).flatMap((protocol) => [
  loadMeta('l4proto'),
  compare('!=', protocol.toString(16).padStart(2, '0')),
]);

export const matchPort = (side: 'source' | 'dest', owner: 'client' | 'server'): readonly NftExpression[] => [
  loadPayload('transport', side === 'source' ? 0 : 2, 2),
  compare(owner === 'client' ? '>=' : '<', portBytes(MIN_CLIENT_PORT)),
];
