/**
 * The shortcut for the flows that no route concerns. Pure.
 *
 * It keeps no state. The rule itself has the addresses that routes may claim, and it changes in the same transaction as its table's
 * maps. So a new route ends the shortcut before the next packet, and a saved guard or a dead agent leaves no outdated verdict.
 */

import type { DesiredFirewall, RouteClass, TableRoute } from '../../../projections/desired/contract.ts';
import type { IpFamily, NftExpression, NftRule } from '../../kernel/contract.ts';
import {
  compare,
  hostWord,
  loadCt,
  maskRegister,
  matchCtLabels,
  matchFamily,
  matchInputInterface,
  outsideOfRange,
} from '../../kernel/nft/expressions.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { addressHex, familyOf, prefixLength } from '../../vocabulary/net/cidr.ts';
import { LABEL, MARK } from '../state.ts';
import { accept, notOurs } from './packets.ts';
import { ADDRESSES, FAMILIES, loadAddress } from './select.ts';
import { notOutOfTunnel, shortcut } from './shortcuts.ts';

type Side = 'source' | 'dest';
type Span = readonly [first: bigint, last: bigint];
/** Ranges of addresses, in hex. A packet whose addresses are in none of them matches no route. */
export type Routed = Readonly<Record<IpFamily, Readonly<Record<Side, readonly (readonly string[])[]>>>>;

/** Each costs every packet a comparison. Further ranges are joined, and the flows between them take the long way. */
const MAX_RANGES = 8;
const order = (a: bigint, b: bigint): number => (a < b ? -1 : Number(a > b));

/** Covers the spans with at most `limit`, and leaves the widest gaps out. */
function cover(spans: readonly Span[], limit: number): readonly Span[] {
  const sorted = spans.toSorted(([a], [b]) => order(a, b));
  const gaps: Span[] = [];
  let [first, last] = sorted[0] ?? [];
  if (first === undefined || last === undefined) return [];
  for (const [from, to] of sorted) {
    if (from > last + 1n) gaps.push([last, from]);
    if (to > last) last = to;
  }
  const widest = gaps.sort(([a, b], [c, d]) => order(d - c, b - a)).slice(0, limit - 1);
  const covering: Span[] = [];
  for (const [end, next] of widest.sort(([a], [b]) => order(a, b))) {
    covering.push([first, end]);
    first = next;
  }
  return [...covering, [first, last]];
}

/** Either side of a route bounds its traffic. A source rarely does so well, because it is a whole LAN. */
const sideOf = ({ source_length, dest_length }: RouteClass): Side =>
  source_length && !dest_length ? 'source' : 'dest';

function spanOf(hex: string, length: number): Span {
  const hosts = (1n << BigInt(4 * hex.length - length)) - 1n;
  return [BigInt(`0x${hex}`) & ~hosts, BigInt(`0x${hex}`) | hosts];
}

/** A change of a route replaces one block, and the others keep their spans. */
const spansOfBlocks = new WeakMap<readonly TableRoute[], readonly Span[]>();

function spansOf(one: RouteClass, block: readonly TableRoute[]): readonly Span[] {
  const known = spansOfBlocks.get(block);
  if (known !== undefined) return known;
  const digits = 2 * ADDRESSES[one.family].length;
  const isSource = sideOf(one) === 'source';
  const length = (isSource ? one.source_length : one.dest_length) ?? 0;
  const spans = block.map(({ addresses }) =>
    spanOf((isSource ? addresses.slice(0, digits) : addresses.slice(-digits)).padStart(digits, '0'), length),
  );
  const made = cover(spans, MAX_RANGES);
  spansOfBlocks.set(block, made);
  return made;
}

const spansIn = (family: IpFamily, networks: readonly Cidr[]): readonly Span[] =>
  networks.flatMap((cidr) =>
    familyOf(cidr) === family ? [spanOf(addressHex(cidr), prefixLength(cidr))] : [],
  );

const hexOf = (family: IpFamily, address: bigint): string =>
  address.toString(16).padStart(2 * ADDRESSES[family].length, '0');

/**
 * One test that every source in the networks passes, and few others do. It leaves out the `frequent` networks if it can.
 * The list is empty if no network has the family.
 */
export function maySourceBeIn(
  family: IpFamily,
  networks: readonly Cidr[],
  frequent: readonly Cidr[],
): readonly (readonly NftExpression[])[] {
  const spans = spansIn(family, networks);
  const ranges = cover(spans, MAX_RANGES);
  const [first, last] = [ranges[0]?.[0], ranges.at(-1)?.[1]];
  if (first === undefined || last === undefined) return [];
  const meets = (all: readonly Span[], [from, to]: Span) => all.some(([a, b]) => a <= to && from <= b);
  const gaps = [
    ...ranges.slice(1).map(([next], at): Span => [(ranges[at]?.[1] ?? 0n) + 1n, next - 1n]),
    ...spansIn(family, frequent).filter((one) => meets(ranges, one) && !meets(spans, one)),
  ].slice(0, 3 * MAX_RANGES);
  return [
    [
      ...matchFamily(family),
      loadAddress(family, 'source'),
      compare('>=', hexOf(family, first)),
      compare('<=', hexOf(family, last)),
      ...gaps.map(([from, to]) => outsideOfRange(hexOf(family, from), hexOf(family, to))),
    ],
  ];
}

