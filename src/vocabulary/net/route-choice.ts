/** The protocol, ports and exceptions by which a narrowed route chooses among the traffic between its networks. Pure. */

import type { Cidr } from '../brand.ts';
import { itemsOf } from '../text/list.ts';
import { addressHex, checkNetwork, type Family, familyOf, networkHex, prefixLength } from './cidr.ts';

export const PROTOCOLS = ['tcp', 'udp', 'icmp'] as const;
export type Protocol = (typeof PROTOCOLS)[number];

/** A narrowed route has all three fields, and at least one of them is not empty. A plain route has none. */
export interface Choice<Network extends string = Cidr> {
  readonly protocol: Protocol | null;
  /** Destination ports, such as `22,8000-8100`. Without a protocol they are those of TCP and UDP. */
  readonly ports: string | null;
  /** Destinations. */
  readonly except_cidrs: readonly Network[];
}
export type AnyChoice = { readonly [Field in keyof Choice]?: Choice<string>[Field] | undefined };

export const CHOICE_FIELDS = ['protocol', 'ports', 'except_cidrs'] as const;
/** Of port ranges, and of exceptions. The engines search both lists for each packet. */
export const MOST_IN_CHOICE = 64;

/** A packet behind its addresses. Without a `port` it matches no route that has ports. */
export interface Traffic {
  /** The number of the IP protocol. */
  readonly protocol: number;
  readonly port?: number | undefined;
}

export type PortRange = readonly [first: number, last: number];

export const protocolNumber = (protocol: Protocol, family: Family): number =>
  ({ tcp: 6, udp: 17, icmp: family === 'ipv4' ? 1 : 58 })[protocol];

export const isNarrowed = ({ protocol, ports, except_cidrs }: AnyChoice): boolean =>
  protocol != null || ports != null || (except_cidrs !== undefined && except_cidrs.length > 0);

/** All three fields, also of a plain route. */
export const fullChoice = <Network extends string>({
  protocol = null,
  ports = null,
  except_cidrs = [],
}: Omit<AnyChoice, 'except_cidrs'> & {
  readonly except_cidrs?: readonly Network[] | undefined;
}): Choice<Network> => ({ protocol, ports, except_cidrs });

/** The fields to spread into a row: undefined for a plain route. */
export const choiceOf = <Network extends string>(route: Parameters<typeof fullChoice<Network>>[0]) =>
  isNarrowed(route) ? fullChoice(route) : undefined;

/** `TCP 22,445 except 10.2.9.0/24`; empty for a plain route. Equal choices have equal texts. */
export function choiceText(route: AnyChoice): string {
  if (!isNarrowed(route)) return '';
  const { protocol, ports, except_cidrs = [] } = route;
  return [
    protocol?.toUpperCase() ?? (ports == null ? null : 'TCP and UDP'),
    ports,
    except_cidrs.length === 0 ? null : `except ${except_cidrs.join(', ')}`,
  ]
    .filter((part) => part != null)
    .join(' ');
}

/** The same in brackets, to follow the networks of a route. */
export const choiceSuffix = (route: AnyChoice): string =>
  isNarrowed(route) ? ` (${choiceText(route)})` : '';

/** The ranges of a checked list. */
export const portRanges = (ports: string | null | undefined): readonly PortRange[] =>
  (ports?.split(',') ?? []).map((range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return [first, last];
  });

/** The IP protocols of a route; empty if it takes all. */
export function protocolsOf({ protocol, ports }: AnyChoice, family: Family): readonly number[] {
  const named = protocol != null ? [protocol] : ports != null ? (['tcp', 'udp'] as const) : [];
  return named.map((one) => protocolNumber(one, family));
}

/** Without `traffic`, only a route for every protocol takes it. */
export function takesTraffic(route: AnyChoice, family: Family, traffic: Traffic | undefined): boolean {
  const protocols = protocolsOf(route, family);
  if (protocols.length === 0) return true;
  if (traffic === undefined || !protocols.includes(traffic.protocol)) return false;
  const { port = -1 } = traffic;
  return (
    route.ports == null || portRanges(route.ports).some(([first, last]) => first <= port && port <= last)
  );
}

/** Whether a canonical network is the other one or a part of it. */
export const isWithin = (inner: string, outer: string): boolean =>
  inner.includes(':') === outer.includes(':') &&
  prefixLength(inner) >= prefixLength(outer) &&
  networkHex(addressHex(inner), prefixLength(outer)) === addressHex(outer);

export const overlaps = (a: string, b: string): boolean => isWithin(a, b) || isWithin(b, a);

