/**
 * While branches reach only the hub, a branch has no route to the others, and its packets for them would leave unencrypted. So each of
 * its gateways has a derived service that rejects them, like a service with `reject` that has no exit. It is in no list. Pure.
 */
import type { Hlc, PeerId, RouteKey, ServiceId } from '../../events/brand.ts';
import { ISOLATION_NAME } from '../../events/sites.ts';
import type { RouteView, ServiceView, Views } from '../views.ts';

/** The destination of that service's route. */
export const OTHER_BRANCHES = 'other-branches';

/** The lowest priority and the youngest age, so that an operator's route to a branch wins. */
const DERIVED = { created_at: '', created_hlc: '~~' as Hlc, version: 0 } as const;

/** The service and its route have the ULID of their gateway. */
export const gatewayOfIsolation = (service: ServiceId) => service.replace('svc_', 'peer_') as PeerId;

export const isolationRoute = (gateway: PeerId): RouteView => ({
  ...DERIVED,
  key: gateway.replace('peer_', 'rte_') as RouteKey,
  id: 1,
  service_id: gateway.replace('peer_', 'svc_') as ServiceId,
  priority: 0,
  source_cidr: null,
  dest_cidr: null,
  dest_site_id: OTHER_BRANCHES,
  include_local: false,
});

export function isolationServices(
  { sites }: Partial<Pick<Views, 'sites'>>,
  only?: PeerId,
): readonly ServiceView[] {
  const { layout, all = [] } = sites?.() ?? {};
  if (layout?.branches_reach !== 'hub') return [];
  return all
    .flatMap(({ id, gateways }) => (id === layout.hub_id ? [] : gateways))
    .filter((gateway) => gateway === (only ?? gateway))
    .map((gateway) => ({
      ...DERIVED,
      id: isolationRoute(gateway).service_id,
      name: ISOLATION_NAME,
      source_peer_id: gateway,
      target_peer_id: gateway,
      transport_type: 'tcp',
      requires_interface: false,
      desired_ipv4_cidr: null,
      desired_ipv6_cidr: null,
      fully_transparent: false,
      bandwidth_limit_mbps: 0,
      on_failure: 'reject',
      updated_at: '',
    }));
}
