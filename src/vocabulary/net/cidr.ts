import ipaddr from 'ipaddr.js';
import type { Cidr } from '../brand.ts';

/** The rules for CIDRs, for the agents' decisions and for files and answers that are judged before an agent is asked. */
export type Checked = { readonly cidr: Cidr } | { readonly fault: string };
export type Family = 'ipv4' | 'ipv6';

interface Parsed {
  readonly family: Family;
  readonly bytes: readonly number[];
  readonly length: number;
}

/** What a text is to name; it only chooses the advice. */
type Use = 'network' | 'interface';

const NAMES = { ipv4: 'IPv4', ipv6: 'IPv6' } as const;

export const familyOf = (cidr: Cidr): Family => (cidr.includes(':') ? 'ipv6' : 'ipv4');

const BYTE_HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/** The address of a canonical CIDR in hex. The console calls it too, and a browser has no Buffer. */
export function addressHex(cidr: string): string {
  const address = cidr.slice(0, cidr.lastIndexOf('/'));
  if (!address.includes(':'))
    return address
      .split('.')
      .map((byte) => BYTE_HEX[Number(byte)])
      .join('');
  const [head = '', tail = ''] = address.split('::').map((groups) =>
    groups
      .split(':')
      .map((group) => group.padStart(4, '0'))
      .join(''),
  );
  return [head, '0'.repeat(32 - head.length - tail.length), tail].join('');
}

/** Length of a canonical CIDR's prefix. */
export const prefixLength = (cidr: string): number => Number(cidr.slice(cidr.lastIndexOf('/') + 1));

/** `4` or `6`, then the bits of the prefix, so a network contains those that begin with it. */
export type Bits = string;

const BYTE_BITS = Array.from({ length: 256 }, (_, byte) => byte.toString(2).padStart(8, '0'));

export function bitsOf(cidr: string): Bits {
  const length = prefixLength(cidr);
  const isV6 = cidr.includes(':');
  const bytes = isV6 ? Buffer.from(addressHex(cidr), 'hex') : cidr.split(/[./]/);
  let bits = isV6 ? '6' : '4';
  for (let at = 0; 8 * at < length; at += 1) bits += BYTE_BITS[Number(bytes[at])];
  return bits.slice(0, 1 + length);
}

export function cidrOfBits(bits: Bits): Cidr {
  const bytes = bits
    .slice(1)
    .padEnd(bits.startsWith('4') ? 32 : 128, '0')
    .match(/.{8}/g);
  return `${format(bytes?.map((byte) => Number.parseInt(byte, 2)) ?? [])}/${bits.length - 1}` as Cidr;
}

export const addressOfHex = (hex: string): string =>
  format(hex.match(/../g)?.map((byte) => Number.parseInt(byte, 16)) ?? []);

/** The network that an address is in; both in hex. */
export function networkHex(address: string, length: number): string {
  const digits = Math.floor(length / 4);
  const rest = length % 4;
  const last =
    rest === 0 ? '' : (Number.parseInt(address.charAt(digits), 16) & (0xf0 >> rest) & 0xf).toString(16);
  return (address.slice(0, digits) + last).padEnd(address.length, '0');
}

/** Whether an address in hex is in one of the networks. */
export const isHexIn = (networks: readonly string[] | undefined, address: string): boolean =>
  networks?.some((cidr) => networkHex(address, prefixLength(cidr)) === addressHex(cidr)) === true;

/** A network in canonical form; host bits are refused with the corrected network. */
export function checkNetwork(text: string): Checked {
  const parsed = parse(text);
  if ('fault' in parsed) return parsed;
  const { family, bytes, length } = parsed;
  const network = masked(bytes, length);
  const canonical = `${format(network)}/${length}`;
  if (network.some((byte, at) => byte !== bytes[at]))
    return { fault: `${text} has host bits set; the network is ${canonical}` };
  const reserved = reservedFor(family, bytes, length);
  return reserved === undefined ? { cidr: canonical as Cidr } : { fault: `${text} is ${reserved}` };
}

