import type { ClassHead as Head, RouteClass } from '../../../projections/desired/contract.ts';
import type { NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  jumpTo,
  loadPayload,
  lookupMap,
  maskBytes,
  maskRegister,
  matchFamily,
  notInSet,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { textOfAddress } from '../../kernel/rt/cidr.ts';

/**
 * How a packet's route is found: one map a class of routes (a pair of prefix lengths at one priority), one rule a map, in
 * order of evaluation. Every table of ours that classifies has these two chains.
 */
export type ClassHead = Head & { readonly spared?: readonly Head[] };

/** The same text while the chains for these classes stay the same. */
export const shapeOf = (classes: readonly ClassHead[]): string =>
  classes.map((one) => [className(one), ...(one.spared ?? []).map(className)].join('+')).join();

/** `m4_s16_d24`: IPv4, source /16 and destination /24; a side that is not looked at is left out. */
export function className({ family, source_length, dest_length }: ClassHead): string {
  const source = source_length === null ? '' : `_s${source_length}`;
  const dest = dest_length === null ? '' : `_d${dest_length}`;
  return `m${family === 'ipv4' ? 4 : 6}${source}${dest}`;
}

/** The inverse of `className` and `addressesOf`; undefined for a key that is no route. */
export function routeOfKey(
  set: string,
  key: string,
): Record<'source_cidr' | 'dest_cidr', string | null> | undefined {
  const [, family, source, dest] = /^m([46])(?:_s(\d+))?(?:_d(\d+))?$/.exec(set) ?? [];
  const digits = family === '4' ? 8 : 32;
  const sides = [source, dest].filter((length) => length !== undefined).length;
  if (family === undefined || key.length !== digits * sides) return undefined;
  const cidr = (length: string | undefined, at: number): string | null =>
    length === undefined ? null : `${textOfAddress(key.slice(at, at + digits))}/${length}`;
  return { source_cidr: cidr(source, 0), dest_cidr: cidr(dest, source === undefined ? 0 : digits) };
}

function selectName(family: RouteClass['family']): string {
  return family === 'ipv4' ? 'sel4' : 'sel6';
}

/** Hands a packet to the chain of its family, which marks it and returns. */
export const byFamily: readonly NftRule[] = (['ipv4', 'ipv6'] as const).map((family) => ({
  comment: `routes of ${family}`,
  expressions: [...matchFamily(family), jumpTo(selectName(family))],
}));

/** Source and destination in the network header: offset and length (RFC 791, RFC 8200). */
export const ADDRESSES = {
  ipv4: { length: 4, source: 12, dest: 16 },
  ipv6: { length: 16, source: 8, dest: 24 },
} as const;

export const loadSource = (family: RouteClass['family']): NftExpression =>
  loadPayload('network', ADDRESSES[family].source, ADDRESSES[family].length);

/** Matches a packet that a route of the class claims, and leaves the route's mark in the first register. */
export const matchClass = (one: ClassHead): readonly NftExpression[] => [
  ...(one.spared ?? []).flatMap((spared) => [...loadKey(spared), notInSet(sparedName(one, spared))]),
  ...loadKey(one),
  lookupMap(className(one)),
];

/**
 * One rule a class; the first that finds the packet's addresses in its map marks it and returns. `condition` is asked only
 * of a packet that a map has; it must leave the first register alone, which holds the mark. `ahead` gives the rules that
 * precede the rule of a class.
 */
export const selectChains = (
  classes: readonly ClassHead[],
  condition: readonly NftExpression[] = [],
  ahead: (one: ClassHead) => readonly NftRule[] = () => [],
): readonly NftChain[] =>
  (['ipv4', 'ipv6'] as const).map((family) => ({
    name: selectName(family),
    rules: classes
      .filter((one) => one.family === family)
      .flatMap((one) => [
        ...ahead(one),
        {
          comment: describeClass(one),
          expressions: [...matchClass(one), ...condition, storeMeta('mark'), verdict('return')],
        },
      ]),
  }));

export function keyTypesOf({ family, source_length, dest_length }: ClassHead): NftSet['keyTypes'] {
  const address = family === 'ipv4' ? 'ipv4_addr' : 'ipv6_addr';
  return source_length !== null && dest_length !== null ? [address, address] : [address];
}

/** The traffic that skips a class: one set for each prefix length of the local networks, such as `m4_d8_local24`. */
export const sparedName = (one: Head, spared: Head): string => `${className(one)}_local${spared.dest_length}`;

/** Two masked loads rather than one: a mask of 4 bytes has a fast path in the kernel, and 16 bytes are the most one can have. */
function loadKey({ family, source_length, dest_length }: ClassHead): NftExpression[] {
  const { length, source, dest } = ADDRESSES[family];
  const load = (offset: number, prefix: number, slot: number): NftExpression[] => [
    loadPayload('network', offset, length, slot),
    ...(prefix === length * 8 ? [] : [maskRegister(maskBytes(prefix, length), slot)]),
  ];
  const first = source_length === null ? [] : load(source, source_length, 0);
  const second = dest_length === null ? [] : load(dest, dest_length, source_length === null ? 0 : length / 4);
  return [...first, ...second];
}

export function describeClass({ family, source_length, dest_length }: ClassHead): string {
  const sides = [
    source_length === null ? undefined : `source /${source_length}`,
    dest_length === null ? undefined : `destination /${dest_length}`,
  ];
  return `${family} ${sides.filter((side) => side !== undefined).join(', ')}`;
}