/** A cloud's metadata service has such an address. Only a route whose destination lies in the range leads there. */
export const LINK_LOCAL = { ipv4: '169.254.0.0/16' as Cidr, ipv6: 'fe80::/10' as Cidr } as const;

/** The first test saves the parsing of all other networks. */
export const isLinkLocal = (network: string): boolean =>
  /^(169|fe)/.test(network) && isWithin(network, LINK_LOCAL[familyOf(network as Cidr)]);

/** Whether a route leaves out a network inside its destination. */
export const isExcepted = (
  { except_cidrs, dest_cidr }: AnyChoice & { readonly dest_cidr?: string | null | undefined },
  network: string,
): boolean =>
  except_cidrs?.some((except) => isWithin(network, except)) === true ||
  (isLinkLocal(network) && !isLinkLocal(dest_cidr ?? ''));

/** The destination of a route, or the whole address family if it names none. */
export const destinationOf = (route: {
  readonly source_cidr?: string | null | undefined;
  readonly dest_cidr?: string | null | undefined;
}): string => route.dest_cidr ?? (route.source_cidr?.includes(':') ? '::/0' : '0.0.0.0/0');

const RANGES = Object.values(LINK_LOCAL);

/** The networks for which `isExcepted` holds. Some may lie outside of the destination. */
export function exceptionsOf(route: AnyChoice & Parameters<typeof destinationOf>[0]): readonly string[] {
  const length = prefixLength(destinationOf(route));
  const ranges = RANGES.filter((range) => length < prefixLength(range));
  return [...(route.except_cidrs ?? []), ...ranges];
}

/** Sorted, with overlapping and adjacent ranges joined. */
export function checkPorts(text: string): { readonly ports: string } | { readonly fault: string } {
  const ranges: [number, number][] = [];
  for (const part of text.trim() === '' ? [''] : itemsOf(text)) {
    const [, from, to = from] = /^([1-9]\d{0,4})(?:-([1-9]\d{0,4}))?$/.exec(part) ?? [];
    const [first, last] = [Number(from), Number(to)];
    if (from === undefined || Math.max(first, last) > 65_535)
      return {
        fault: `${JSON.stringify(part)} is not a port from 1 to 65535; write a list like 22,8000-8100`,
      };
    if (first > last) return { fault: `${part} ends before it starts; write ${last}-${first}` };
    ranges.push([first, last]);
  }
  const joined: [number, number][] = [];
  for (const range of ranges.sort(([a], [b]) => a - b)) {
    const previous = joined.at(-1);
    if (previous !== undefined && range[0] <= previous[1] + 1) previous[1] = Math.max(previous[1], range[1]);
    else joined.push(range);
  }
  if (joined.length > MOST_IN_CHOICE)
    return {
      fault: `${joined.length} ports and ranges are too many; a route allows at most ${MOST_IN_CHOICE}, so add a second one`,
    };
  return { ports: joined.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(',') };
}

export interface ChoiceFault {
  readonly field: 'ports' | 'except_cidrs';
  readonly fault: string;
}

/** The canonical form. `destination`: see `destinationOf`. */
export function checkChoice(given: AnyChoice, destination: string): Choice | ChoiceFault {
  const { protocol = null } = given;
  const checked = given.ports == null ? { ports: null } : checkPorts(given.ports);
  if ('fault' in checked) return { field: 'ports', fault: checked.fault };
  if (protocol === 'icmp' && checked.ports !== null)
    return { field: 'ports', fault: 'ICMP has no ports; remove the ports, or choose tcp or udp' };
  const networks = new Set<Cidr>();
  const refuse = (fault: string): ChoiceFault => ({ field: 'except_cidrs', fault });
  for (const text of given.except_cidrs ?? []) {
    const network = checkNetwork(text);
    if ('fault' in network) return refuse(network.fault);
    if (network.cidr === destination || !isWithin(network.cidr, destination))
      return refuse(
        `${text} is not a smaller part of the destination ${destination}; an exception must be inside the destination`,
      );
    networks.add(network.cidr);
  }
  if (networks.size > MOST_IN_CHOICE)
    return refuse(
      `${networks.size} exceptions are too many; a route allows at most ${MOST_IN_CHOICE}, so split its destination`,
    );
  const order = (cidr: Cidr): string => addressHex(cidr) + String(prefixLength(cidr)).padStart(3, '0');
  return { protocol, ...checked, except_cidrs: [...networks].sort((a, b) => (order(a) < order(b) ? -1 : 1)) };
}
