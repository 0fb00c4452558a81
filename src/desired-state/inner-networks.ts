/**
 * Finds the networks that this host reaches by a route of their own. When such a route goes, the kernel sends their traffic towards the
 * internet. So they are remembered, and the guard keeps decrypted packets to them off the uplinks. Pure.
 */

import type { DefaultRoutes, Hop, InnerNetwork } from '../../projections/desired/contract.ts';
import { EVERYWHERE } from '../../projections/desired/guarded-routes.ts';
import type { HostInterface } from '../../projections/desired/interface-roles.ts';
import {
  isDefault,
  isInternalInterface,
  isPrivate,
  PRIVATE,
} from '../../projections/desired/site-networks.ts';
import type { Cidr } from '../vocabulary/brand.ts';
import { familyOf } from '../vocabulary/net/cidr.ts';
import { networkIndex } from '../vocabulary/net/network-index.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';

export interface KnownNetwork extends InnerNetwork {
  readonly interface: string;
  /** No route names it now. */
  readonly isLost: boolean;
  /**
   * Set if it stands for the default route of its family. `outer` then has the uplinks that are on no network of the site.
   * `alone`: the host has no LAN, so its site may lie behind that route.
   */
  readonly outside?: 'beside a LAN' | 'alone';
}

export interface Routing {
  readonly hops: readonly Hop[];
  readonly interfaces: readonly Pick<HostInterface, 'name' | 'mayLeadOut'>[];
}

/** The facts that the cluster's configuration has about this host. */
export interface Declared {
  /** Its declared uplinks, which lead outside also while they have no route. */
  readonly uplinks: readonly string[];
  /** The addresses of the other peers, as networks. */
  readonly peers: readonly string[];
  /** Its client networks, and the destinations of the services with `reject` that end here. */
  readonly networks: readonly Cidr[];
  /** A hub may have no network, and must still know its uplinks to drop forged packets. */
  readonly isGateway?: boolean;
}

/** Each is compared with all routes over the uplinks. */
const MAX_ROUTED_NETWORKS = 200;

const sorted = <T extends string>(all: readonly T[]): T[] => [...new Set(all)].sort();
const isSpecific = ({ cidr, kind }: Hop): boolean =>
  kind !== 'policy' && !isDefault(cidr) && !/^fe[89ab]/.test(cidr);

