/**
 * Builders of nf_tables expressions, in the form the kernel dumps them. A register is given as `slot`: the number of
 * the first of its 4-byte words, 0 to 15; a value of n bytes takes ceil(n/4) words from there.
 */
import { hostInt } from '../../native/byte-order.ts';
import type { NftExpression } from '../contract.ts';
import type { ExpressionData, ExpressionName } from './schema.ts';

function expression<N extends ExpressionName>(name: N, data: ExpressionData<N>): NftExpression {
  return { name, data: data as Readonly<Record<string, unknown>> };
}

const NFT_REG32_00 = 8;
const REGISTER_SLOTS = 16;
const SLOTS_PER_16_BYTES = 4;

/** NFT_REG_*: the kernel names 16-byte aligned slots 1 to 4 and the others 8 + slot (nft_dump_register). */
export function register(slot: number): number {
  if (!Number.isInteger(slot) || slot < 0 || slot >= REGISTER_SLOTS)
    throw new RangeError(`no nf_tables register ${slot}`);
  return slot % SLOTS_PER_16_BYTES === 0 ? 1 + slot / SLOTS_PER_16_BYTES : NFT_REG32_00 + slot;
}

// Register contents, as hex.

/** A mark, interface index or priority: 4 bytes, host order. */
export function hostWord(value: number): string {
  return hostInt(value).toString('hex');
}

/** A port: 2 bytes, network order. */
export function portBytes(port: number): string {
  return port.toString(16).padStart(4, '0');
}

/** An interface name padded with NUL to IFNAMSIZ (16). */
export function interfaceNameBytes(name: string): string {
  const bytes = Buffer.alloc(16);
  if (Buffer.byteLength(name) > 15) throw new RangeError(`interface name too long: ${name}`);
  bytes.write(name);
  return bytes.toString('hex');
}

/** The netmask of a prefix length, `length` bytes. */
export function maskBytes(prefixLength: number, length: 4 | 16): string {
  const bytes = Buffer.alloc(length);
  for (let bit = 0; bit < prefixLength; bit += 1) {
    const index = bit >> 3;
    bytes.writeUInt8((bytes[index] ?? 0) | (0x80 >> (bit & 7)), index);
  }
  return bytes.toString('hex');
}

// Loading.

const PAYLOAD_BASES = { link: 0, network: 1, transport: 2 } as const;

/** Loads `length` bytes of the packet. IPv4 source is network 12, destination 16; IPv6 8 and 24. */
export function loadPayload(
  base: keyof typeof PAYLOAD_BASES,
  offset: number,
  length: number,
  slot = 0,
): NftExpression {
  return expression('payload', { dreg: register(slot), base: PAYLOAD_BASES[base], offset, len: length });
}

const NFT_PAYLOAD_CSUM_INET = 1;
const NFT_PAYLOAD_L4CSUM_PSEUDOHDR = 1;

/** Writes a register into the packet. It corrects the checksum at `offset` from the same base, and that of TCP, UDP or ICMPv6. */
export function storePayload(
  base: keyof typeof PAYLOAD_BASES,
  offset: number,
  length: number,
  checksum: { readonly offset?: number; readonly isInPseudoHeader?: true } = {},
  slot = 0,
): NftExpression {
  return expression('payload', {
    sreg: register(slot),
    base: PAYLOAD_BASES[base],
    offset,
    len: length,
    ...(checksum.offset !== undefined && {
      checksumType: NFT_PAYLOAD_CSUM_INET,
      checksumOffset: checksum.offset,
    }),
    ...(checksum.isInPseudoHeader && { checksumFlags: NFT_PAYLOAD_L4CSUM_PSEUDOHDR }),
  });
}

/** Writes 4 bytes into the acknowledgement number of TCP, and corrects the checksum. */
export const storeTcpAck = (): NftExpression => storePayload('transport', 8, 4, { offset: 16 });

/** 2 bytes. A rule ends here for a packet of IPv6 that is no fragment. */
export function loadFragmentOffset(family: 'ipv4' | 'ipv6'): NftExpression[] {
  return family === 'ipv4'
    ? [loadPayload('network', 6, 2), maskRegister('1fff')]
    : [expression('exthdr', { dreg: register(0), type: 44, offset: 2, len: 2 }), maskRegister('fff8')];
}

