/**
 * A hub is an exit that has a service with `reject` towards a third peer. Its dials leave unencrypted, so it refuses those that match
 * that service. The guard cannot do this, because a dial does not carry the client's address. Pure.
 */
import type { DesiredFirewall, DesiredTproxy } from '../../projections/desired/contract.ts';
import { findRoute } from '../../projections/desired/find-route.ts';
import type { TproxyHub } from '../engines/tproxy/contract.ts';

/** Undefined on every other host. `digest` is that of `firewall`. */
export function hubOf(
  firewall: DesiredFirewall,
  exits: DesiredTproxy['exits'],
  digest: string,
): TproxyHub | undefined {
  if (exits.length === 0) return undefined;
  const refusing = new Map(
    firewall.services
      .filter(({ on_failure }) => on_failure === 'reject')
      .map(({ service_id, mark }) => [service_id, mark]),
  );
  // A route back to the sender does not count: two sites may have wide routes to each other.
  const leadingTo = new Map<string, readonly number[]>(
    firewall.guarded_peers?.map((one) => [one.peer_id, one.exit_of]),
  );
  if (exits.every(({ peer_id }) => (leadingTo.get(peer_id)?.length ?? 0) === refusing.size)) return undefined;
  return {
    digest,
    routes: firewall.classes,
    refusedBy(peer, client, destination) {
      const service = findRoute(firewall.classes, client, destination)?.service_id;
      const mark = service && refusing.get(service);
      return mark === undefined || leadingTo.get(peer)?.includes(mark) ? undefined : service;
    },
  };
}
