/** Whether hosts at other sites can connect to an address. Pure. */
import { isIP, isIPv6 } from 'node:net';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { isPrivate } from './site-networks.ts';

/** RFC 6598 and RFC 7335: behind the NAT of a carrier. */
const CARRIERS = ['100.64.0.0/10', '192.0.0.0/29'];

export const cidrOf = (ip: string): string => `${ip}/${isIPv6(ip) ? 128 : 32}`;

export const isPublic = (ip: string): boolean =>
  !isPrivate(cidrOf(ip)) && !CARRIERS.some((network) => isWithin(cidrOf(ip), network));

/** For `HOST:PORT`. A name may lead anywhere, so it is not private. */
export function isPrivateAddress(address: string): boolean {
  const { host } = splitAddress(address);
  return isIP(host) !== 0 && !isPublic(host);
}
