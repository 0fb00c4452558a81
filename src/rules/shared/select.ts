import type { DesiredFirewall, StepHead as Head, RouteClass } from '../../../projections/desired/contract.ts';
import { skipsLinkLocal } from '../../../projections/desired/precedence.ts';
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  goTo,
  jumpTo,
  loadFragmentOffset,
  loadMeta,
  loadPayload,
  lookupMap,
  lookupSet,
  maskBytes,
  maskRegister,
  matchFamily,
  matchL4Protocol,
  notInSet,
  storeMeta,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { textOfAddress } from '../../kernel/rt/cidr.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { LINK_LOCAL } from '../../vocabulary/net/route-choice.ts';

/**
 * How a packet's route is found: one map a class of plain routes (a pair of prefix lengths at one priority), a few maps of pieces
 * a class of narrowed routes, and one rule a map, in order of evaluation. Every table of ours that classifies has these two chains.
 */
export type ClassHead = Head & {
  readonly spared?: readonly Head[];
  readonly pieces?: readonly Head[];
  readonly cells?: readonly Head[];
  /** The class holds the routes of the peer behind this device. It has sets instead of maps, unless `isMap`. */
  readonly device?: string;
  readonly isMap?: true;
} & Pick<RouteClass, 'kept' | 'home'>;

/** One map. `head` describes its key. */
export interface Lookup {
  readonly of: ClassHead;
  readonly head: Head;
}

export const lookupsOf = (classes: readonly ClassHead[]): readonly Lookup[] =>
  classes.flatMap((of) => (of.pieces ?? (of.narrowed ? [] : [of])).map((head) => ({ of, head })));

/** The same text while the chains for these classes stay the same. */
export const shapeOf = (classes: readonly ClassHead[]): string =>
  lookupsOf(classes)
    .map((one) =>
      [
        mapName(one),
        ...[...(one.of.spared ?? []), ...(one.of.cells ?? [])].map(className),
        JSON.stringify([one.of.kept, one.of.home]),
      ].join('+'),
    )
    .join();

/** `m4_s16_d24`: IPv4, source /16 and destination /24; a side that is not looked at is left out. Narrowed routes have `n`, and routes within the table of sites `_site`. */
export function className({
  family,
  source_length,
  dest_length,
  narrowed,
  site_length,
  device,
  isMap,
}: ClassHead): string {
  const source = source_length === null ? '' : `_s${source_length}`;
  const dest = dest_length === null ? '' : `_d${dest_length}`;
  const site = site_length === undefined ? '' : `_site${site_length === dest_length ? '' : site_length}`;
  return `${device ? `${device}_${isMap ? 'keep_' : ''}` : ''}${narrowed ? 'n' : 'm'}${family === 'ipv4' ? 4 : 6}${source}${dest}${site}`;
}

/** Of pieces `n4_d16_in24_port12`: the class, the length of an excepted cell, and the rest of the key. */
export function mapName({ of, head: { dest_length, reads } }: Lookup): string {
  const cell = dest_length === of.dest_length ? '' : `_in${dest_length}`;
  return `${className(of)}${cell}${reads === undefined ? '' : `_${typeof reads === 'number' ? 'port' : ''}${reads}`}`;
}

/** The cells of one length, such as `n4_d16_except24`. */
export const cellsName = (one: Head, cells: Head): string => `${className(one)}_except${cells.dest_length}`;

/** The inverse of `className` and `addressesOf`; undefined for a key that is no plain route. */
export function routeOfKey(
  set: string,
  key: string,
): Record<'source_cidr' | 'dest_cidr', string | null> | undefined {
  const [, family, source, dest] = /^m([46])(?:_s(\d+))?(?:_d(\d+))?(?:_site\d*)?$/.exec(set) ?? [];
  const digits = family === '4' ? 8 : 32;
  const sides = [source, dest].filter((length) => length !== undefined).length;
  if (family === undefined || key.length !== digits * sides) return undefined;
  const cidr = (length: string | undefined, at: number): string | null =>
    length === undefined ? null : `${textOfAddress(key.slice(at, at + digits))}/${length}`;
  return { source_cidr: cidr(source, 0), dest_cidr: cidr(dest, source === undefined ? 0 : digits) };
}

