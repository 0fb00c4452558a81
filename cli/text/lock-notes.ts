/** A lock keeps a site from adding routes that take a service's traffic, but deletes none that it has already. */

import { takesFrom, trafficOf } from '../../projections/locks.ts';
import type { Route, Service } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { printable } from '../output/terminal.ts';
import { withNetworks } from './route-sides.ts';

const MAX_NOTES = 5;

export async function lockNotes(client: Client, locked: Service): Promise<readonly string[]> {
  const { source_peer_id } = locked;
  const traffic = (route: Route) => trafficOf(route as Parameters<typeof trafficOf>[0]);
  const guarded = locked.routes.flatMap(withNetworks).map(traffic);
  // The service is locked, also if this credential may not list the others.
  const others = await client.list('/v1/services', 'services', { source_peer_id }).catch(() => []);
  return others
    .filter((service) => !service.locked)
    .flatMap(({ name, routes }) => {
      const route = routes.flatMap(withNetworks).find((one) => {
        const own = traffic(one);
        return guarded.some((other) => takesFrom(own, other));
      });
      return route === undefined
        ? []
        : printable(
            `Note: route ${route.id} of service ${name} can capture traffic of ${locked.name}. Because ` +
              `${name} is not locked, a limited member could use it to get around the lock. Delete that route, ` +
              `or lock ${name} too.`,
          );
    })
    .slice(0, MAX_NOTES);
}
