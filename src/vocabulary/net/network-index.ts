import { bitsOf } from './cidr.ts';

/** Compares one network with many, in a time that does not depend on their number. */
export function networkIndex(networks: Iterable<string>) {
  const members = new Set(Array.from(networks, bitsOf));
  const lengths = [...new Set(Array.from(members, ({ length }) => length))];
  const around = new Set<string>();
  // Neighbors share most of their wider networks, so the walk ends at the first known one.
  for (const bits of members)
    for (let length = bits.length - 1; length > 0 && !around.has(bits.slice(0, length)); length -= 1)
      around.add(bits.slice(0, length));
  const has = (cidr: string): boolean => members.has(bitsOf(cidr));
  /** A member is a smaller part of the network. */
  const hasPartOf = (cidr: string): boolean => around.has(bitsOf(cidr));
  /** The network is a member, or a part of one. */
  function covers(cidr: string): boolean {
    const bits = bitsOf(cidr);
    return lengths.some((length) => members.has(bits.slice(0, length)));
  }
  return { has, hasPartOf, covers, overlaps: (cidr: string): boolean => hasPartOf(cidr) || covers(cidr) };
}
