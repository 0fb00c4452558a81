/**
 * The connections of any state. Releases before 2.0 stored them as services, with a mark from 1.11 on. Those still carry the
 * traffic until `site.services_retired`, and past states have them. Pure.
 */
import { isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import type { Connected, Connection, RouteView, ServiceView, Views } from '../views.ts';
import { connectionIn, connectionKey, connectionsAmong, sendersTo } from './table.ts';

/** Whether a service between the right gateways has the settings of a connection. */
export const isAdoptable = ({
  keep_source = false,
  traffic_class = 'normal',
}: Pick<ServiceView, 'keep_source' | 'traffic_class'>): boolean => keep_source && traffic_class === 'normal';

export const takesWholeSite = (route: Partial<RouteView>): boolean =>
  (route.source_cidr ?? route.source_site_id) == null && !isNarrowed(route);

/** Version 1.10 wrote no mark, so a route to the whole far side counts as one. */
function storedConnection(views: Views, service: ServiceView): Connected | undefined {
  const { layout } = views.sites();
  const entry = service.source_peer_id;
  const [from, to] = [entry, service.target_peer_id].map((peer) => views.peers.get(peer)?.site_id);
  if (layout === undefined || from === undefined || to === undefined || from === to) return undefined;
  const connection = connectionIn(layout, entry, from, to);
  // An operator may have other services between two branches.
  if (connection.is_direct && !(isAdoptable(service) && sendersTo(layout, to).includes(from)))
    return undefined;
  const leadsThere = ({ dest_site_id }: RouteView): boolean => dest_site_id === connection.dest_site_id;
  const whole = views.routes
    .withPrefixes(service.id, null, null)
    .find((one) => leadsThere(one) && takesWholeSite(one));
  if (whole !== undefined) return { ...connection, service, routes: [whole] };
  if (service.site_link !== connection.dest_site_id) return undefined;
  return { ...connection, service, routes: views.routes.ofService(service.id).filter(leadsThere) };
}

export const connectionOf = (views: Views, service: ServiceView): Connected | undefined =>
  views.sites().hasTable ? views.connections().byId.get(service.id) : storedConnection(views, service);

/** Includes those of gateways that are no members any more. */
export const connectionsIn = (views: Views): readonly Connected[] =>
  views.sites().layout ? views.services.list().flatMap((service) => connectionOf(views, service) ?? []) : [];

/** An operator could delete a stored connection, or its last route. */
export function missingConnections(views: Views): readonly Connection[] {
  if (views.sites().hasTable) return [];
  const routed = connectionsIn(views).filter(({ service }) => views.routes.countOf(service.id) > 0);
  const present = new Set(routed.map(connectionKey));
  return connectionsAmong(views.sites()).filter((one) => !present.has(connectionKey(one)));
}

/** The number of the services that operators have made, which the license limits. */
export const countServices = (views: Views): number => views.services.size - connectionsIn(views).length;
