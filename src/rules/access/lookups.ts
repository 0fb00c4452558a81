/**
 * Compiles access rules of one action into maps with exact keys, so the cost of a connection does not depend on their number. Pure.
 *
 * Each combination of prefix lengths and kind of port range has one map, whose value is the rule's counter. A rule with many networks
 * on both sides would fill the maps with their product. Its longer lists are tested apart from the key, once for all rules that share them.
 */

import type { PolicyRule } from '../../../projections/access/policy.ts';
import type { Reading } from '../../../projections/desired/contract.ts';
import { keyOfTraffic, portBlocks } from '../../../projections/desired/pieces.ts';
import { sha256 } from '../../../projections/digest.ts';
import type { IpFamily, NftElement, NftExpression, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  interfaceNameBytes,
  loadMeta,
  loadPayload,
  lookupMap,
  maskBytes,
  maskRegister,
  matchFamily,
  outsideOfRange,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { type AddressRange, rangesOf } from '../../vocabulary/net/ranges.ts';
import { protocolsOf } from '../../vocabulary/net/route-choice.ts';
import { deviceName } from '../shared/devices.ts';
import { networkSets } from '../shared/network-sets.ts';
import { ADDRESSES, FAMILIES, loadAddress } from '../shared/select.ts';
import { counterOf } from './counters.ts';

type View = 'packet' | 'answer';

/** A rule whose senders are networks, or the marks of tunnels. */
export interface Row extends Pick<PolicyRule, 'key' | 'protocol' | 'ports' | 'destinations'> {
  readonly senders: readonly Cidr[] | readonly number[];
}

/** Each test matches a packet of one map, and leaves the counter of its rule in the first register. */
export interface Lookups {
  readonly sets: readonly NftSet[];
  readonly tests: readonly {
    readonly name: string;
    readonly family: IpFamily;
    readonly match: readonly NftExpression[];
  }[];
}

/** The most elements that one rule puts into the maps of a family, unless its ports alone need more. */
const MAX_ELEMENTS = 512;
/** A side with more prefix lengths, such as `internet`, would need too many maps. */
const MAX_LENGTHS = 4;
/** A rule has room for 128 expressions. */
const MAX_RANGES = 24;
const NAME_WORDS = 4;

/** One part of a key. Parts with the same `shape` are read from a packet in the same way. */
interface Part {
  readonly shape: string;
  readonly key: string;
}
interface Side extends Part {
  /** The prefix length; absent for the name of a tunnel. */
  readonly length?: number;
  /** Of a list: the packet must also pass one of these tests, which may need the sets. */
  readonly tests?: readonly (readonly NftExpression[])[];
  readonly sets?: readonly NftSet[];
}

function sideOf(one: Cidr | number): Side {
  return typeof one === 'number'
    ? { shape: 'peer', key: interfaceNameBytes(deviceName(one)) }
    : { shape: String(prefixLength(one)), key: addressHex(one), length: prefixLength(one) };
}

/** The address lies between the first and the last one of the ranges, and in none of their gaps. */
function matchRanges(
  ranges: readonly AddressRange[],
  family: IpFamily,
  side: 'source' | 'dest',
): readonly NftExpression[] {
  const moved = (hex: string, by: bigint): string =>
    (BigInt(`0x${hex}`) + by).toString(16).padStart(hex.length, '0');
  return [
    loadAddress(family, side),
    ...ranges.flatMap(([first, last], at) => {
      const next = ranges[at + 1];
      return [
        ...(at === 0 ? [compare('>=', first)] : []),
        next ? outsideOfRange(moved(last, 1n), moved(next[0], -1n)) : compare('<=', last),
      ];
    }),
  ];
}

function listOf(networks: readonly Cidr[], family: IpFamily, side: 'source' | 'dest'): Side {
  const shape = `list_${sha256(networks.join()).slice(0, 12)}`;
  const any = { shape, key: '00'.repeat(ADDRESSES[family].length), length: 0 };
  const ranges = rangesOf(networks);
  if (ranges.length <= MAX_RANGES) return { ...any, tests: [matchRanges(ranges, family, side)] };
  const { sets, lookups } = networkSets(
    `access_${shape}`,
    networks.map((cidr) => ({ cidr })),
  );
  return { ...any, sets, tests: lookups(side).map(({ match }) => match) };
}

function trafficOf(row: Row, family: IpFamily): readonly (Part & { readonly reads?: Reading })[] {
  const protocols = protocolsOf(row, family);
  if (protocols.length === 0) return [{ shape: 'any', key: '' }];
  const blocks = row.ports === null ? [{ bits: 'protocol', port: 0 } as const] : [...portBlocks([row])];
  return protocols.flatMap((protocol) =>
    blocks.map(({ bits, port }) => ({
      shape: typeof bits === 'number' ? `port${bits}` : bits,
      key: keyOfTraffic(bits, protocol, port),
      reads: bits,
    })),
  );
}

function sidesOf(
  row: Row,
  family: IpFamily,
  kinds: number,
  view: View,
): readonly [readonly Side[], readonly Side[]] {
  const inFamily = (one: Cidr | number): boolean => typeof one === 'number' || familyOf(one) === family;
  const all = [[...row.senders].filter(inFamily), row.destinations.filter(inFamily)] as const;
  const isList = all.map((one) => new Set(one.map((each) => sideOf(each).shape)).size > MAX_LENGTHS);
  const size = (): number => all.reduce((product, one, at) => product * (isList[at] ? 1 : one.length), kinds);
  for (const at of all[0].length > all[1].length ? ([0, 1] as const) : ([1, 0] as const))
    isList[at] ||= size() > MAX_ELEMENTS && all[at].length > 1 && typeof all[at][0] === 'string';
  const sides = (at: 0 | 1) =>
    isList[at]
      ? [listOf(all[at] as Cidr[], family, (at === 0) === (view === 'packet') ? 'source' : 'dest')]
      : all[at].map(sideOf);
  return [sides(0), sides(1)];
}

interface Shape {
  readonly family: IpFamily;
  readonly sender: Side;
  readonly destination: Side;
  readonly reads: Reading | undefined;
}

function loadKey({ family, sender, destination, reads }: Shape, view: View): readonly NftExpression[] {
  const bytes = ADDRESSES[family].length;
  const address = (side: 'source' | 'dest', length: number, slot: number) => [
    loadAddress(family, side, view, slot),
    ...(length === bytes * 8 ? [] : [maskRegister(maskBytes(length, bytes), slot)]),
  ];
  const second = sender.length === undefined ? NAME_WORDS : bytes / 4;
  const third = second + bytes / 4;
  return [
    ...(sender.length === undefined ? [loadMeta('iifname')] : address('source', sender.length, 0)),
    ...address('dest', destination.length ?? 0, second),
    ...(reads === undefined ? [] : [loadMeta('l4proto', third)]),
    ...(typeof reads === 'number' ? [loadPayload('transport', view === 'packet' ? 2 : 0, 2, third + 1)] : []),
    ...(typeof reads === 'number' && reads < 16
      ? [maskRegister(maskBytes(reads, 4).slice(0, 4), third + 1)]
      : []),
  ];
}

const keyTypesOf = ({ family, sender, reads }: Shape): NftSet['keyTypes'] => [
  sender.length === undefined ? 'ifname' : `${family}_addr`,
  `${family}_addr`,
  ...(reads === undefined ? [] : (['inet_proto'] as const)),
  ...(typeof reads === 'number' ? (['inet_service'] as const) : []),
];

/**
 * The names of the maps begin with `prefix`. Of two rules with the same key, the first is counted. With `answer`, the tests match
 * the replies to the rules' connections, and use the same maps.
 */
export function compileLookups(prefix: string, rows: readonly Row[], view: View = 'packet'): Lookups {
  const maps = new Map<string, Shape & { readonly elements: Map<string, NftElement> }>();
  for (const family of FAMILIES)
    for (const row of rows) {
      // Most rules have no sender of a given kind or family.
      if (!row.senders.some((one) => typeof one === 'number' || familyOf(one) === family)) continue;
      const data = hostWord(counterOf(row.key));
      const kinds = trafficOf(row, family);
      const [senders, destinations] = sidesOf(row, family, kinds.length, view);
      for (const sender of senders)
        for (const destination of destinations)
          for (const { shape, key: rest, reads } of kinds) {
            const name = [prefix, family, sender.shape, destination.shape, shape].join('_');
            const map = maps.get(name) ?? { family, sender, destination, reads, elements: new Map() };
            maps.set(name, map);
            const key = sender.key + destination.key + rest;
            if (!map.elements.has(key)) map.elements.set(key, { key, data });
          }
    }
  return {
    sets: [...maps].flatMap(([name, map]): NftSet[] => [
      { name, keyTypes: keyTypesOf(map), dataType: 'mark', elements: [...map.elements.values()] },
      ...[map.sender, map.destination].flatMap(({ sets = [] }) => sets),
    ]),
    tests: [...maps].flatMap(([name, map]) =>
      (map.sender.tests ?? [[]]).flatMap((source) =>
        (map.destination.tests ?? [[]]).map((destination) => ({
          name,
          family: map.family,
          match: [
            ...matchFamily(map.family),
            ...source,
            ...destination,
            ...loadKey(map, view),
            lookupMap(name),
          ],
        })),
      ),
    ),
  };
}