/** The same, but a single address needs no prefix length. Undefined if the text has no address, in any notation. */
export function checkAddresses(text: string): Checked | undefined {
  const checked = checkNetwork(text);
  const single = checkNetwork(`${text}/${text.includes(':') ? 128 : 32}`);
  const faultOf = (one: Checked): string => ('fault' in one ? one.fault : '');
  if (faultOf(checked).endsWith(NO_CIDR)) return undefined;
  return faultOf(checked).includes(NO_LENGTH) ? single : checked;
}

/** The address of an interface with its prefix length, in canonical form. */
export function checkInterface(text: string, family: Family): Checked {
  const parsed = parse(text, 'interface');
  if ('fault' in parsed) return parsed;
  if (parsed.family !== family)
    return { fault: `${text} is ${NAMES[parsed.family]}, but an ${NAMES[family]} address is required here` };
  const { bytes, length } = parsed;
  const reserved = reservedFor(family, bytes, length);
  if (reserved !== undefined) return { fault: `${text} is ${reserved}` };
  if (length === 0) return { fault: `${text} has no network part; give the prefix length of the link` };
  // RFC 3021 and RFC 6164: on links of two addresses, and for single ones, every address is a host's.
  const network = masked(bytes, length);
  if (length < bytes.length * 8 - 1 && same(network, bytes)) {
    const first = [...network.slice(0, -1), (network.at(-1) ?? 0) + 1];
    return {
      fault: `${text} is the address of the network; an interface needs a host address, such as ${format(first)}/${length}`,
    };
  }
  const broadcast = bytes.map((byte, at) => byte | (0xff ^ maskByte(at, length)));
  if (family === 'ipv4' && length < 31 && same(broadcast, bytes))
    return { fault: `${text} is the broadcast address of its network` };
  return { cidr: `${format(bytes)}/${length}` as Cidr };
}

const OCTET = '(0|[1-9]\\d{0,2})';
const IPV4 = new RegExp(`^${[OCTET, OCTET, OCTET, OCTET].join('\\.')}/(0|[1-9]\\d?)$`);

/** Most of what is parsed, 5,000 in one request; undefined for everything else, and for all that is wrong. */
function parseIpv4(text: string): Parsed | undefined {
  const parts = IPV4.exec(text)?.slice(1).map(Number);
  if (parts === undefined) return undefined;
  const bytes = parts.slice(0, 4);
  const [, , , , length = 33] = parts;
  return length <= 32 && bytes.every((byte) => byte <= 255) ? { family: 'ipv4', bytes, length } : undefined;
}

const BYTE = '(?:25[0-5]|2[0-4]\\d|1\\d\\d|[1-9]?\\d)';
const CANONICAL_IPV4 = new RegExp(`^(?:${BYTE}\\.){3}${BYTE}/(?:3[0-2]|[12]?\\d)$`);
const GROUP = '(?:0|[1-9a-f][0-9a-f]{0,3})';
const GROUPS = `${GROUP}(?::${GROUP}){0,7}`;
const PLAUSIBLE_IPV6 = new RegExp(`^(?:${GROUPS})?(?:::(?:${GROUPS})?)?/(?:12[0-8]|1[01]\\d|[1-9]?\\d)$`);

/** Whether a text is a CIDR in canonical form. The fold asks this for 20,000 routes in one tick, so nothing is allocated. */
export function isCidr(text: string): boolean {
  return CANONICAL_IPV4.test(text) || (PLAUSIBLE_IPV6.test(text) && isShortest(text));
}

