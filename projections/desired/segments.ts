/** Finds the clients or servers of a host from its answer to `GET /v1/networks`, which every release gives. Pure. */
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { type InterfaceFacts, type Role, rolesOf } from './interface-roles.ts';
import type { LocalNetwork } from './local-networks.ts';
import { hostNetwork, isInternalInterface, isPrivate, isTransit } from './site-networks.ts';

type Attached = Pick<LocalNetwork, 'interface' | 'cidr' | 'leads_to' | 'next_hops'>;

/** The networks of one interface, IPv4 first. */
export interface Segment {
  readonly interface: string;
  readonly cidrs: readonly string[];
  readonly role: Role;
  /** The host reaches the other site over it. */
  readonly leadsThere: boolean;
}

export function segmentsOf(networks: readonly Attached[], otherSite: string): readonly Segment[] {
  const interfaces = [...Map.groupBy(networks, (one) => one.interface)].map(
    ([name, own]): InterfaceFacts => ({
      name,
      addresses: own
        .map(({ cidr }) => cidr)
        .sort((a, b) => Number(a.includes(':')) - Number(b.includes(':'))),
      ...(own.some(({ cidr, next_hops }) => next_hops && !cidr.includes(':')) && {
        defaultRoutes: { ipv4: 'main' },
      }),
    }),
  );
  const toPeers = networks.flatMap((one) => (one.leads_to.includes(otherSite) ? one.interface : []));
  return rolesOf(interfaces, { toPeers }).map(({ name, networks: cidrs, role }) => ({
    interface: name,
    cidrs,
    role,
    leadsThere: toPeers.includes(name),
  }));
}

/**
 * The segments that a one-way service most likely serves: the LANs, and the clients of another VPN. A host without those serves one of
 * its other private networks, and the one that leads to the other site comes last.
 */
export function siteSegments(segments: readonly Segment[]): readonly Segment[] {
  const usable = segments.filter(
    (one) =>
      !isInternalInterface(one.interface) && one.cidrs.some((cidr) => isPrivate(cidr) && !isTransit(cidr)),
  );
  const inner = segments.filter(
    (one) =>
      one.role === 'lan' || (usable.includes(one) && ['vpn', 'shared'].includes(one.role) && !one.leadsThere),
  );
  return [inner, usable.filter(({ leadsThere }) => !leadsThere)].find((some) => some.length > 0) ?? usable;
}

/** The networks of an entry's clients. A network that the exit itself is in joins the two hosts, and has none. */
export function clientNetworks(
  networks: readonly Attached[],
  exit: { readonly id: string; readonly address: string },
): readonly string[] {
  const host = hostNetwork(exit.address);
  return siteSegments(segmentsOf(networks, exit.id))
    .filter(({ cidrs }) => !(host !== undefined && cidrs.some((cidr) => isWithin(host, cidr))))
    .flatMap(({ cidrs }) => cidrs);
}