/** `others`: more destinations whose packets the rules must see. */
function routedOf(classes: readonly RouteClass[], others: readonly Cidr[]): Routed {
  const rangesOf = (family: IpFamily, side: Side) => {
    const own = classes.filter((one) => one.family === family && sideOf(one) === side);
    // A large class needs no detail within its blocks.
    const spans = own.flatMap((one) =>
      one.blocks.flatMap((block) =>
        cover(spansOf(one, block), one.blocks.length > MAX_RANGES ? 1 : MAX_RANGES),
      ),
    );
    const more = side === 'dest' ? spansIn(family, others) : [];
    return cover([...spans, ...more], MAX_RANGES).map((span) => span.map((end) => hexOf(family, end)));
  };
  const of = (family: IpFamily) => ({ source: rangesOf(family, 'source'), dest: rangesOf(family, 'dest') });
  return { ipv4: of('ipv4'), ipv6: of('ipv6') };
}

/** Undefined if a route may claim every address of the family. */
function matchUnrouted(routed: Routed, family: IpFamily): readonly NftExpression[] | undefined {
  const sides = (['source', 'dest'] as const).filter((side) => routed[family][side].length > 0);
  if (sides.some((side) => /^0+,f+$/.test(routed[family][side].join()))) return undefined;
  return [
    ...matchFamily(family),
    ...sides.flatMap((side) => [
      loadAddress(family, side),
      ...routed[family][side].map(([first = '', last = '']) => outsideOfRange(first, last)),
    ]),
  ];
}

/** A flow keeps these labels for life, so it never takes the shortcut once an engine has touched it. */
const TOUCHED = [LABEL.dial, LABEL.kept, LABEL.unseenAnswer, LABEL.carried, LABEL.opener, LABEL.answerer];

/** `labels`: those that the flow must have. */
export const matchUntouched = (...labels: readonly number[]): readonly NftExpression[] => [
  ...notOurs,
  ...matchCtLabels(labels, TOUCHED),
  loadCt('mark'),
  maskRegister(hostWord(MARK.ours)),
  compare('!=', hostWord(MARK.service)),
];

export interface Steering {
  readonly routed: Routed;
  /** A pattern of the services' interfaces, whose traffic is Arctic's whatever its addresses. */
  readonly interfaces: string | undefined;
}

function commonPrefix([first = '', ...others]: readonly string[]): string {
  const length = [...first].findIndex((letter, at) => others.some((name) => name[at] !== letter));
  return length < 0 ? first : first.slice(0, length);
}

export function steeringOf(desired: DesiredFirewall): Steering {
  const { classes, services, guarded_networks, protection } = desired;
  const interfaces = services.flatMap(({ interface_name }) => interface_name ?? []);
  return {
    routed: routedOf(classes, [
      ...(guarded_networks?.clients ?? []),
      ...(protection?.networks.map(({ cidr }) => cidr) ?? []),
    ]),
    interfaces: interfaces.length > 0 ? `${commonPrefix(interfaces)}*` : undefined,
  };
}

/** Stands in a chain for rules that have the ranges of the routes. finish.ts puts those in its place. */
export interface SteeredRule extends NftRule {
  rulesFor(steering: Steering): readonly NftRule[];
}

/** One shortcut for each family. It takes no packet that a route or the interface of a service may claim. */
export const ifUnrouted = (
  families: readonly IpFamily[],
  comment: string,
  rest: (family: IpFamily) => readonly NftExpression[],
): SteeredRule => ({
  comment,
  expressions: [],
  rulesFor: ({ routed, interfaces }) =>
    families.flatMap((family) => {
      const unrouted = matchUnrouted(routed, family);
      if (unrouted === undefined || interfaces === '*') return [];
      const arrival = interfaces === undefined ? [] : matchInputInterface(interfaces, '!=');
      return shortcut(`${comment}, ${family}`, [...unrouted, ...arrival, ...rest(family)]);
    }),
});

/** Accepts the packets of a flow that no engine has touched, if they also pass the two tests. */
export const skipUnrouted = (
  when: readonly NftExpression[],
  alsoWhen: (family: IpFamily) => readonly NftExpression[] = () => [],
  families: readonly IpFamily[] = FAMILIES,
): SteeredRule =>
  ifUnrouted(families, 'no route concerns this flow', (family) => [
    ...matchUntouched(),
    ...when,
    ...notOutOfTunnel,
    ...alsoWhen(family),
    accept,
  ]);