/** RFC 5952, 4.2: `::` replaces the whole of the first longest run of two or more zero groups. */
function isShortest(text: string): boolean {
  const gap = text.indexOf('::');
  let [missing, run, least] = [8, 0, 2];
  for (let at = 0; text[at] !== '/'; at += 1) {
    if (at === gap && (run > 0 || text[at + 2] === '0')) return false;
    if (text[at] === ':' || (at > 0 && text[at - 1] !== ':')) continue;
    missing -= 1;
    run = text[at] === '0' ? run + 1 : 0;
    least = Math.max(least, gap < 0 || at < gap ? run + 1 : run);
  }
  return gap < 0 ? missing === 0 && least === 2 : missing >= least;
}

/** The prefix length of a netmask, or of a router's wildcard mask. Undefined if its bits are not contiguous. */
function lengthOfMask(mask: string): number | undefined {
  const bits = ipaddr
    .parse(mask)
    .toByteArray()
    .map((byte) => byte.toString(2).padStart(8, '0'))
    .join('');
  // Zeros alone are /0 as a netmask and /32 as a wildcard; the netmask wins.
  return (/^(1*)0*$/.exec(bits) ?? /^(0*)1*$/.exec(bits))?.[1]?.length;
}

/** Advice for an address without a prefix length. One that ends in zeros most likely means a network. */
function lengthAdvice(bytes: readonly number[], use: Use): string {
  const [address, bits] = [format(bytes), bytes.length * 8];
  const link = bits === 32 ? 24 : 64;
  if (use === 'interface') return `add the prefix length of its subnet, such as ${address}/${link}`;
  const single = `for this one address write ${address}/${bits}`;
  const used = 8 * (bytes.findLastIndex((byte) => byte !== 0) + 1);
  if (used > link) return single;
  return `for a network write ${address}/${used === 0 ? 0 : link} or its real length, and ${single}`;
}

const NO_CIDR = 'is not a CIDR; write it like 10.1.0.0/16 or 2001:db8::/32';
const NO_LENGTH = 'lacks a prefix length';

/** The advice for a wildcard, a range, or an address with a port. */
function otherNotation(text: string): string | undefined {
  const isAddress = (one: string): boolean =>
    ipaddr.IPv4.isValidFourPartDecimal(one) || ipaddr.IPv6.isValid(one);
  const fixed = /^((?:\d+\.){1,3})\*(?:\.\*){0,2}$/.exec(text)?.[1]?.split('.').slice(0, -1);
  const network = [...(fixed ?? []), '0', '0', '0'].slice(0, 4).join('.');
  if (fixed && isAddress(network)) return `${text} has a wildcard; write ${network}/${8 * fixed.length}`;
  const [, first = ''] = /^([^\s-]+) ?- ?[\da-f.:]+$/i.exec(text) ?? [];
  if (isAddress(first)) return `${text} is a range; write it as one or more networks, such as 10.1.0.8/29`;
  const [, host = ''] = /^\[(.+)\]:\d+$/.exec(text) ?? /^([\d.]+):\d+$/.exec(text) ?? [];
  return isAddress(host)
    ? `${text} has a port; give only the address ${host} here, and any ports separately`
    : undefined;
}

