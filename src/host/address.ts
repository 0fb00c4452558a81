/** Where other peers reach this host. */
import { isIPv6 } from 'node:net';
import type { Address } from '../kernel/contract.ts';
import { type HostSnapshot, mainDefaults } from './snapshot.ts';

/** The interface of the default route, IPv4 before IPv6, the lowest metric first; undefined when there is none. */
export function defaultInterface(snapshot: HostSnapshot): string | undefined {
  const routes = mainDefaults(snapshot).filter(({ oif }) => oif !== undefined);
  const best = routes.find(({ family }) => family === 'ipv4') ?? routes[0];
  return snapshot.links.find(({ index }) => index === best?.oif)?.name;
}

/** The order in which a host's addresses are offered to other peers: IPv4 first, temporary and deprecated ones last. */
export const compareAddresses = (a: Address, b: Address): number =>
  a.family.localeCompare(b.family) ||
  Number(a.temporary === true) - Number(b.temporary === true) ||
  Number(a.deprecated === true) - Number(b.deprecated === true);

export interface HostAddress {
  readonly host: string;
  readonly device: string;
  readonly deprecated?: true;
}

export interface HostAddresses {
  /** Without loopback and link-local ones (RFC 4291, RFC 3927). */
  readonly all: readonly HostAddress[];
  /** Those of the parent interface, or of the default route's if it has none; the best first. */
  readonly uplink: readonly HostAddress[];
}

export function addressesOf(snapshot: HostSnapshot, parent: string | undefined): HostAddresses {
  const names = new Map(snapshot.links.map(({ index, name }) => [index, name]));
  const all = snapshot.addresses
    .filter(({ cidr, duplicate }) => !duplicate && !/^(127\.|169\.254\.|::1\/|fe[89ab])/i.test(cidr))
    .sort(compareAddresses)
    .map(({ cidr, linkIndex, deprecated }) => ({
      host: cidr.replace(/\/\d+$/, ''),
      device: names.get(linkIndex) ?? '',
      ...(deprecated && { deprecated }),
    }));
  const uplink = all.some(({ device }) => device === parent) ? parent : defaultInterface(snapshot);
  return { all, uplink: all.filter(({ device }) => device === uplink) };
}

/** Undefined for a name, or for an address that the host does not have. */
export function findAddress({ all }: HostAddresses, host: string): HostAddress | undefined {
  const canonical = (text: string) => (isIPv6(text) ? new URL(`http://[${text}]`).host : text);
  return all.find((one) => canonical(one.host) === canonical(host));
}

/** A unique local address (RFC 4193) is a family of its own here: it outlasts a global prefix, but does not replace it. */
const familyOf = (host: string): string =>
  !isIPv6(host) ? 'ipv4' : /^f[cd]\w\w:/i.test(host) ? 'ula' : 'ipv6';

/**
 * The address that a host should be known by. `home` is the one that it had before any substitute: an address of another
 * interface or family, which some members may not reach. A deprecated address only stays until there is another.
 */
export function chooseAddress(
  addresses: HostAddresses,
  recorded: string,
  home: HostAddress,
): { readonly address: HostAddress; readonly isSubstitute: boolean } | undefined {
  const hasFamily = (one: HostAddress) => familyOf(one.host) === familyOf(home.host);
  const isAlike = (one: HostAddress) => hasFamily(one) && one.device === home.device;
  const candidates = [
    findAddress(addresses, home.host),
    findAddress(addresses, recorded),
    ...addresses.all.filter(isAlike),
    ...addresses.uplink,
  ].flatMap((one) => (one === undefined || one.deprecated ? [] : [one]));
  const address =
    candidates.find(hasFamily) ??
    candidates.find(({ host }) => isIPv6(host) && familyOf(home.host) === 'ula') ??
    candidates[0] ??
    findAddress(addresses, recorded);
  return address && { address, isSubstitute: address.host !== home.host && !isAlike(address) };
}
