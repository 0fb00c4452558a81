/** A network of a site that the other sites see under another prefix of the same length, written `REAL=SEEN`. */
import type { Cidr } from '../brand.ts';
import { bitsOf, checkNetwork, cidrOfBits, familyOf, prefixLength } from './cidr.ts';
import { overlaps } from './route-choice.ts';

export interface Mapping {
  /** The addresses that the site's hosts have. */
  readonly real: Cidr;
  /** The addresses that routes, rules and other sites use for those hosts. */
  readonly seen: Cidr;
}

export const mappingText = ({ real, seen }: Mapping): string => (real === seen ? seen : `${real}=${seen}`);

export const isMappingText = (text: string): boolean => text.includes('=');

/** The two halves of an item of `--networks`, unchecked. A plain network is both. */
export const realPart = (text: string): string => text.replace(/=.*/, '').trim();
export const seenPart = (text: string): string => text.replace(/.*=/, '').trim();

/** In canonical form. A plain network maps to itself. */
export function checkMapping(text: string): Mapping | { readonly fault: string } {
  const parts = text.split('=').map((part) => part.trim());
  if (parts.length > 2 || (parts.length === 2 && parts.includes('')))
    return { fault: `${JSON.stringify(text)} is not REAL=SEEN; write it like 192.168.1.0/24=10.201.2.0/24` };
  const [first, second] = [checkNetwork(realPart(text)), checkNetwork(seenPart(text))];
  if ('fault' in first) return first;
  if ('fault' in second) return second;
  const [real, seen] = [first.cidr, second.cidr];
  if (familyOf(real) !== familyOf(seen))
    return { fault: `${text} mixes IPv4 and IPv6; map a network to a prefix of its own family` };
  if (prefixLength(real) !== prefixLength(seen))
    return { fault: `${text} has two prefix lengths; map the network to another /${prefixLength(real)}` };
  return { real, seen };
}

/** The part of a network that lies in `from`, moved to the same place in `to`. Undefined if they do not overlap. */
export const imageOf = (cidr: string, from: Cidr, to: Cidr): Cidr | undefined =>
  overlaps(cidr, from) ? cidrOfBits(bitsOf(to) + bitsOf(cidr).slice(bitsOf(from).length)) : undefined;
