/**
 * Cuts narrowed routes into pieces that the kernel finds by exact keys, so the number of rules does not depend on the number of
 * routes. Pure.
 *
 * The routes of a class that have the same prefixes are rivals. Their exceptions divide the destination into cells, and a packet
 * belongs to the smallest cell around it. Within a cell each protocol and port has one winner or none. A range of ports becomes
 * aligned blocks of 1, 16, 256 and 4,096 ports, which is at most 104 pieces.
 */

import type { Work } from '../../src/scheduling/slices.ts';
import { addressHex, type Family, networkHex, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { destinationOf, isWithin, portRanges, protocolsOf } from '../../src/vocabulary/net/route-choice.ts';
import type { Cell, ClassHead, Piece, Reading, TableRoute } from './contract.ts';

/** Cells have lengths in steps of so many bits. A rule has room for 16 lookups of smaller cells (NFT_RULE_MAXEXPRS). */
const CELL_BITS = { ipv4: 4, ipv6: 8 } as const;
const PORT_BITS = [4, 8, 12, 16] as const;

/** The part of a key behind the addresses. The kernel pads each field to 4 bytes. */
export function keyOfTraffic(reads: Reading | undefined, protocol: number, port = 0): string {
  if (reads === undefined) return '';
  const first = protocol.toString(16).padStart(2, '0').padEnd(8, '0');
  if (typeof reads !== 'number') return first;
  return first + networkHex(port.toString(16).padStart(4, '0'), reads).padEnd(8, '0');
}

/** An exception as cells of one length. */
function cellsOf(cidr: string, family: Family) {
  const address = addressHex(cidr);
  const length = Math.ceil(prefixLength(cidr) / CELL_BITS[family]) * CELL_BITS[family];
  const [first, step] = [BigInt(`0x${address}`), 1n << BigInt(address.length * 4 - length)];
  return Array.from({ length: 2 ** (length - prefixLength(cidr)) }, (_, at) => ({
    length,
    network: (first + BigInt(at) * step).toString(16).padStart(address.length, '0'),
  }));
}

/** Splits the ports of these routes into blocks that do not overlap. The first route with a port keeps it. */
export function* portBlocks<Route extends Pick<TableRoute, 'ports'>>(routes: readonly Route[]) {
  const ranges = routes.flatMap((route) => portRanges(route.ports).map((range) => ({ route, range })));
  const edges = [...new Set(ranges.flatMap(({ range }) => [range[0], range[1] + 1]))].sort((a, b) => a - b);
  const places = new Map(edges.map((edge, at) => [edge, at]));
  const winners = new Array<Route | undefined>(edges.length);
  for (const { route, range } of ranges.toReversed())
    winners.fill(route, places.get(range[0]), places.get(range[1] + 1));
  for (const [at, route] of winners.entries()) {
    const end = edges[at + 1] ?? 0;
    for (let port = edges[at] ?? 0; route !== undefined && port < end;) {
      const fits = (size: number): boolean => port % size === 0 && port + size <= end;
      const bits = PORT_BITS.find((one) => fits(2 ** (16 - one))) ?? 16;
      yield { route, port, bits };
      port += 2 ** (16 - bits);
    }
  }
}

/** The pieces of one cell. `routes`: the rivals that do not except it. */
function* piecesIn(cell: Cell, routes: readonly TableRoute[]): Generator<Piece> {
  const piece = (route: TableRoute, reads?: Reading, protocol = 0, port = 0): Piece => ({
    head: reads === undefined ? cell.head : { ...cell.head, reads },
    addresses: cell.addresses + keyOfTraffic(reads, protocol, port),
    route,
  });
  /** By protocol, up to the first route that takes all of it. */
  const lists = new Map<number, TableRoute[]>();
  for (const route of routes) {
    const protocols = protocolsOf(route, cell.head.family);
    if (protocols.length === 0) {
      yield piece(route);
      break;
    }
    for (const protocol of protocols) {
      const list = lists.get(protocol);
      if (list === undefined) {
        lists.set(protocol, [route]);
        yield piece(route, 'hidden', protocol);
      } else if (list.at(-1)?.ports == null) continue;
      else list.push(route);
      if (route.ports == null) yield piece(route, 'protocol', protocol);
    }
  }
  for (const [protocol, list] of lists)
    for (const { route, bits, port } of portBlocks(list)) yield piece(route, bits, protocol, port);
}

/**
 * @param rivals in order of precedence
 * @param exceptionsOf may name networks outside of the destination, or around it: concurrent changes leave such routes
 */
export function* cutRivals(
  { family, source_length, dest_length }: ClassHead,
  rivals: readonly TableRoute[],
  exceptionsOf: (route: TableRoute) => readonly string[],
): Work<{ readonly cells: readonly Cell[]; readonly pieces: readonly Piece[] }> {
  const [first] = rivals;
  if (first === undefined) return { cells: [], pieces: [] };
  const destination = destinationOf(first);
  const source = first.source_cidr === null ? '' : addressHex(first.source_cidr);
  const routes = rivals.filter((route) => !exceptionsOf(route).some((cidr) => isWithin(destination, cidr)));
  const excepted = new Map<string, { length: number; network: string; by: Set<TableRoute> }>();
  for (const route of routes)
    for (const cidr of exceptionsOf(route).filter((one) => isWithin(one, destination))) {
      for (const cell of cellsOf(cidr, family)) {
        const key = `${cell.network}/${cell.length}`;
        const known = excepted.get(key) ?? { ...cell, by: new Set() };
        excepted.set(key, known);
        known.by.add(route);
      }
      yield;
    }
  const lengths = [...new Set(Array.from(excepted.values(), ({ length }) => length))];
  const whole = { head: { family, source_length, dest_length }, addresses: first.addresses };
  const pieces = [...piecesIn(whole, routes)];
  const cells: Cell[] = [];
  for (const { length, network } of excepted.values()) {
    const around = lengths.flatMap((one) =>
      one <= length ? (excepted.get(`${networkHex(network, one)}/${one}`) ?? []) : [],
    );
    const cell = { head: { family, source_length, dest_length: length }, addresses: source + network };
    cells.push(cell);
    const left = routes.filter((route) => !around.some(({ by }) => by.has(route)));
    for (const piece of piecesIn(cell, left)) pieces.push(piece);
    yield;
  }
  return { cells, pieces };
}
