/**
 * Replaces the services that 1.11 stored between the sites with the table of sites. Each keeps its ID, so open connections go on. No
 * event deletes them, so a host that rolls back to 1.11 still has them.
 */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { GATED_VERSION } from '../../../events/release.ts';
import { connectionsIn } from '../../../projections/sites/stored-connections.ts';
import { connectionKey, connectionsAmong, endsOfSites } from '../../../projections/sites/table.ts';
import type { RouteView, Views } from '../../../projections/views.ts';
import { outdatedMembers } from '../release-gate.ts';
import { bindingEvents } from './binding.ts';

export const RETIRED: AnyNewEvent = { type: 'site.services_retired', entity: 'sites', data: {} };

/** One transaction. Empty if there is nothing to retire, and until every member runs 2.0. */
export function retirementEvents(views: Views): readonly AnyNewEvent[] {
  const sites = views.sites();
  if (sites.hasTable || sites.layout === undefined || outdatedMembers(views, GATED_VERSION).length > 0)
    return [];
  const stored = Map.groupBy(connectionsIn(views), connectionKey);
  const bindings = connectionsAmong(sites, endsOfSites(sites, views.peers.list())).flatMap((connection) => {
    const [one] = stored.get(connectionKey(connection)) ?? [];
    if (one === undefined) return [];
    const { id } = one.service;
    // A service without any route was broken, and not narrowed.
    const whole = {
      key: id.replace('svc', 'rte'),
      id: views.routes.nextNumber(id),
      source_cidr: null,
      include_local: false,
    };
    return bindingEvents(
      views,
      one,
      one.service,
      views.routes.countOf(id) > 0 ? one.routes : [whole as RouteView],
    );
  });
  return [RETIRED, ...bindings];
}