export const FAMILIES = ['ipv4', 'ipv6'] as const;
export const familiesWith = (hasIpv6: boolean): readonly IpFamily[] => (hasIpv6 ? FAMILIES : ['ipv4']);

/** Whether a service that enters here may carry IPv6. One with an interface carries whatever arrives there. */
export const entersIpv6 = ({ classes, services }: Pick<DesiredFirewall, 'classes' | 'services'>): boolean =>
  classes.some((one) => one.family === 'ipv6') || services.some((one) => one.interface_name !== null);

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

export const ICMP_HEADER = 8;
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

/** The length of an IP header without options, and the place of its protocol. */
export const HEADERS = { ipv4: { size: 20, protocol: 9 }, ipv6: { size: 40, protocol: 6 } } as const;
const IPV6_FRAGMENT = '2c';

/** The ports are not in their usual place: the packet is a later fragment, or the quoted one has options or a fragment header. */
function matchHidden(family: IpFamily, view: View): readonly NftExpression[] {
  if (view !== 'quote') return [...loadFragmentOffset(family), compare('!=', '0000')];
  return family === 'ipv4'
    ? [loadPayload('transport', ICMP_HEADER, 1), compare('!=', '45')]
    : [loadPayload('transport', ICMP_HEADER + HEADERS.ipv6.protocol, 1), compare('==', IPV6_FRAGMENT)];
}

/** The part of a key behind the addresses. An answer has the route's port as its source. */
function loadTraffic(head: Head, view: View): readonly NftExpression[] {
  const { family, reads } = head;
  if (reads === undefined) return [];
  const slot = (addressTypes(head).length * ADDRESSES[family].length) / 4;
  const { size, protocol } = HEADERS[family];
  const quotedAt = ICMP_HEADER + (reads === 'hidden' && family === 'ipv6' ? size : protocol);
  const first = view === 'quote' ? loadPayload('transport', quotedAt, 1, slot) : loadMeta('l4proto', slot);
  if (typeof reads !== 'number') return [first];
  const portAt = { packet: 2, answer: 0, quote: ICMP_HEADER + size }[view];
  const mask = reads === 16 ? [] : [maskRegister(maskBytes(reads, 4).slice(0, 4), slot + 1)];
  return [first, loadPayload('transport', portAt, 2, slot + 1), ...mask];
}

/** The packet is in no smaller cell. The masks get shorter, so one load serves them all. */
function outsideOfCells({ of, head }: Lookup, view: View): readonly NftExpression[] {
  const { length } = ADDRESSES[of.family];
  const slot = of.source_length === null ? 0 : length / 4;
  return (of.cells ?? [])
    .filter((cells) => (cells.dest_length ?? 0) > (head.dest_length ?? 0))
    .flatMap((cells, at) => [
      ...(at === 0 ? loadKey(cells, view) : [maskRegister(maskBytes(cells.dest_length ?? 0, length), slot)]),
      notInSet(cellsName(of, cells)),
    ]);
}

/** Matches a packet that a route of the map claims, and leaves the route's mark in the first register. */
export function matchClass(one: Lookup, view: View): readonly NftExpression[] {
  const { of, head } = one;
  return [
    ...(head.reads === 'hidden' ? matchHidden(of.family, view) : []),
    ...(skipsLinkLocal(of) ? matchDestination(LINK_LOCAL[of.family], view, '!=') : []),
    ...(of.spared ?? []).flatMap((spared) => [...loadKey(spared, view), notInSet(sparedName(of, spared))]),
    ...outsideOfCells(one, view),
    ...loadKey(head, view),
    ...loadTraffic(head, view),
    (of.device && !of.isMap ? lookupSet : lookupMap)(mapName(one)),
  ];
}

