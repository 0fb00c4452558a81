/** Decides which of the entry's own networks a route leaves alone. The kernel's rules, `which` and the previews all ask here. Pure. */
import { prefixLength, widerNetworks } from '../../src/vocabulary/net/cidr.ts';
import {
  type AnyChoice,
  destinationOf,
  isExcepted,
  isWithin,
  overlaps,
} from '../../src/vocabulary/net/route-choice.ts';
import { declaredWithin, type Terms } from './declared-networks.ts';
import { isPrivate, PRIVATE } from './site-networks.ts';

/** A network that a host is directly connected to. Agents before 1.10 give none of the optional fields. */
export interface LocalNetwork {
  readonly interface: string;
  /** The host's own address in it. */
  readonly address: string;
  readonly cidr: string;
  /** The peers that the host reaches over this interface. */
  readonly leads_to: readonly string[];
  /** The interface is a declared uplink, has a default route, or is known to lead to an exit. */
  readonly is_uplink?: true;
  /** The routers and exits in it that the host sends to. */
  readonly next_hops?: readonly string[];
  /** It counts as the site's LAN while the host has declared no network. */
  readonly is_main?: true;
}

export interface Prefixes extends AnyChoice {
  readonly source_cidr: string | null;
  readonly dest_cidr: string | null;
}

export interface LocalSettings {
  readonly include_local?: boolean | null | undefined;
  readonly include_site?: boolean | null | undefined;
  readonly dest_site_id?: string | null | undefined;
}

/** A part of a route's destination that lies at the entry. */
export interface LocalPart {
  /** The network, or one next hop in it. */
  readonly cidr: string;
  readonly network: LocalNetwork;
  /** The route seems meant to carry this part, so its exclusion is a fault. */
  readonly isConflict: boolean;
}

export interface Covered {
  /** All local networks in the destination. No other one bears on the route. */
  readonly networks: readonly LocalNetwork[];
  /** Without `include_local`, the route leaves these to the next route. */
  readonly parts: readonly LocalPart[];
  /** It also leaves these, but only for traffic from the host's own address in their network. */
  readonly ownParts: readonly LocalPart[];
  /** The networks on an uplink that the route carries because of `reject`. */
  readonly guarded: readonly LocalPart[];
  /** The entry's client networks in the destination that are not among the `parts`. */
  readonly behind: readonly string[];
}

export type Coverage = (route: Prefixes & LocalSettings, terms: Terms) => Covered;

export const UNCOVERED: Covered = { networks: [], parts: [], ownParts: [], guarded: [], behind: [] };

export const hostCidr = (address: string): string => `${address}/${address.includes(':') ? 128 : 32}`;

/** Too wide to mean one remote site: a whole private range, a /8, or more than the /48 of a site. */
export const isWide = (destination: string): boolean =>
  destination.includes(':')
    ? prefixLength(destination) < 48
    : prefixLength(destination) <= 8 || PRIVATE.some((range) => isWithin(range, destination));

/**
 * A route covers a local network if its destination is wider, equal or absent. A narrower prefix is intended, and so is an equal
 * one on the link to the exit: neither counts. Nor does a network that the route excepts.
 *
 * A provider or a modem chooses the addresses of an uplink, so they take nothing from a route with `reject`, apart from the next hop.
 * A *summary* is a route that also spans the entry's own site. Local networks are normal there.
 */
export function coverageOf(all: readonly LocalNetwork[]): Coverage {
  const byPrefix = new Map<string, LocalNetwork[]>();
  for (const network of all)
    for (const prefix of [network.cidr, ...widerNetworks(network.cidr)]) {
      const within = byPrefix.get(prefix) ?? [];
      within.push(network);
      byPrefix.set(prefix, within);
    }
  return (route, { exits, on_failure, declared, sparesHost }) => {
    const destination = destinationOf(route);
    const networks = byPrefix.get(destination)?.filter(({ cidr }) => !isExcepted(route, cidr)) ?? [];
    const ofSite = declaredWithin(declared, destination).filter((cidr) => !isExcepted(route, cidr));
    if (networks.length + ofSite.length === 0) return UNCOVERED;

    const stated = declared.own.filter((cidr) => cidr.includes(':') === destination.includes(':'));
    const home = stated.length > 0 ? stated : networks.flatMap(({ cidr, is_main }) => (is_main ? cidr : []));
    const isSummary =
      isWide(destination) || home.some((cidr) => cidr !== destination && isWithin(cidr, destination));
    const isIntended = networks.some(
      ({ cidr, leads_to }) => cidr === route.dest_cidr && exits.some((exit) => leads_to.includes(exit)),
    );
    const spares = route.include_local === false;
    const [parts, ownParts, guarded]: [LocalPart[], LocalPart[], LocalPart[]] = [[], [], []];
    for (const network of networks) {
      const { cidr, address, is_uplink, next_hops = [] } = network;
      const isRemote = declared.others.some(
        (other) => overlaps(other, cidr) && !isAround(other, cidr, stated),
      );
      const isHome = !isRemote && home.some((one) => isWithin(cidr, one));
      const whole = { cidr, network, isConflict: cidr === destination || isRemote || !isSummary };
      const hops = next_hops.map((hop) => ({ ...whole, cidr: hostCidr(hop) }));
      const isSender = route.source_cidr === null || isWithin(hostCidr(address), route.source_cidr);
      if (isIntended && cidr === route.dest_cidr) {
        if (spares && isSender && route.dest_site_id != null) ownParts.push(...hops);
      } else if (spares && is_uplink && on_failure === 'reject' && !isHome) {
        guarded.push(whole);
        // Clients may use the modem as their name server, and the host may have its own servers on that side.
        if (!whole.isConflict) parts.push(...hops);
        const isSegment = !whole.isConflict && hops.length > 0 && isPrivate(cidr);
        if (isSender) ownParts.push(...(isSegment ? [whole] : whole.isConflict ? hops : []));
      } else parts.push(whole);
    }
    if (sparesHost && prefixLength(destination) === 0)
      ownParts.push(...networks.map((network) => ({ cidr: destination, network, isConflict: false })));
    const behind = ofSite.filter((cidr) => !parts.some((part) => isWithin(cidr, part.cidr)));
    return { networks, parts, ownParts, guarded, behind };
  };
}

/** Another site's summary contains the declared network of this one in which `cidr` lies. */
const isAround = (other: string, cidr: string, own: readonly string[]): boolean =>
  own.some((one) => isWithin(cidr, one) && isWithin(one, other));

/** A part without a local network is a client network behind a router. */
export type SparedPart = Pick<LocalPart, 'cidr'> & Partial<LocalPart>;

/** The parts that a route leaves to the next one for every source. No release before 1.10 has routes to sites. */
export function sparedBy(route: LocalSettings, { parts, behind }: Covered): readonly SparedPart[] {
  if (route.include_local !== false) return [];
  const { include_site = route.dest_site_id == null } = route;
  return include_site === false ? [...parts, ...behind.map((cidr) => ({ cidr }))] : parts;
}