/** NFT_META_* */
export const META_KEYS = {
  length: 0,
  protocol: 1,
  priority: 2,
  mark: 3,
  iif: 4,
  oif: 5,
  iifname: 6,
  oifname: 7,
  iiftype: 8,
  oiftype: 9,
  skuid: 10,
  nfproto: 15,
  l4proto: 16,
  iifkind: 26,
} as const;

export type MetaKey = keyof typeof META_KEYS;

export function loadMeta(key: MetaKey, slot = 0): NftExpression {
  return expression('meta', { dreg: register(slot), key: META_KEYS[key] });
}

export function storeMeta(key: 'mark' | 'priority', slot = 0): NftExpression {
  return expression('meta', { key: META_KEYS[key], sreg: register(slot) });
}

const CT_KEYS = {
  state: 0,
  direction: 1,
  status: 2,
  mark: 3,
  helper: 6,
  protocol: 10,
  labels: 13,
  zone: 17,
  id: 23,
} as const;

export function loadCt(key: keyof typeof CT_KEYS, slot = 0): NftExpression {
  return expression('ct', { dreg: register(slot), key: CT_KEYS[key] });
}

/** NFT_CT_SRC_IP and its kin. */
const CT_TUPLE_KEYS = {
  ipv4: { source: 19, dest: 20 },
  ipv6: { source: 21, dest: 22 },
  port: { source: 11, dest: 12 },
} as const;

/** `ct original ip saddr`: a field as the packets of that direction have it before NAT. */
export function loadCtTuple(
  direction: 'original' | 'reply',
  field: keyof typeof CT_TUPLE_KEYS,
  side: 'source' | 'dest',
  slot = 0,
): NftExpression {
  const key = CT_TUPLE_KEYS[field][side];
  return expression('ct', { dreg: register(slot), key, direction: Number(direction === 'reply') });
}

export function storeCtMark(slot = 0): NftExpression {
  return expression('ct', { key: CT_KEYS.mark, sreg: register(slot) });
}

/** `ct original zone set`, before conntrack has seen the packet. */
export function storeOriginalZone(): NftExpression {
  return expression('ct', { key: CT_KEYS.zone, direction: 0, sreg: register(0) });
}

/** The zone in which conntrack expects the answers of this connection; 2 bytes. */
export function loadReplyZone(slot: number): NftExpression {
  return expression('ct', { dreg: register(slot), key: CT_KEYS.zone, direction: 1 });
}

/** `ct zone set`, before conntrack has seen the packet. */
export function storeZone(): NftExpression {
  return expression('ct', { key: CT_KEYS.zone, sreg: register(0) });
}

export function notrack(): NftExpression {
  return expression('notrack', {});
}

const SOCKET_KEYS = { transparent: 0, mark: 1, wildcard: 2 } as const;

/** About the local socket the packet would reach: is it transparent, its mark, is it bound to any address. */
export function loadSocket(key: keyof typeof SOCKET_KEYS, slot = 0): NftExpression {
  return expression('socket', { key: SOCKET_KEYS[key], dreg: register(slot) });
}

/** NFTA_FIB_F_SADDR and NFTA_FIB_F_DADDR. */
const FIB_FLAGS = { source: 1, destination: 2 } as const;
const NFT_FIB_RESULT_ADDRTYPE = 3;

/** The routing type (RTN_*) of an address of the packet. */
export function loadAddressType(of: keyof typeof FIB_FLAGS, slot = 0): NftExpression {
  return expression('fib', {
    dreg: register(slot),
    result: NFT_FIB_RESULT_ADDRTYPE,
    flags: FIB_FLAGS[of],
  });
}

const NFTA_FIB_F_IIF = 8;
const NFT_FIB_RESULT_OIF = 1;

/** `fib daddr . iif oif exists`, in prerouting: the packet would leave by the interface that it came in on. */
export function matchHairpin(): NftExpression[] {
  const flags = FIB_FLAGS.destination | NFTA_FIB_F_IIF;
  return [
    expression('fib', { dreg: register(0), result: NFT_FIB_RESULT_OIF, flags }),
    compare('!=', hostWord(0)),
  ];
}

