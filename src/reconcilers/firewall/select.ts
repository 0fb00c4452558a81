import type { ClassHead as Head, RouteClass } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  jumpTo,
  loadMeta,
  loadPayload,
  lookupMap,
  maskBytes,
  maskRegister,
  matchFamily,
  matchL4Protocol,
  notInSet,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { textOfAddress } from '../../kernel/rt/cidr.ts';

/**
 * How a packet's route is found: one map a class of routes (a pair of prefix lengths at one priority), one rule a map, in
 * order of evaluation. Every table of ours that classifies has these two chains.
 */
export type ClassHead = Head & { readonly spared?: readonly Head[] } & Pick<RouteClass, 'kept'>;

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

export const FAMILIES = ['ipv4', 'ipv6'] as const;

/**
 * Where a route's source and destination are read: in the packet, in an answer, or in the answer that an ICMP error quotes. Such an
 * error holds the answer's payload, so it belongs to that route whichever router has sent it.
 */
export type View = 'packet' | 'answer' | 'quote';

const selectName = (family: IpFamily, view: View = 'packet'): string =>
  `${view === 'packet' ? 'sel' : view}${family === 'ipv4' ? 4 : 6}`;

/** Hands a packet to the chain of its family, which marks it and returns. */
export const byFamily: readonly NftRule[] = FAMILIES.map((family) => ({
  comment: `routes of ${family}`,
  expressions: [...matchFamily(family), jumpTo(selectName(family))],
}));

/** Source and destination in the network header: offset and length (RFC 791, RFC 8200). */
export const ADDRESSES = {
  ipv4: { length: 4, source: 12, dest: 16 },
  ipv6: { length: 16, source: 8, dest: 24 },
} as const;

const ICMP_HEADER = 8;
/** The types of RFC 792 and RFC 4443. */
export const ICMP = {
  ipv4: {
    protocol: 1,
    echoRequest: '08',
    errors: [
      ['03', '05'],
      ['0b', '0c'],
    ],
  },
  ipv6: { protocol: 58, echoRequest: '80', errors: [['01', '7f']] },
} as const;

export const ifIcmpError = (family: IpFamily, then: readonly NftExpression[]): readonly NftRule[] =>
  ICMP[family].errors.map(([first, last]) => ({
    comment: `ICMP errors from type ${Number.parseInt(first, 16)}, ${family}`,
    expressions: [
      ...matchL4Protocol(ICMP[family].protocol),
      ...matchFamily(family),
      loadPayload('transport', 0, 1),
      compare('>=', first),
      compare('<=', last),
      ...then,
    ],
  }));

export function loadAddress(
  family: IpFamily,
  side: 'source' | 'dest',
  view: View = 'packet',
  slot = 0,
): NftExpression {
  const { length, source, dest } = ADDRESSES[family];
  const offset = (side === 'source') === (view === 'packet') ? source : dest;
  return view === 'quote'
    ? loadPayload('transport', ICMP_HEADER + offset, length, slot)
    : loadPayload('network', offset, length, slot);
}

/** Matches a packet that a route of the class claims, and leaves the route's mark in the first register. */
const matchClass = (one: ClassHead, view: View): readonly NftExpression[] => [
  ...(one.spared ?? []).flatMap((spared) => [...loadKey(spared, view), notInSet(sparedName(one, spared))]),
  ...loadKey(one, view),
  lookupMap(className(one)),
];

/** The first register behind a key of two IPv6 addresses. */
const BEHIND_KEY = 8;

/** The same for a further lookup. The value passes through the packet's mark, because `nft list` crashes on a direct lookup of it. */
export const peekClass = (one: ClassHead, view: View): readonly NftExpression[] => [
  loadMeta('mark', BEHIND_KEY),
  ...matchClass(one, view),
  storeMeta('mark'),
  loadMeta('mark'),
  storeMeta('mark', BEHIND_KEY),
];

type RulesAhead = (one: ClassHead, view: View) => readonly NftRule[];

/**
 * One rule a class; the first that finds the packet's addresses in its map marks it and returns. `condition` is asked only
 * of a packet that a map has; it must leave the first register alone, which holds the mark. `ahead` gives the rules that
 * precede the rule of a class.
 */
export const selectChains = (
  classes: readonly ClassHead[],
  condition: readonly NftExpression[] = [],
  ahead: RulesAhead = () => [],
  view: View = 'packet',
): readonly NftChain[] =>
  FAMILIES.map((family) => ({
    name: selectName(family, view),
    rules: [
      ...classes
        .filter((one) => one.family === family)
        .flatMap((one) => [
          ...ahead(one, view),
          {
            comment: describeClass(one),
            expressions: [...matchClass(one, view), ...condition, storeMeta('mark'), verdict('return')],
          },
        ]),
      ...(view === 'packet'
        ? []
        : [{ comment: 'by its own addresses', expressions: [goTo(selectName(family))] }]),
    ],
  }));

/** Like `byFamily`, for packets of any protocol. It needs `classifyChains`. */
export const classify: NftRule = { comment: 'routes', expressions: [jumpTo('classify')] };

export const classifyChains = (
  classes: readonly ClassHead[],
  condition?: readonly NftExpression[],
  ahead?: RulesAhead,
): readonly NftChain[] => [
  {
    name: 'classify',
    rules: [
      ...FAMILIES.flatMap((family) => ifIcmpError(family, [goTo(selectName(family, 'quote'))])),
      ...byFamily,
    ],
  },
  ...selectChains(classes, condition, ahead),
  ...selectChains(classes, condition, ahead, 'quote'),
];

export function keyTypesOf({ family, source_length, dest_length }: ClassHead): NftSet['keyTypes'] {
  const address = family === 'ipv4' ? 'ipv4_addr' : 'ipv6_addr';
  return source_length !== null && dest_length !== null ? [address, address] : [address];
}

/** The traffic that skips a class: one set for each prefix length of the local networks, such as `m4_d8_local24`. */
export const sparedName = (one: Head, spared: Head): string => `${className(one)}_local${spared.dest_length}`;

/** Two masked loads rather than one: a mask of 4 bytes has a fast path in the kernel, and 16 bytes are the most one can have. */
function loadKey({ family, source_length, dest_length }: ClassHead, view: View): NftExpression[] {
  const { length } = ADDRESSES[family];
  const load = (side: 'source' | 'dest', prefix: number, slot: number): NftExpression[] => [
    loadAddress(family, side, view, slot),
    ...(prefix === length * 8 ? [] : [maskRegister(maskBytes(prefix, length), slot)]),
  ];
  const first = source_length === null ? [] : load('source', source_length, 0);
  const second =
    dest_length === null ? [] : load('dest', dest_length, source_length === null ? 0 : length / 4);
  return [...first, ...second];
}

export function describeClass({ family, source_length, dest_length }: ClassHead): string {
  const sides = [
    source_length === null ? undefined : `source /${source_length}`,
    dest_length === null ? undefined : `destination /${dest_length}`,
  ];
  return `${family} ${sides.filter((side) => side !== undefined).join(', ')}`;
}
