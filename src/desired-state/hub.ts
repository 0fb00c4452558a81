/**
 * A hub is an exit that has services of its own. Traffic that leaves one service here and matches a route of another is carried on.
 * This file decides for TCP and for `which`; src/reconcilers/iptun/transit.ts has the same rules for the tunnel. Pure.
 */
import type { Cidr, PeerId, ServiceId } from '../../events/brand.ts';
import type { DesiredFirewall, DesiredTproxy, RouteClass } from '../../projections/desired/contract.ts';
import { findRoute, whyNotOnward } from '../../projections/desired/find-route.ts';
import { classKey, classOfRoute } from '../../projections/desired/firewall.ts';
import type { Onward, TproxyHub } from '../engines/tproxy/contract.ts';
import type { CoveringRoute } from './contract.ts';

/**
 * A route that covers the hub's own networks is a catch-all, and does not say that a destination is at the far site. It takes no
 * traffic from another service, which may be meant for a network behind the hub's router. With `reject` it does, because that traffic
 * must not leave unencrypted. No route takes traffic that is meant for the hub's own networks themselves.
 */
export function withKept(
  classes: readonly RouteClass[],
  services: DesiredFirewall['services'],
  covering: readonly CoveringRoute[],
): readonly RouteClass[] {
  const direct = new Set(services.flatMap((one) => (one.on_failure === 'direct' ? one.service_id : [])));
  const kept = new Map<string, Set<Cidr | null>>();
  const home = new Map<string, Set<Cidr>>();
  for (const { route, networks } of covering) {
    const key = classKey(classOfRoute(route));
    if (direct.has(route.service_id)) kept.set(key, (kept.get(key) ?? new Set()).add(route.dest_cidr));
    // Other routes spare those networks anyway.
    if (route.include_local !== false)
      for (const { cidr } of networks) home.set(key, (home.get(key) ?? new Set()).add(cidr as Cidr));
  }
  return classes.map((one) => {
    const [destinations, networks] = [kept.get(classKey(one)), home.get(classKey(one))];
    if (destinations === undefined && networks === undefined) return one;
    return {
      ...one,
      ...(destinations && { kept: [...destinations].sort() }),
      ...(networks && { home: [...networks].sort() }),
    };
  });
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
  const leadsElsewhere = (peer: PeerId) => [...services.keys()].some((id) => exitOf.get(id) !== peer);
  if (!exits.some(({ peer_id }) => leadsElsewhere(peer_id))) return undefined;

  const onward: TproxyHub['onward'] = (peer, client, destination, traffic): Onward => {
    const route = findRoute(firewall.classes, client, destination, traffic);
    const service = route && services.get(route.service_id);
    if (route === undefined || service === undefined) return { way: 'delivered' };
    const { service_id: serviceId, mark, on_failure, rests } = service;
    // Two sites may have wide routes to each other.
    if (exitOf.get(serviceId) === peer) return { way: 'leads_back', serviceId };
    const kept = whyNotOnward(firewall.classes, route, destination);
    if (kept === 'home') return { way: 'delivered' };
    if (!kept && !rests) return { way: 'carried', serviceId, mark };
    return { way: on_failure === 'reject' ? 'refused' : kept ? 'kept' : 'bypassed', serviceId };
  };
  return { digest, routes: firewall.classes, onward };
}