/** `fib saddr . iif oif missing`, in prerouting: a reply would leave by another interface than the packet came in on. */
export function matchNoReversePath(): NftExpression[] {
  const flags = FIB_FLAGS.source | NFTA_FIB_F_IIF;
  return [
    expression('fib', { dreg: register(0), result: NFT_FIB_RESULT_OIF, flags }),
    compare('==', hostWord(0)),
  ];
}

const NFT_FIB_RESULT_OIFNAME = 2;

/** `fib saddr oifname NAME`, in prerouting: the route to the packet's sender leads through this interface. */
export function matchRouteToSource(name: string): NftExpression[] {
  return [
    expression('fib', { dreg: register(0), result: NFT_FIB_RESULT_OIFNAME, flags: FIB_FLAGS.source }),
    compare('==', interfacePattern(name)),
  ];
}

/** Loads a constant, hex. */
export function loadImmediate(value: string, slot = 0): NftExpression {
  return expression('immediate', { dreg: register(slot), data: { value } });
}

// Calculating and comparing.

/** `register & mask`; both as long as `mask` (hex, at most 16 bytes). */
export function maskRegister(mask: string, slot = 0): NftExpression {
  return bitwise(mask, '00'.repeat(mask.length / 2), slot);
}

/** `(register & mask) ^ xor`: sets and clears single bits of a mark. */
export function bitwise(mask: string, xor: string, slot = 0): NftExpression {
  const reg = register(slot);
  return expression('bitwise', {
    sreg: reg,
    dreg: reg,
    len: mask.length / 2,
    mask: { value: mask },
    xor: { value: xor },
  });
}

export const COMPARISONS = { '==': 0, '!=': 1, '<': 2, '<=': 3, '>': 4, '>=': 5 } as const;

/** Goes on with the rule only when the register compares so with `value` (hex, network order for < and >). */
export function compare(operator: keyof typeof COMPARISONS, value: string, slot = 0): NftExpression {
  return expression('cmp', { sreg: register(slot), op: COMPARISONS[operator], data: { value } });
}

/** Continues only if the register is below `from` or above `to`. */
export function outsideOfRange(from: string, to: string, slot = 0): NftExpression {
  return expression('range', { sreg: register(slot), op: 1, from: { value: from }, to: { value: to } });
}

/** Goes on only when the key in the first register is in the set. Kernels before 6.5 refuse this for a map. */
export function lookupSet(set: string): NftExpression {
  return expression('lookup', { set, sreg: register(0) });
}

const NFT_LOOKUP_F_INV = 1;

/** Continues only if the key in the first register is not in the set. */
export function notInSet(set: string): NftExpression {
  return expression('lookup', { set, sreg: register(0), flags: NFT_LOOKUP_F_INV });
}

/** Loads the map's value for the key in the first register; the rule ends here when there is none. */
export function lookupMap(map: string, slot = 0): NftExpression {
  return expression('lookup', { set: map, sreg: register(0), dreg: register(slot) });
}

/** Adds the key in the first register to a set that has `timeoutMs`. The kernel keeps 65,535 keys at most. */
export function addToSet(set: string): NftExpression {
  return expression('dynset', { set, op: 0, sreg: register(0) });
}

/** Like `addToSet`, and a key that is there starts its time again. The rule ends here when the set is full. */
export function renewInSet(set: string): NftExpression {
  return expression('dynset', { set, op: 1, sreg: register(0) });
}

/** Like `renewInSet`, with the value in the registers from `slot`. A key that is there keeps its value. */
export function renewInMap(map: string, slot: number): NftExpression {
  return expression('dynset', { set: map, op: 1, sreg: register(0), sregData: register(slot) });
}

/** Like `renewInMap`, and the element counts the packet. */
export function countInMap(map: string, slot: number): NftExpression {
  return { name: 'dynset', data: { ...renewInMap(map, slot).data, expression: counter() } };
}

/** Like `renewInMap`. The rule ends here while the packets of this key exceed the rate. */
export function limitInMap(map: string, slot: number, perSecond: number, burst: number): NftExpression {
  const limit = expression('limit', { rate: perSecond, unit: 1, burst, type: 0, flags: 0 });
  return { name: 'dynset', data: { ...renewInMap(map, slot).data, expression: limit } };
}

/** Like `renewInSet`, and the element counts the packet. */
export function countInSet(set: string): NftExpression {
  return { name: 'dynset', data: { ...renewInSet(set).data, expression: counter() } };
}

