/** Finds the remote networks that the configuration protects at a host, and those that it leaves open. Pure. */

import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { blockedFor } from '../sites/blocked.ts';
import { hiddenAt, hiddenNetworks } from '../sites/mappings.ts';
import { matchesOf } from '../sites/matches.ts';
import { hasDeparted } from '../sites/view.ts';
import type { ServiceView, Views } from '../views.ts';
import type { ProtectedNetwork } from './contract.ts';
import { destinationsOf, MAX_ROUTES, routesOf } from './guarded-routes.ts';
import { relevantServices } from './relevant.ts';
import { isPrivate } from './site-networks.ts';

export interface ConfiguredProtection {
  /** The networks of the other connected sites. */
  readonly sites: readonly Cidr[];
  /** The networks that have left other sites. */
  readonly left: readonly Cidr[];
  /**
   * The private networks at the far end of this host's services with `reject`. While such a service exists, the guard judges each
   * flow, because the far end may open direct connections.
   */
  readonly routed: readonly ProtectedNetwork[];
  /** Computed on demand, because most hosts with many routes protect nothing. */
  exceptions(): {
    /** This host's own networks, and the whole destinations of its services with `direct`. These end a protection. */
    readonly released: readonly Cidr[];
    /** Those, and every other network with which a service with `direct` may exchange plaintext. */
    readonly open: readonly Cidr[];
  };
}

const hasReject = ({ on_failure }: ServiceView): boolean => on_failure === 'reject';

/** The routes that take every protocol and port. */
const wholeRoutes = (views: Views, services: readonly ServiceView[]): readonly ProtectedNetwork[] =>
  services
    .filter(({ id }) => views.routes.countOf(id) <= MAX_ROUTES)
    .flatMap(({ id }) => matchesOf(views, id))
    .flatMap((route) => {
      const { dest_cidr: cidr, source_cidr: source } = route;
      return cidr === null || isNarrowed(route) ? [] : { cidr, ...(source !== null && { source }) };
    });

/** @param clients the remote networks whose addresses this exit's servers see through services with `reject` */
export function configuredProtection(
  views: Views,
  local: PeerId,
  clients: readonly Cidr[],
): ConfiguredProtection {
  const [self, sites] = [views.peers.get(local), views.sites()];
  const { entries, exits, refusing } = relevantServices(views, local);
  const networksOf = (peer: PeerId) => (views.peers.get(peer)?.client_networks ?? []) as readonly Cidr[];
  const isConnected = sites.layout !== undefined && self?.site_id !== undefined && !hasDeparted(self);
  const direct = entries.filter((one) => !hasReject(one));
  const site = sites.get(self?.site_id);
  const [own, isHidden] = [[...networksOf(local), ...hiddenNetworks(site)], hiddenAt(site)];
  const others = isConnected ? sites.all.flatMap((one) => (one === site ? [] : one.networks)) : [];
  return {
    sites: others.filter((cidr) => !isHidden(cidr)),
    left: blockedFor(sites, self).flatMap(({ cidr }) => (isHidden(cidr) ? [] : cidr)),
    routed: [
      ...clients.map((cidr) => ({ cidr, is_client: true as const })),
      ...wholeRoutes(views, [...entries, ...refusing].filter(hasReject)),
    ].filter(({ cidr }) => isPrivate(cidr)),
    exceptions: () => ({
      released: [...own, ...wholeRoutes(views, direct).map(({ cidr }) => cidr)],
      open: [
        ...own,
        ...direct.flatMap((one) =>
          routesOf(views, one).flatMap((route) => destinationsOf(views, route, local)),
        ),
        ...exits.flatMap((one) => (hasReject(one) ? [] : networksOf(one.source_peer_id))),
      ],
    }),
  };
}
