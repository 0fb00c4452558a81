import { addressHex, prefixLength } from './cidr.ts';

/** The first and the last address, in hex. */
export type AddressRange = readonly [first: string, last: string];

/** The fewest ranges that make up the networks, in order. Those of IPv4 come first. */
export function rangesOf(networks: readonly string[]): readonly AddressRange[] {
  const sorted = networks
    .map((cidr) => {
      const hex = addressHex(cidr);
      const [first, hosts] = [BigInt(`0x${hex}`), (1n << BigInt(4 * hex.length - prefixLength(cidr))) - 1n];
      return { digits: hex.length, first, last: first | hosts };
    })
    .sort((a, b) => a.digits - b.digits || Number(a.first - b.first));
  const joined: typeof sorted = [];
  for (const range of sorted) {
    const before = joined.at(-1);
    if (before?.digits !== range.digits || range.first > before.last + 1n) joined.push(range);
    else if (range.last > before.last) before.last = range.last;
  }
  const hexOf = (address: bigint, digits: number): string => address.toString(16).padStart(digits, '0');
  return joined.map(({ digits, first, last }) => [hexOf(first, digits), hexOf(last, digits)]);
}