/** The first register behind the longest key: two IPv6 addresses, and for a piece its protocol and port. */
const behindKey = ({ of }: Lookup): number => (of.narrowed ? 12 : 8);

/** Leaves a map's value in the first register, for a further lookup. It passes through the packet's mark, because `nft list` crashes otherwise. */
export const peek = (find: readonly NftExpression[], spare: number): readonly NftExpression[] => [
  loadMeta('mark', spare),
  ...find,
  storeMeta('mark'),
  loadMeta('mark'),
  storeMeta('mark', spare),
];

/** Matches as the map's own rule does, and leaves the packet's mark alone. */
export const peekClass = (one: Lookup, view: View): readonly NftExpression[] =>
  peek(matchClass(one, view), behindKey(one));

/** One rule for each map. They leave the packet's mark alone. */
export const ifRouted = (
  classes: readonly ClassHead[],
  view: View,
  then: NftExpression,
): readonly NftRule[] =>
  lookupsOf(classes).map((one) => ({
    comment: `${view === 'packet' ? 'on' : 'against'} a route, ${describeClass(one)}`,
    expressions: [...matchFamily(one.of.family), ...peekClass(one, view), then],
  }));

type RulesAhead = (one: Lookup, view: View) => readonly NftRule[];

/**
 * One rule a map; the first that finds the packet's addresses in its map marks it and returns. `condition` is asked only
 * of a packet that a map has; it must leave the first register alone, which holds the mark. `ahead` gives the rules that
 * precede the rule of a map.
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
      ...lookupsOf(classes.filter((one) => one.family === family))
        .flatMap((one) => [
          ...ahead(one, view),
          {
            comment: describeClass(one),
            expressions: [...matchClass(one, view), ...condition, storeMeta('mark'), verdict('return')],
          },
        ])
        .map((rule) => ({ ...rule, expressions: [...matchFamily(family), ...rule.expressions] })),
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

export const keyTypesOf = (head: Head): NftSet['keyTypes'] => [
  ...addressTypes(head),
  ...(head.reads === undefined ? [] : (['inet_proto'] as const)),
  ...(typeof head.reads === 'number' ? (['inet_service'] as const) : []),
];

function addressTypes({ family, source_length, dest_length }: Head): NftSet['keyTypes'] {
  const address = family === 'ipv4' ? 'ipv4_addr' : 'ipv6_addr';
  return source_length !== null && dest_length !== null ? [address, address] : [address];
}

/** The traffic that skips a class: one set for each prefix length of the local networks, such as `m4_d8_local24`. */
export const sparedName = (one: Head, spared: Head): string =>
  `${className(one)}_${spared.source_length === one.source_length ? 'local' : 'own'}${spared.dest_length}`;

/** Two masked loads rather than one: a mask of 4 bytes has a fast path in the kernel, and 16 bytes are the most one can have. */
export function loadKey({ family, source_length, dest_length }: ClassHead, view: View): NftExpression[] {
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

export function describeClass(one: Lookup): string {
  const { family, source_length, dest_length, narrowed } = one.of;
  const sides = [
    source_length === null ? undefined : `source /${source_length}`,
    dest_length === null ? undefined : `destination /${dest_length}`,
  ];
  return `${family} ${sides.filter((side) => side !== undefined).join(', ')}${narrowed ? `, narrowed (${mapName(one)})` : ''}`;
}

/** Matches a packet whose destination is in the network, which has the packet's family. Null is any. */
export function matchDestination(
  cidr: Cidr | null,
  view: View,
  operator: '==' | '!=' = '==',
): readonly NftExpression[] {
  if (cidr === null || prefixLength(cidr) === 0) return [];
  return [
    loadAddress(familyOf(cidr), 'dest', view),
    maskRegister(maskBytes(prefixLength(cidr), ADDRESSES[familyOf(cidr)].length)),
    compare(operator, addressHex(cidr)),
  ];
}
