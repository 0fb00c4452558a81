import { addressHex, type Family, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { type AnyChoice, portRanges, protocolNumber } from '../../src/vocabulary/net/route-choice.ts';

const hex = (value: number, bytes = 1): string => value.toString(16).padStart(2 * bytes, '0');

/** The choice of a narrowed route in hex, as src/native/base/route_choice.h reads it. */
export function encodeChoice({ protocol, ports, except_cidrs = [] }: AnyChoice, family: Family): string {
  const ranges = portRanges(ports);
  // A concurrent change may have moved the route to the other family.
  const exceptions = except_cidrs.filter((cidr) => cidr.includes(':') === (family === 'ipv6'));
  return [
    hex(protocol == null ? 0 : protocolNumber(protocol, family)),
    hex(ranges.length),
    ...ranges.flat().map((port) => hex(port, 2)),
    hex(exceptions.length),
    ...exceptions.map((cidr) => hex(prefixLength(cidr)) + addressHex(cidr)),
  ].join('');
}
