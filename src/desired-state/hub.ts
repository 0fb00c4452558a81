/**
 * A hub is an exit that has services of its own. Traffic that leaves one service here and matches a route of another is carried on.
 * This file decides for TCP and for `which`; src/rules/tunnel/transit.ts has the same rules for the tunnel. Pure.
 */

import type { DesiredFirewall, DesiredTproxy, RouteClass } from '../../projections/desired/contract.ts';
import { findRoute, whyNotOnward } from '../../projections/desired/find-route.ts';
import { classKey } from '../../projections/desired/firewall.ts';
import { hubAction } from '../../projections/desired/hub-action.ts';
import { keptByClass } from '../../projections/desired/hub-networks.ts';
import { sourcesDigest } from '../../projections/desired/kept-sources.ts';
import { sha256 } from '../../projections/digest.ts';
import type { Onward, TproxyHub } from '../engines/tproxy/contract.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { isHexIn } from '../vocabulary/net/cidr.ts';
import type { CoveringRoute } from './contract.ts';

export function withKept(
  classes: readonly RouteClass[],
  services: DesiredFirewall['services'],
  covering: readonly CoveringRoute[],
): readonly RouteClass[] {
  const direct = new Set(services.flatMap((one) => (one.on_failure === 'direct' ? one.service_id : [])));
  const kept = keptByClass(covering, ({ route }) => direct.has(route.service_id));
  return classes.map((one) => (kept.has(classKey(one)) ? { ...one, ...kept.get(classKey(one)) } : one));
}

/** Undefined on a host that carries nothing on. `digest` is that of `firewall`. */
export function hubOf(
  firewall: DesiredFirewall,
  entries: DesiredTproxy['entries'],
  exits: DesiredTproxy['exits'],
  digest: string,
): TproxyHub | undefined {
  const exitOf = new Map<ServiceId, PeerId>(entries.map(({ service_id, peer_id }) => [service_id, peer_id]));
  const services = new Map(firewall.services.map((service) => [service.service_id, service]));
  // A direct path carries only the traffic of its two sites, so it makes no hub.
  const direct = new Set(entries.flatMap(({ service_id, counts_for }) => (counts_for ? service_id : [])));
  const leadsElsewhere = (peer: PeerId) =>
    services.keys().some((id) => !direct.has(id) && exitOf.get(id) !== peer);
  if (!exits.some(({ peer_id, counts_for }) => !counts_for && leadsElsewhere(peer_id))) return undefined;

  const keeping = new Set(
    entries.flatMap(({ service_id, kept_sources }) => (kept_sources ? service_id : [])),
  );
  /** The next exit trusts this host with the client's address. */
  const mayShow = (peer: string, client: string): boolean =>
    exits.some(({ peer_id, kept_sources }) => peer_id === peer && isHexIn(kept_sources, client));

  const { site, remote = [] } = firewall.guarded_networks ?? {};
  /** This host could deliver to such a network only across its uplink. */
  const isOfOtherSite = (network: string | null): boolean =>
    site !== undefined && remote.some((one) => one === network);

  const onward: TproxyHub['onward'] = (peer, client, destination, traffic): Onward => {
    const route = findRoute(firewall.classes, client, destination, traffic);
    const service = route && services.get(route.service_id);
    if (route === undefined || service === undefined) return { way: 'delivered' };
    const { service_id: serviceId, mark, on_failure, rests } = service;
    const kept = whyNotOnward(firewall.classes, route, destination);
    const way = hubAction({ leadsBack: exitOf.get(serviceId) === peer, isKept: kept === 'kept', on_failure });
    if (kept === 'home' && way !== 'leads_back') return { way: 'delivered' };
    if (way === 'leads_back' && on_failure === 'reject' && isOfOtherSite(route.dest_cidr))
      return { way: 'refused', serviceId };
    if (way !== 'forwarded') return { way, serviceId };
    if (rests) return { way: on_failure === 'reject' ? 'refused' : 'bypassed', serviceId };
    return keeping.has(serviceId) && !mayShow(peer, client)
      ? { way: 'refused', serviceId }
      : { way: 'carried', serviceId, mark };
  };
  const sources =
    keeping.size === 0
      ? ''
      : ` ${sha256(JSON.stringify([[...keeping], exits.map((one) => one.kept_sources && sourcesDigest(one.kept_sources))]))}`;
  const bypassed = new Set(
    firewall.services.flatMap((one) => (one.rests && one.on_failure === 'direct' ? one.service_id : [])),
  );
  return { digest: digest + sources, routes: firewall.classes, bypassed, onward };
}
