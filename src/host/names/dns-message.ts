/** DNS queries for addresses, and their answers (RFC 1035). Pure. */
import { textOfAddress } from '../../kernel/rt/cidr.ts';

/** The record types A and AAAA, each with the length of its data. */
const ADDRESS_BYTES = { 1: 4, 28: 16 } as const;
export type AddressType = keyof typeof ADDRESS_BYTES;

const HEADER_BYTES = 12;
const RECURSION_DESIRED = 0x0100;
const IS_RESPONSE = 0x8000;
const IS_TRUNCATED = 0x0200;
const NAME_ERROR = 3;
const CLASS_IN = 1;

/** Undefined if DNS cannot hold the name. */
export function encodeQuery(id: number, name: string, type: AddressType): Buffer | undefined {
  if (name.length > 253 || !/^[\w-]{1,63}(\.[\w-]{1,63})*$/.test(name)) return undefined;
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(id, 0);
  header.writeUInt16BE(RECURSION_DESIRED, 2);
  header.writeUInt16BE(1, 4);
  const labels = name.split('.').map((label) => Buffer.from([label.length, ...Buffer.from(label)]));
  return Buffer.concat([header, ...labels, Buffer.from([0, 0, type, 0, CLASS_IN])]);
}

/** A name ends with an empty label, or with a pointer of two bytes. */
function skipName(message: Buffer, start: number): number {
  let at = start;
  for (let length = message[at] ?? 0; length !== 0; length = message[at] ?? 0) {
    if (length >= 0xc0) return at + 2;
    at += length + 1;
  }
  return at + 1;
}

const questionOf = (message: Buffer, end: number): string =>
  message.toString('latin1', HEADER_BYTES, end).toLowerCase();

/**
 * The addresses in the answer to `query`; none if the name has none. `failed`: the server could not answer.
 * Undefined: the message is no answer to this query.
 */
export function decodeAnswer(query: Buffer, message: Buffer): readonly string[] | 'failed' | undefined {
  if (message.length < query.length || message.readUInt16BE(0) !== query.readUInt16BE(0)) return undefined;
  const flags = message.readUInt16BE(2);
  if ((flags & IS_RESPONSE) === 0 || questionOf(message, query.length) !== questionOf(query, query.length))
    return undefined;
  if ((flags & 0xf) !== 0) return (flags & 0xf) === NAME_ERROR ? [] : 'failed';
  const type = query.readUInt16BE(query.length - 4) as AddressType;
  const addresses: string[] = [];
  // Records of other types, such as the aliases that lead to the addresses, are skipped.
  for (let at = query.length, left = message.readUInt16BE(6); left > 0; left -= 1) {
    const fields = skipName(message, at);
    const data = fields + 10;
    if (data > message.length) break;
    at = data + message.readUInt16BE(fields + 8);
    if (message.readUInt16BE(fields) === type && at - data === ADDRESS_BYTES[type] && at <= message.length)
      addresses.push(textOfAddress(message.toString('hex', data, at)) ?? '');
  }
  return addresses.length === 0 && (flags & IS_TRUNCATED) !== 0 ? 'failed' : addresses;
}
