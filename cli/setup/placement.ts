/** Where the entry stands in its site, and the step that brings the clients' packets to it. */

import { isIPv6 } from 'node:net';
import { isBehindNat, isPrivate } from '../../projections/desired/site-networks.ts';
import { spelledNetworks } from '../../projections/sites/mappings.ts';
import type { Site } from '../../src/health/facts.ts';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { realPart } from '../../src/vocabulary/net/mapping.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { canonicalIp } from '../../src/vocabulary/net/uplinks.ts';
import type { Answer } from '../answers.ts';
import { inspectSite } from '../commands/agent.ts';
import { fold } from '../output/output.ts';

export type { Site };
export type Placement = 'gateway' | 'beside' | 'self';

export const PLACEMENTS: Record<Placement, string> = {
  gateway: "it is the clients' gateway",
  beside: "it is on the clients' LAN, next to their router",
  self: 'it serves only its own programs',
};

const COLUMNS = 80;
/** The step shares a screen of 24 lines with the verdict. */
const MOST_ROUTES = 4;
const PAGE = 'placement.md in the manual';

export const readSite = (destinations: readonly string[]): Promise<Site> =>
  inspectSite({ networks: destinations });

type Network = Site['networks'][number];

const leadsFar = ({ ways }: Site, { device }: Network): boolean => ways.some((way) => way.device === device);

/** The networks on other interfaces than those that lead to the far networks. Of several uplinks each can lead there. */
function innerNetworks(site: Site): readonly Network[] {
  const { networks, ways, defaultDevices = [] } = site;
  const uplinks = defaultDevices.length > 1 ? defaultDevices : [];
  return ways.every(({ device }) => device === undefined)
    ? []
    : networks.filter((network) => !leadsFar(site, network) && !uplinks.includes(network.device));
}

/** Forwarding is no evidence: the agent switches it on. */
export function guessPlacement(site: Site): Placement {
  if (innerNetworks(site).length > 0) return 'gateway';
  return site.networks.some(({ cidr }) => isPrivate(cidr)) ? 'beside' : 'self';
}

const sentences = (text: string): readonly string[] => fold(text, COLUMNS).split('\n');

/** For each far network, the address of this host that the clients should use. A host with an inner network has its clients there. */
function nextHops(site: Site, destinations: readonly string[]) {
  const candidates = [
    ...innerNetworks(site),
    ...site.networks.filter((one) => leadsFar(site, one)),
    ...site.networks,
  ];
  return destinations.flatMap((destination) => {
    const own = candidates.find(({ address }) => isIPv6(address) === destination.includes(':'));
    return own ? [{ destination, own }] : [];
  });
}

interface Remote {
  readonly destinations: readonly string[];
  readonly onFailure?: 'direct' | 'reject';
  /** The addresses at which this host dials its peers. */
  readonly dialed?: readonly string[];
}

const hostNetwork = (address: string): string => `${address}/${isIPv6(address) ? 128 : 32}`;

/** A peer behind NAT dials this host, so its own address needs no route. */
export const dialedAddresses = (peers: Answer<'GET /v1/peers'>['peers']): readonly string[] =>
  peers
    .filter((peer) => !peer.is_local && !isBehindNat(peer))
    .flatMap(({ address, dialed_at }) => canonicalIp(dialed_at?.host ?? splitAddress(address).host) ?? []);

/** Commands start with two spaces. Pure. */
export function clientStep(
  site: Site,
  placement: Placement,
  { destinations, onFailure, dialed = [] }: Remote,
): readonly string[] {
  if (placement === 'self')
    return sentences(`Only traffic from this host's own programs is carried. For other hosts, see ${PAGE}.`);
  const hops = nextHops(site, destinations);
  const [first] = hops;
  const stranded = destinations.find((one) => !hops.some(({ destination }) => destination === one));
  const warning = stranded
    ? sentences(
        `Clients cannot use this host as their next hop for ${stranded}, because this host has no LAN address of the same IP version.`,
      )
    : [];
  if (first === undefined) return warning;
  const { address, cidr } = first.own;
  if (placement === 'gateway')
    return [
      ...sentences(`Clients need no change if this prints "via ${address}" on a client:`),
      `  ip route get ${site.ways.find(({ network }) => network === first.destination)?.address}`,
      ...warning,
    ];
  const more = hops.length - MOST_ROUTES;
  const peer = dialed.find((one) => destinations.some((far) => isWithin(hostNetwork(one), far)));
  const notes = [
    more > 0 && `Add the other ${more} networks the same way.`,
    peer && `The router also needs a host route to the peer ${peer} over the WAN.`,
    onFailure === 'direct' && 'To bypass Arctic in an outage, a router needs a policy route instead.',
    `See ${PAGE}.`,
  ];
  return [
    ...sentences(`Clients are not carried yet. On the router of ${cidr}, or on each client, add:`),
    ...hops
      .slice(0, MOST_ROUTES)
      .map(({ destination, own }) => `  ip route add ${destination} via ${own.address}`),
    ...sentences(notes.filter(Boolean).join(' ')),
    ...warning,
  ];
}

/** A gateway that its whole site already routes through needs no step. */
export async function siteStep(
  site: Answer<'GET /v1/sites/:id'>,
  { destinations, dialed = [] }: Remote,
  given: string | undefined,
): Promise<readonly string[]> {
  const [networks, sharedAddress] = [spelledNetworks(site).map(realPart), site.shared_address];
  if (networks.length === 0) return [];
  const host = await readSite(destinations);
  const lans = host.networks
    .filter(({ cidr }) => networks.some((one) => overlaps(one, cidr)))
    .map((lan) =>
      sharedAddress && isIPv6(sharedAddress) === isIPv6(lan.address)
        ? { ...lan, address: sharedAddress }
        : lan,
    );
  const isBeside = lans.every(({ device }) => host.defaultDevices?.includes(device));
  if ((given ?? (isBeside ? 'beside' : 'gateway')) !== 'beside') return [];
  return [
    ...clientStep({ ...host, networks: lans }, 'beside', {
      destinations: lans.length > 0 ? destinations : [],
      dialed,
    }),
    ...sentences(
      `This host is not the router of its site. For each site that you add, the router needs a static route through this host.`,
    ),
  ];
}