/** Removes the key in the first register. */
export function deleteFromSet(set: string): NftExpression {
  return expression('dynset', { set, op: 2, sreg: register(0) });
}

/** Like `deleteFromSet`. The kernel demands a register for the value, and does not use it. */
export function deleteFromMap(map: string, slot: number): NftExpression {
  return expression('dynset', { set: map, op: 2, sreg: register(0), sregData: register(slot) });
}

// Deciding.

export const VERDICTS = { drop: 0, accept: 1, continue: -1, return: -5 } as const;
export const NFT_JUMP = -3;
const NFT_GOTO = -4;
const NFT_REG_VERDICT = 0;

export function verdict(kind: keyof typeof VERDICTS): NftExpression {
  return expression('immediate', { dreg: NFT_REG_VERDICT, data: { verdict: { code: VERDICTS[kind] } } });
}

function callTo(code: typeof NFT_JUMP | typeof NFT_GOTO, chain: string): NftExpression {
  return expression('immediate', { dreg: NFT_REG_VERDICT, data: { verdict: { code, chain } } });
}

export const jumpTo = (chain: string): NftExpression => callTo(NFT_JUMP, chain);

/** Like a jump that never comes back. */
export const goTo = (chain: string): NftExpression => callTo(NFT_GOTO, chain);

const NFT_REJECT_TCP_RST = 1;

/** Answers TCP with a reset: the client sees "connection refused" at once. */
export function rejectWithReset(): NftExpression {
  return expression('reject', { type: NFT_REJECT_TCP_RST });
}

const NFT_REJECT_ICMPX_UNREACH = 2;
const NFT_REJECT_ICMPX_ADMIN_PROHIBITED = 3;

/** Answers with "administratively prohibited", in ICMP or ICMPv6. */
export function rejectAsProhibited(): NftExpression {
  return expression('reject', {
    type: NFT_REJECT_ICMPX_UNREACH,
    icmpCode: NFT_REJECT_ICMPX_ADMIN_PROHIBITED,
  });
}

/** Hands the packet to the transparent listener on the port in the register; the rule ends here when there is none. */
export function tproxy(slot = 0): NftExpression {
  return expression('tproxy', { family: 0, regPort: register(slot) });
}

export function counter(): NftExpression {
  return expression('counter', {});
}

export function masquerade(): NftExpression {
  return expression('masq', {});
}

const NFT_NAT_SNAT = 0;
const NF_NAT_RANGE_MAP_IPS = 1;

/** `snat to` the address in the register. */
export function sourceNat(family: 'ipv4' | 'ipv6', slot = 0): NftExpression {
  return expression('nat', {
    type: NFT_NAT_SNAT,
    family: family === 'ipv4' ? NFPROTO_IPV4 : NFPROTO_IPV6,
    minimumAddress: register(slot),
    maximumAddress: register(slot),
    flags: NF_NAT_RANGE_MAP_IPS,
  });
}

// Phrases.

export const IPPROTO_TCP = 6;
const NFPROTO_IPV4 = 2;
const NFPROTO_IPV6 = 10;
const RTN_LOCAL = 2;

const byte = (value: number) => value.toString(16).padStart(2, '0');

/** `meta l4proto 6` */
export function matchL4Protocol(protocol: number): NftExpression[] {
  return [loadMeta('l4proto'), compare('==', byte(protocol))];
}

/** `meta nfproto ipv4` */
export function matchFamily(family: 'ipv4' | 'ipv6', operator: '==' | '!=' = '=='): NftExpression[] {
  return [loadMeta('nfproto'), compare(operator, byte(family === 'ipv4' ? NFPROTO_IPV4 : NFPROTO_IPV6))];
}

/** A name, or with an asterisk at its end how it begins. */
const interfacePattern = (name: string): string =>
  name.endsWith('*') ? Buffer.from(name.slice(0, -1)).toString('hex') : interfaceNameBytes(name);

/** `iifname "eth0"`, `iifname "eth*"` */
export function matchInputInterface(name: string, operator: '==' | '!=' = '=='): NftExpression[] {
  return [loadMeta('iifname'), compare(operator, interfacePattern(name))];
}

