/** Classifies networks and the names of interfaces. Pure. */

import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { checkNetwork, prefixLength } from '../../src/vocabulary/net/cidr.ts';
import { authorityOf } from '../../src/vocabulary/net/endpoint.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { memoEach } from './memo.ts';

/** RFC 1918 and RFC 4193. */
export const PRIVATE = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'];
/** Networks of two hosts only join routers. */
export const isTransit = (cidr: string): boolean => /^[\d.]+\/3[01]$|\/12[67]$/.test(cidr);

export const isPrivate = (cidr: string): boolean => PRIVATE.some((outer) => isWithin(cidr, outer));

/** VPN clients split the default route into halves, or into larger pieces around the private networks. */
export const MAX_DEFAULT_LENGTH = 8;
export const isDefault = (cidr: string): boolean =>
  prefixLength(cidr) <= MAX_DEFAULT_LENGTH && !isPrivate(cidr);

/** Its neighbours are containers and virtual machines of the host, or peers of Arctic. */
export const isInternalInterface = (name: string): boolean =>
  /^(lo$|arctun|svc_|docker|br-[0-9a-f]{12}$|virbr|lx[cd]br|cni|podman|flannel)/.test(name);

export const hostNetwork = (address: string): string | undefined => {
  const { host } = splitAddress(address);
  const network = checkNetwork(`${host}/${host.includes(':') ? 128 : 32}`);
  return 'cidr' in network ? network.cidr : undefined;
};

/** An admission records the address that a host came from as one more endpoint. */
export const isBehindNat = memoEach(
  (peer: { readonly address: string; readonly endpoints: readonly string[] }): boolean => {
    const own = hostNetwork(peer.address);
    const others = peer.endpoints.flatMap((endpoint) => hostNetwork(authorityOf(endpoint)) ?? []);
    return own !== undefined && isPrivate(own) && others.some((one) => !isPrivate(one));
  },
);
