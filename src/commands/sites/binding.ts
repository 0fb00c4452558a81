/** Gives a connection the ID of a service, and with it the settings, the added routes and the history of that service. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { connectionName } from '../../../projections/sites/connections.ts';
import type { Connection, RouteView, ServiceView, Views } from '../../../projections/views.ts';

/**
 * @param views those that have the service under its present name
 * @param routes the routes to the far side that the connection has from then on
 */
export function bindingEvents(
  views: Views,
  { entry, from, to }: Pick<Connection, 'entry' | 'from' | 'to'>,
  { id: entity, name, source_peer_id }: ServiceView,
  routes: readonly RouteView[],
): readonly AnyNewEvent[] {
  const kept = routes.map((route) => ({
    key: route.key,
    number: route.id,
    source_cidr: route.source_cidr,
    source_site_id: route.source_site_id ?? null,
    protocol: route.protocol ?? null,
    ports: route.ports ?? null,
    include_local: route.include_local ?? true,
  }));
  const isChosen = name !== connectionName(views.peers.get(source_peer_id)?.name, views.sites().nameOf(to));
  const data = { gateway_id: entry, site_id: from, to_site_id: to, routes: kept };
  return [
    { type: 'service.connection_set', entity, data },
    ...(isChosen ? [{ type: 'service.updated', entity, data: { name } } as const] : []),
  ];
}
