/** The networks that setup proposes for the site of this host. Pure. */
import ipaddr from 'ipaddr.js';
import { prefixLength } from '../../events/net/cidr.ts';
import { isPrivate, isTransit, siteSegments } from '../../projections/desired/site-networks.ts';
import type { World } from './world.ts';

type Interface = World['interfaces'][number];

const MODEM = /^(ww|ppp|usb\d|lte|rmnet|modem)/;
const VPN = /^(wg|tun|tap|tailscale|zt|nebula|ipsec|vti)/;
/** In addition to those that `siteSegments` leaves out. */
const GUESTS = /^(cali|cilium|kube-|weave|incusbr|mpqemubr|vboxnet|vmnet)/;

const isIPv6 = (cidr: string): boolean => cidr.includes(':');

/** Without link-local and single addresses. */
export const networksOn = ({ addresses }: Interface): readonly string[] =>
  addresses
    .filter((cidr) => !/^(169\.254\.|fe[89ab])|^[\d.]+\/32$|\/128$/i.test(cidr))
    .map(
      (cidr) =>
        `${(isIPv6(cidr) ? ipaddr.IPv6 : ipaddr.IPv4).networkAddressFromCIDR(cidr).toString()}/${prefixLength(cidr)}`,
    );

/** @param uplinks the interfaces that lead out of the site, also without a default route */
export function proposeLans(interfaces: readonly Interface[], uplinks: readonly string[]): readonly string[] {
  const segments = siteSegments(
    interfaces
      .filter(({ name, isTunnel }) => !isTunnel && ![MODEM, VPN, GUESTS].some((kind) => kind.test(name)))
      .map((one) => ({
        interface: one.name,
        cidrs: networksOn(one).filter((cidr) => !isTransit(cidr)),
        isUplink: one.hasDefaultRoute === true || uplinks.includes(one.name),
      })),
  );
  const [first] = segments;
  if (first?.isUplink) {
    // A one-armed gateway shares its first uplink with the site. With a public IPv4 address, that link is the provider's.
    const isOutside = first.cidrs.some((cidr) => !isIPv6(cidr) && !isPrivate(cidr));
    return isOutside ? [] : [...new Set(first.cidrs)];
  }
  // A modem that looks like Ethernet leases an address to the host, whereas a gateway has a static one on its LAN.
  const unleased = segments.filter(
    (one) => !interfaces.some(({ name, isLeased }) => isLeased && name === one.interface),
  );
  return [...new Set((unleased.length > 0 ? unleased : segments).flatMap(({ cidrs }) => cidrs))];
}