/** Four decimal parts without leading zeros; no zone; no IPv4 inside IPv6 that would hide its family. */
function parse(text: string, use: Use = 'network'): Parsed | { readonly fault: string } {
  const plain = parseIpv4(text);
  if (plain !== undefined) return plain;
  const [address = '', digits, more] = text.split(/\/| (?=\d+\.)/);
  // The library tests an address by catching an error, which is slow.
  const isV4 =
    !address.includes(':') && ipaddr.IPv4.isValidFourPartDecimal(address) && !/(^|\.)0\d/.test(address);
  const isV6 = address.includes(':') && !address.includes('%') && ipaddr.IPv6.isValid(address);
  if (!isV4 && !isV6) return { fault: otherNotation(text) ?? `${JSON.stringify(text)} ${NO_CIDR}` };
  const family: Family = isV4 ? 'ipv4' : 'ipv6';
  const bytes = ipaddr.parse(address).toByteArray();
  const bits = bytes.length * 8;
  if (digits === undefined) return { fault: `${text} ${NO_LENGTH}; ${lengthAdvice(bytes, use)}` };
  if (isV4 && more === undefined && ipaddr.IPv4.isValidFourPartDecimal(digits)) {
    const length = lengthOfMask(digits);
    if (length === undefined)
      return { fault: `${text} has a netmask with gaps; write a prefix length, such as /24` };
    const meant = format(use === 'network' ? masked(bytes, length) : bytes);
    return { fault: `${text} has a netmask instead of a prefix length; write ${meant}/${length}` };
  }
  if (/\/\d+[\s,;]+\S/.test(text))
    return { fault: `${JSON.stringify(text)} is more than one network; give each as an item of its own` };
  const length = Number(digits);
  if (more !== undefined || !/^(0|[1-9]\d{0,2})$/.test(digits) || length > bits)
    return { fault: `${text} has a wrong prefix length; ${NAMES[family]} takes 0 to ${bits}` };
  const mapped =
    family === 'ipv6' &&
    length >= 96 &&
    bytes.slice(0, 12).every((byte, at) => byte === (at < 10 ? 0 : 0xff));
  if (mapped)
    return {
      fault: `${text} is IPv4 written as IPv6; write ${format(bytes.slice(12))}/${length - 96}`,
    };
  return { family, bytes, length };
}

function reservedFor(family: Family, bytes: readonly number[], length: number): string | undefined {
  const [first = 0, second = 0] = bytes;
  const loopback = 'loopback, which never leaves its host';
  const multicast = 'multicast, which TCP and a path between two peers cannot carry';
  if (family === 'ipv4') {
    if (first === 127 && length >= 8) return loopback;
    return first >= 224 && first <= 239 && length >= 4 ? multicast : undefined;
  }
  if (length === 128 && bytes.every((byte, at) => byte === (at === 15 ? 1 : 0))) return loopback;
  if (first === 0xff && length >= 8) return multicast;
  const linkLocal = first === 0xfe && (second & 0xc0) === 0x80 && length >= 10;
  return linkLocal ? 'link-local, which never leaves its link' : undefined;
}

/** The networks that a network or an address with its prefix length lies in, the smallest first and without its own. */
export function widerNetworks(text: string): readonly Cidr[] {
  const parsed = parse(text);
  if ('fault' in parsed) return [];
  const { bytes, length } = parsed;
  return Array.from({ length }, (_, at) => {
    const shorter = length - 1 - at;
    return `${format(masked(bytes, shorter))}/${shorter}` as Cidr;
  });
}

/** The fewest networks that make up a canonical network without some of its parts. */
export function withoutNetworks(network: string, parts: readonly string[]): readonly string[] {
  const parsed = parse(network);
  if ('fault' in parsed) return [network];
  const { bytes, length } = parsed;
  const inside = parts.filter((part) => networkHex(addressHex(part), length) === addressHex(network));
  if (inside.length === 0) return [network];
  if (inside.includes(network)) return [];
  const upper = bytes.map((byte, at) => byte | (maskByte(at, length + 1) ^ maskByte(at, length)));
  return [bytes, upper].flatMap((half) => withoutNetworks(`${format(half)}/${length + 1}`, inside));
}

const maskByte = (at: number, length: number): number =>
  (0xff << (8 - Math.min(8, Math.max(0, length - at * 8)))) & 0xff;
const masked = (bytes: readonly number[], length: number): readonly number[] =>
  bytes.map((byte, at) => byte & maskByte(at, length));
const same = (a: readonly number[], b: readonly number[]): boolean => a.every((byte, at) => byte === b[at]);

/** RFC 5952 for IPv6. */
const format = (bytes: readonly number[]): string =>
  bytes.length === 4 ? bytes.join('.') : new ipaddr.IPv6([...bytes]).toRFC5952String();
