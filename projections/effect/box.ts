/** Sets of flows: a network of clients, a network of servers, and some protocols and ports. Pure. */
import type { Flows } from '../../src/vocabulary/effect.ts';
import { type Bits, cidrOfBits, type Family } from '../../src/vocabulary/net/cidr.ts';
import {
  type AnyChoice,
  PROTOCOLS,
  portRanges,
  protocolNumber,
  protocolsOf,
} from '../../src/vocabulary/net/route-choice.ts';

type Range = readonly [first: number, last: number];
/** Sorted ranges of `PLACES` that do not overlap. */
export type Ranges = readonly Range[];

export interface Box {
  readonly source: Bits;
  readonly dest: Bits;
  readonly traffic: Ranges;
}

/** All protocols and ports on one line of numbers. */
const PLACES = {
  tcp: [1, 65_535],
  udp: [65_536, 131_070],
  icmp: [131_071, 131_071],
  other: [131_072, 131_072],
} as const;
export const ALL_TRAFFIC: Ranges = [[PLACES.tcp[0], PLACES.other[1]]];

export function trafficOf(route: AnyChoice, family: Family): Ranges {
  const numbers = protocolsOf(route, family);
  if (numbers.length === 0) return ALL_TRAFFIC;
  return PROTOCOLS.filter((one) => numbers.includes(protocolNumber(one, family))).flatMap((protocol) => {
    const offset = PLACES[protocol][0] - 1;
    if (route.ports == null) return [PLACES[protocol]];
    return portRanges(route.ports).map(([first, last]): Range => [offset + first, offset + last]);
  });
}

function common(a: Ranges, b: Ranges): Ranges {
  if (a === ALL_TRAFFIC || b === ALL_TRAFFIC) return a === ALL_TRAFFIC ? b : a;
  const both: Range[] = [];
  for (let [i, j] = [0, 0]; i < a.length && j < b.length;) {
    const [x, y] = [a[i] as Range, b[j] as Range];
    if (x[0] <= y[1] && y[0] <= x[1]) both.push([Math.max(x[0], y[0]), Math.min(x[1], y[1])]);
    if (x[1] < y[1]) i += 1;
    else j += 1;
  }
  return both;
}

export function withoutRanges(all: Ranges, parts: Ranges): Ranges {
  const starts = [1, ...parts.map(([, last]) => last + 1)];
  const gaps = starts.map((first, at): Range => [first, (parts[at]?.[0] ?? PLACES.other[1] + 1) - 1]);
  return common(
    all,
    gaps.filter(([first, last]) => first <= last),
  );
}

export const nests = (a: Bits, b: Bits): boolean => (a.length < b.length ? b.startsWith(a) : a.startsWith(b));
const longer = (a: Bits, b: Bits): Bits => (a.length < b.length ? b : a);

export const overlap = (a: Box, b: Box): boolean =>
  nests(a.dest, b.dest) && nests(a.source, b.source) && common(a.traffic, b.traffic).length > 0;

/** The boxes must overlap. */
export const intersection = (a: Box, b: Box): Box => ({
  source: longer(a.source, b.source),
  dest: longer(a.dest, b.dest),
  traffic: common(a.traffic, b.traffic),
});

export const hasAddressesOf = (outer: Box, inner: Box): boolean =>
  inner.dest.startsWith(outer.dest) && inner.source.startsWith(outer.source);

export const contains = (outer: Box, inner: Box): boolean =>
  hasAddressesOf(outer, inner) && withoutRanges(inner.traffic, outer.traffic).length === 0;

export function flowsOf({ source, dest, traffic }: Box): Flows {
  const protocols = ([...PROTOCOLS, 'other'] as const).flatMap((protocol) => {
    const whole = [PLACES[protocol]];
    const own = common(traffic, whole).map((range) => range.map((place) => place - PLACES[protocol][0] + 1));
    const ports = own.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join();
    return own.length === 0
      ? []
      : { protocol, ports: withoutRanges(whole, traffic).length === 0 ? null : ports };
  });
  return {
    source_cidr: cidrOfBits(source),
    dest_cidr: cidrOfBits(dest),
    protocols: withoutRanges(ALL_TRAFFIC, traffic).length === 0 ? null : protocols,
  };
}
