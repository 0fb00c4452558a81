/** Gives a connection the ID of a service, and with it the settings, the added routes and the history of that service. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { connectionName, farName } from '../../../projections/sites/connections.ts';
import { farEndOf, isToInternet } from '../../../projections/sites/table.ts';
import type { Connection, RouteView, ServiceView, Views } from '../../../projections/views.ts';

/**
 * @param views those that have the service under its present name
 * @param routes the routes to the far side that the connection has from then on
 */
export function bindingEvents(
  views: Views,
  one: Connection,
  { id: entity, name, source_peer_id }: ServiceView,
  routes: readonly RouteView[],
): readonly AnyNewEvent[] {
  const kept = (isToInternet(one) ? [] : routes).map((route) => ({
    key: route.key,
    number: route.id,
    source_cidr: route.source_cidr,
    source_site_id: route.source_site_id ?? null,
    protocol: route.protocol ?? null,
    ports: route.ports ?? null,
    include_local: route.include_local ?? true,
  }));
  const isChosen =
    name !== connectionName(views.peers.get(source_peer_id)?.name, farName(one, views.sites()));
  const data = { gateway_id: one.entry, site_id: one.from, to_site_id: farEndOf(one), routes: kept };
  return [
    { type: 'service.connection_set', entity, data },
    ...(isChosen ? [{ type: 'service.updated', entity, data: { name } } as const] : []),
  ];
}
