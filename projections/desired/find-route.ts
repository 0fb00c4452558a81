import type { ClassHead, RouteClass, TableRoute } from './contract.ts';
import { findRow } from './route-table.ts';

/** Finds the route of a packet, as the kernel's chains do. The addresses are in hex. */
export function findRoute(
  classes: readonly RouteClass[],
  source: string,
  destination: string,
): TableRoute | undefined {
  const family = source.length === 8 ? 'ipv4' : 'ipv6';
  const keyIn = (head: ClassHead) =>
    networkOf(source, head.source_length) + networkOf(destination, head.dest_length);
  for (const one of classes) {
    if (one.family !== family || one.spared?.some((spared) => findRow(spared.blocks, keyIn(spared))))
      continue;
    const found = findRow(one.blocks, keyIn(one));
    if (found !== undefined) return found.row;
  }
  return undefined;
}

/** The network that an address is in, hex; empty where its length is null. */
function networkOf(address: string, length: number | null): string {
  if (length === null) return '';
  const digits = Math.floor(length / 4);
  const rest = length % 4;
  const last =
    rest === 0 ? '' : (Number.parseInt(address.charAt(digits), 16) & (0xf0 >> rest) & 0xf).toString(16);
  return (address.slice(0, digits) + last).padEnd(address.length, '0');
}
