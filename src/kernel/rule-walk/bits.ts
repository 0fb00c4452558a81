/** Partly known values, and tests on them. Pure. */
import { hostWord } from '../nft/expressions.ts';
import { parseCidr } from '../rt/cidr.ts';

/** One character a bit, in the kernel's byte order: `0`, `1`, `*` (differs among the packets meant) or `?` (cannot be known). */
export type Bits = string;
export type Truth = boolean | 'varies' | 'unknown';

const BYTES = Array.from({ length: 256 }, (_, byte) => byte.toString(2).padStart(8, '0'));

export function bitsOf(hex: string): Bits {
  let bits = '';
  for (let at = 0; at < hex.length; at += 2) bits += BYTES[Number.parseInt(hex.slice(at, at + 2), 16)];
  return bits;
}
export const hexOf = (bits: Bits): string =>
  bits.replace(/.{4}/g, (digit) => Number.parseInt(digit, 2).toString(16));
export const unknown = (bytes: number): Bits => '?'.repeat(8 * bytes);
export const varying = (bytes: number): Bits => '*'.repeat(8 * bytes);
export const word = (value: number): Bits => bitsOf(hostWord(value >>> 0));
export const portBits = (port: number): Bits => port.toString(2).padStart(16, '0');

/** Of an address, or of all addresses of a network. */
export function addressBits(cidr: string): Bits {
  const { bytes, prefixLength } = parseCidr(cidr);
  return bitsOf(bytes.toString('hex'))
    .slice(0, prefixLength)
    .padEnd(8 * bytes.length, '*');
}

const isSet = (bit: string): boolean => bit === '0' || bit === '1';
export const isKnown = (bits: Bits): boolean => !/[*?]/.test(bits);
export const lowest = (bits: Bits): Bits => bits.replace(/[*?]/g, '0');
export const highest = (bits: Bits): Bits => bits.replace(/[*?]/g, '1');
const undecided = (bits: Bits): Truth => (bits.includes('?') ? 'unknown' : 'varies');

function combine(a: Bits, b: Bits, bit: (x: string, y: string) => string): Bits {
  let bits = '';
  for (let at = 0; at < a.length; at += 1) bits += bit(a.charAt(at), b.charAt(at));
  return bits;
}

export const masked = (bits: Bits, mask: Bits): Bits =>
  combine(mask, bits, (keep, bit) => (keep === '1' ? bit : '0'));
export const xor = (a: Bits, b: Bits): Bits =>
  combine(a, b, (x, y) =>
    isSet(x) && isSet(y) ? (x === y ? '0' : '1') : x === '?' || y === '?' ? '?' : '*',
  );
/** Covers both values. */
export const either = (a: Bits, b: Bits): Bits =>
  a === b ? a : combine(a, b, (x, y) => (x === y ? x : '?'));

export const not = (truth: Truth): Truth => (typeof truth === 'boolean' ? !truth : truth);
export const invertedBy = (flag: number, truth: Truth): Truth => (flag === 0 ? truth : not(truth));
export const all = (...truths: readonly Truth[]): Truth =>
  ([false, 'unknown', 'varies'] as const).find((one) => truths.includes(one)) ?? true;
export const some = (...truths: readonly Truth[]): Truth => not(all(...truths.map(not)));

/** Whether the value is the constant, or lies in the network that the constant stands for. */
export function equals(bits: Bits, constant: Bits): Truth {
  if (bits.length !== constant.length) return false;
  let open = '';
  for (let at = 0; at < bits.length && constant[at] !== '*'; at += 1) {
    if (!isSet(bits.charAt(at))) open += bits[at];
    else if (bits[at] !== constant[at]) return false;
  }
  return open === '' || undecided(open);
}

export const hasAny = (bits: Bits, flags: number): Truth => not(equals(masked(bits, word(flags)), word(0)));

export function within(bits: Bits, from: Bits, to: Bits): Truth {
  const [low, high] = [lowest(bits), highest(bits)];
  if (high < from || low > to) return false;
  return (low >= from && high <= to) || undecided(bits);
}
