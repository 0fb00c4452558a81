/** Guesses the site's LAN among the networks of a host, for a host that has declared none. Pure. */
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { isInternalInterface, isPrivate } from '../../projections/desired/site-networks.ts';

const isIpv6 = ({ cidr }: LocalNetwork): boolean => cidr.includes(':');

/**
 * The LAN is on the inner interfaces. A host without any stands beside its router, and shares that router's network with the site.
 * Only the oldest address counts, so that a further one never makes itself the LAN. IPv6 has a private and a public one.
 * @param networks in the kernel's order, which has the oldest IPv4 address of an interface first, and the oldest IPv6 address last
 */
export function withMainNetworks(networks: readonly LocalNetwork[]): readonly LocalNetwork[] {
  const usable = networks.filter((one) => !isInternalInterface(one.interface));
  const inner = usable.filter(({ is_uplink }) => !is_uplink);
  const lans = inner.length > 0 ? inner : usable.filter((one) => isIpv6(one) || one.next_hops);
  const kinds = Map.groupBy(lans, (one) => (isIpv6(one) ? `ipv6 ${isPrivate(one.cidr)}` : 'ipv4'));
  const main = [...kinds.values()].flatMap((alike) => {
    const first = alike[0];
    const oldest =
      first && isIpv6(first) ? alike.findLast((one) => one.interface === first.interface) : first;
    // Each uplink of a host without inner interfaces may be its LAN.
    return inner.length === 0 && oldest && !isIpv6(oldest) ? alike : (oldest ?? []);
  });
  return networks.map((one) => (main.includes(one) ? { ...one, is_main: true } : one));
}
