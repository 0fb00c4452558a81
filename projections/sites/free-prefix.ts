/** Proposes the prefix under which other sites could see a network. Pure. */
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { bitsOf, cidrOfBits, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { isDefault } from '../desired/site-networks.ts';

/** Private ranges, each with the place where the search begins. Few offices, clouds and container runtimes use those places. */
const RANGES = [
  ['10.0.0.0/8', '10.201.1.0/32'],
  ['172.16.0.0/12', '172.29.1.0/32'],
  ['fd00::/8', 'fdc9:201:1::/128'],
] as const;

/** Undefined if no private range has room. A default route uses none. */
export function freePrefix(real: string, used: readonly string[]): Cidr | undefined {
  const { overlaps, covers } = networkIndex([real, ...used.filter((cidr) => !isDefault(cidr))]);
  const length = prefixLength(real);
  for (const [range, start] of RANGES) {
    const width = length - prefixLength(range);
    if (range.includes(':') !== real.includes(':') || width < 1 || covers(range)) continue;
    const count = 1n << BigInt(width);
    const first = BigInt(`0b${bitsOf(start).slice(1 + prefixLength(range), 1 + length)}`);
    for (let step = 0n; step < count;) {
      const number = (first + step) % count;
      const bits = bitsOf(range) + number.toString(2).padStart(width, '0');
      if (!overlaps(cidrOfBits(bits))) return cidrOfBits(bits);
      // A used network may contain millions of candidates, so the search goes on behind the widest one.
      let free = 0;
      while (covers(cidrOfBits(bits.slice(0, -free - 1)))) free += 1;
      step += (1n << BigInt(free)) - (number % (1n << BigInt(free)));
    }
  }
  return undefined;
}