export function innerNetworks(
  before: readonly KnownNetwork[],
  { hops, interfaces }: Routing,
  declared: Declared,
): KnownNetwork[] {
  const known = before.filter(({ behind }) => behind !== 'assumed');
  const specific = hops.filter(isSpecific);
  const connected = specific.filter(({ kind }) => kind === 'connected');
  const hopsTo = Map.groupBy(specific, ({ cidr }) => cidr);
  const [peers, served] = [networkIndex(declared.peers), networkIndex(declared.networks)];
  const named = networkIndex(declared.networks.filter((cidr) => !isDefault(cidr)));
  // A private WAN may have only a summary route.
  const outward = hops.filter(
    ({ cidr, kind }) => isDefault(cidr) || (kind !== 'connected' && peers.hasPartOf(cidr)),
  );
  const waysOut = new Set([
    ...declared.uplinks,
    ...interfaces.flatMap((one) => (one.mayLeadOut ? one.name : [])),
  ]);
  const isUplink = (name: string): boolean => waysOut.has(name);

  /** A LAN may have a default route too. The last uplinks stand while there is no other, so that a flapping line changes no rule. */
  function outerOf(cidr: Cidr, place: string): readonly string[] {
    const inner = [place, ...connected.flatMap((one) => (one.cidr === cidr ? one.interface : []))];
    const isOuter = (name: string) => !inner.includes(name);
    const now = outward
      .filter((one) => familyOf(one.cidr) === familyOf(cidr))
      .filter((one) => isDefault(one.cidr) || (one.cidr !== cidr && isWithin(cidr, one.cidr)))
      .map((one) => one.interface);
    const last =
      known.find((one) => one.cidr === cidr) ??
      (now.length > 0 ? undefined : known.find((one) => familyOf(one.cidr) === familyOf(cidr)));
    return sorted([...declared.uplinks, ...(now.some(isOuter) ? now : (last?.outer ?? []))]).filter(isOuter);
  }

  /** Containers' networks and learned routes come and go, so they count only if the configuration names them. */
  function isGuarded({ cidr, interface: name }: Pick<Hop, 'cidr' | 'interface'>): boolean {
    if (isInternalInterface(name)) return named.overlaps(cidr);
    if (!isPrivate(cidr)) return (isUplink(name) ? named : served).overlaps(cidr);
    return !declared.uplinks.includes(name) || named.overlaps(cidr);
  }

  /** The network has another place, or its port has been renumbered and the configuration no longer names it. */
  const isGivenUp = (old: KnownNetwork): boolean =>
    (hopsTo.get(old.cidr) ?? []).some(({ kind }) => kind !== 'other') ||
    ((isUplink(old.interface) || !named.overlaps(old.cidr)) &&
      connected.some((one) => one.interface === old.interface && familyOf(one.cidr) === familyOf(old.cidr)));

  const byInterface = Map.groupBy(
    hops.filter(({ cidr }) => !isDefault(cidr)),
    (one) => one.interface,
  );
  const routedOut = (cidr: Cidr, outer: readonly string[]) =>
    sorted(
      outer
        .flatMap((name) => byInterface.get(name) ?? [])
        .flatMap((one) => (isWithin(one.cidr, cidr) ? one.cidr : [])),
    );

  const learned = specific.filter(
    (one) => one.kind === 'other' && !isUplink(one.interface) && named.overlaps(one.cidr),
  );
  const remembered = known.filter((old) => !isGivenUp(old));
  const beyond = [
    ...specific.filter(({ kind }) => kind === 'static'),
    ...learned,
    ...remembered.filter(({ behind }) => behind),
  ].map((one) => ({ ...one, behind: 'router' as const }));
  const firstOf = <One extends { readonly cidr: Cidr }>(all: readonly One[]) =>
    [...Map.groupBy(all, ({ cidr }) => cidr).values()].flatMap(([first]) => first ?? []);
  const places = firstOf<Pick<KnownNetwork, 'cidr' | 'interface' | 'behind'>>([
    ...connected.filter(isGuarded),
    ...remembered.filter((one) => !one.behind && isGuarded(one)),
    ...firstOf(beyond.filter(isGuarded)).slice(0, MAX_ROUTED_NETWORKS),
  ]).sort((a, b) => (a.cidr < b.cidr ? -1 : 1));
  const found = places.flatMap(({ cidr, interface: name, behind }): KnownNetwork[] => {
    const [outer, isLost] = [outerOf(cidr, name), !hopsTo.has(cidr)];
    return outer.length === 0
      ? []
      : [{ cidr, outer, routed: routedOut(cidr, outer), interface: name, isLost, ...(behind && { behind }) }];
  });
  // A host with one interface reaches its site's other networks by the default route.
  const hasLan = found.some((one) => isPrivate(one.cidr) && !isInternalInterface(one.interface));
  const assumed = (hasLan ? (PRIVATE as Cidr[]) : []).flatMap((cidr): KnownNetwork[] => {
    const outer = outerOf(cidr, '').filter((name) =>
      connected.some(
        (one) => one.interface === name && familyOf(one.cidr) === familyOf(cidr) && !isPrivate(one.cidr),
      ),
    );
    return outer.length === 0
      ? []
      : [{ cidr, outer, routed: routedOut(cidr, outer), interface: '', isLost: false, behind: 'assumed' }];
  });
  // A gateway beside its router has one interface for the site and for the outside.
  const shared = specific
    .filter(({ cidr, kind }) =>
      kind === 'connected' ? named.overlaps(cidr) : named.covers(cidr) && !peers.hasPartOf(cidr),
    )
    .flatMap((one) => (declared.uplinks.includes(one.interface) ? [] : one.interface));
  const lans = found.filter((one) => named.overlaps(one.cidr) && !isInternalInterface(one.interface));
  const leading = [...lans.flatMap(({ outer }) => outer), ...outward.map((one) => one.interface)];
  const last = before.find(({ outside }) => outside)?.outer ?? [];
  const uplinks = sorted(leading.length > 0 ? leading : last).filter((name) => !shared.includes(name));
  const outside = lans.some((one) => !uplinks.includes(one.interface)) ? 'beside a LAN' : 'alone';
  const defaults = (
    uplinks.length > 0 && (declared.networks.length > 0 || declared.isGateway) ? EVERYWHERE : []
  ).map(
    (cidr): KnownNetwork => ({
      cidr,
      outer: uplinks,
      routed: routedOut(cidr, uplinks).filter(named.overlaps),
      interface: '',
      isLost: false,
      behind: 'assumed',
      outside,
    }),
  );
  return [...found, ...assumed, ...defaults];
}

/** The last interfaces stay while there is no default route, so that no packet passes when one returns. */
export function defaultRoutes(
  before: DefaultRoutes,
  known: readonly KnownNetwork[],
  hops: readonly Hop[],
  { uplinks }: Declared,
): DefaultRoutes {
  const now = hops.flatMap((one) => (isDefault(one.cidr) ? one.interface : []));
  const last = now.length > 0 ? [] : [...before.interfaces, ...known.flatMap(({ outer }) => outer)];
  const interfaces = sorted([...now, ...uplinks, ...last]);
  const specific = hops.filter(({ cidr, interface: name }) => interfaces.includes(name) && !isDefault(cidr));
  return { interfaces, routed: sorted(specific.map(({ cidr }) => cidr)) };
}

/** The networks of a site for which its gateway has no route. The guard keeps their decrypted traffic off the uplinks. */
export function unroutedNetworks(
  site: readonly Cidr[],
  known: readonly KnownNetwork[],
  hops: readonly Hop[],
) {
  const uplinks = known.find(({ outside }) => outside === 'beside a LAN')?.outer;
  if (uplinks === undefined) return [];
  const routes = [
    ...known.filter(({ behind }) => behind !== 'assumed'),
    ...hops.filter((one) => !isDefault(one.cidr)),
  ];
  const inward = networkIndex(routes.flatMap((one) => (uplinks.includes(one.interface) ? [] : one.cidr)));
  return site.filter((cidr) => !inward.covers(cidr) && !routes.some((one) => isWithin(one.cidr, cidr)));
}

/** Those destinations for which this host has only a default route. The guard cannot tell whether that route leads into the site. */
export function unknownNetworks(
  destinations: readonly Cidr[],
  known: readonly KnownNetwork[],
  hops: readonly Hop[],
): Cidr[] {
  const placed = networkIndex([...known, ...hops].flatMap(({ cidr }) => (isDefault(cidr) ? [] : cidr)));
  const hasDefault = (cidr: Cidr) =>
    hops.some((one) => isDefault(one.cidr) && familyOf(one.cidr) === familyOf(cidr));
  return sorted(destinations).filter(
    (cidr) =>
      hasDefault(cidr) && (isDefault(cidr) ? known.every(({ outside }) => outside) : !placed.overlaps(cidr)),
  );
}