/** `oifname "eth0"`, `oifname "eth*"` */
export function matchOutputInterface(name: string, operator: '==' | '!=' = '=='): NftExpression[] {
  return [loadMeta('oifname'), compare(operator, interfacePattern(name))];
}

/** `meta mark & mask == value` */
export function matchMark(value: number, mask = 0xffffffff): NftExpression[] {
  const masked = mask >>> 0 === 0xffffffff ? [] : [maskRegister(hostWord(mask))];
  return [loadMeta('mark'), ...masked, compare('==', hostWord(value))];
}

/** `meta mark set value` */
export function setMark(value: number): NftExpression[] {
  return [loadImmediate(hostWord(value)), storeMeta('mark')];
}

/** `fib daddr type local`: the packet is for this host itself, or not. */
export function matchLocalDestination(operator: '==' | '!=' = '==', slot = 0): NftExpression[] {
  return [loadAddressType('destination', slot), compare(operator, hostWord(RTN_LOCAL), slot)];
}

/** `fib saddr type local`: the packet has an address of this host, or another's. */
export function matchLocalSource(operator: '==' | '!='): NftExpression[] {
  return [loadAddressType('source'), compare(operator, hostWord(RTN_LOCAL))];
}

export const CT_STATE_BITS = { invalid: 1, established: 2, related: 4, new: 8, untracked: 64 } as const;

/** `ct state established,related` */
export function matchCtState(...states: readonly (keyof typeof CT_STATE_BITS)[]): NftExpression[] {
  const bits = states.reduce((sum, state) => sum | CT_STATE_BITS[state], 0);
  return [loadCt('state'), maskRegister(hostWord(bits)), compare('!=', hostWord(0))];
}

const CT_STATUS_BITS = {
  expected: 1 << 0,
  answered: 1 << 1,
  assured: 1 << 2,
  confirmed: 1 << 3,
  snat: 1 << 4,
  dnat: 1 << 5,
} as const;

/**
 * `ct status`: `confirmed` from the second packet of a connection on; `assured`: its handshake is complete; `dnat`: it goes elsewhere
 * than it was sent to; `expected`: by a helper.
 */
export function matchCtStatus(
  wanted: Partial<Record<keyof typeof CT_STATUS_BITS, boolean>>,
): NftExpression[] {
  let mask = 0;
  let value = 0;
  for (const [name, bit] of Object.entries(CT_STATUS_BITS)) {
    const isSet = wanted[name as keyof typeof CT_STATUS_BITS];
    if (isSet !== undefined) mask |= bit;
    if (isSet === true) value |= bit;
  }
  return [loadCt('status'), maskRegister(hostWord(mask)), compare('==', hostWord(value))];
}

const labelBytes = (...bits: readonly number[]): string =>
  [0, 1, 2, 3]
    .map((word) => hostWord(bits.reduce((sum, bit) => sum + (word === bit >> 5 ? 2 ** (bit & 31) : 0), 0)))
    .join('');

/** `ct label 7`, or its absence. Of several labels, any one counts. */
export function matchCtLabel(bits: number | readonly number[], isSet = true): NftExpression[] {
  const mask = labelBytes(...[bits].flat());
  return [loadCt('labels'), maskRegister(mask), compare(isSet ? '!=' : '==', '00'.repeat(16))];
}

/** The connection has all of the first labels, and none of the second. */
export function matchCtLabels(set: readonly number[], unset: readonly number[]): NftExpression[] {
  return [loadCt('labels'), maskRegister(labelBytes(...set, ...unset)), compare('==', labelBytes(...set))];
}

/** The connection lacks at least one of these labels. */
export function lacksCtLabel(...bits: readonly number[]): NftExpression[] {
  return [loadCt('labels'), maskRegister(labelBytes(...bits)), compare('!=', labelBytes(...bits))];
}

export const usesCtLabels = ({ name, data }: NftExpression): boolean =>
  name === 'ct' && data?.['key'] === CT_KEYS.labels;

/** `ct label set 7`; the other labels stay. */
export function setCtLabel(bit: number): NftExpression[] {
  return [loadImmediate(labelBytes(bit)), expression('ct', { key: CT_KEYS.labels, sreg: register(0) })];
}

/** `tproxy to :port` */
export function tproxyTo(port: number): NftExpression[] {
  return [loadImmediate(portBytes(port)), tproxy()];
}
