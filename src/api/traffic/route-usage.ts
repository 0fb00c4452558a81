/** The measured use of the routes that enter at this host. */

import type { AnyEvent } from '../../../events/envelope.ts';
import { isPause, type Work } from '../../scheduling/slices.ts';
import type { RouteUsage } from '../../vocabulary/effect.ts';
import type { ApiContext } from '../context.ts';

/** A route's measurements say nothing about the time before it took this traffic here. */
const redirects = ({ type, data }: AnyEvent): boolean =>
  type === 'route.choice_set' ||
  ['source_peer_id', 'source_cidr', 'dest_cidr'].some((field) => field in data);

/** When this host learned of the last event that gave a service its entry, or a route its traffic. */
function redirectedAt({ log }: ApiContext, entity: string): number {
  const times = log.read({ entity, stream: 'config' }).filter(redirects);
  return times.reduce((last, { position }) => Math.max(last, log.recordedAt(position) ?? 0), 0);
}

export function* usageOfRoutes(
  context: ApiContext,
  serviceId: string | undefined,
  numbers: readonly number[] | undefined,
): Work<(RouteUsage & { service_id: string; id: number })[]> {
  const { views, identity, measurements } = context;
  const rows = [];
  for (const { id: service_id, source_peer_id } of views.services.list()) {
    if (source_peer_id !== identity.peerId || (serviceId ?? service_id) !== service_id) continue;
    const usageOf = measurements.routeUsage(service_id);
    const entered = redirectedAt(context, service_id);
    const routes =
      numbers?.flatMap((number) => views.routes.byNumber(service_id, number) ?? []) ??
      views.routes.ofService(service_id);
    for (const { key, id, version, created_at } of routes) {
      if (isPause(rows.length)) yield;
      const changed = version > 1 ? redirectedAt(context, key) : Date.parse(created_at);
      rows.push({ service_id, id, ...usageOf(key, Math.max(entered, changed)) });
    }
    yield;
  }
  return rows;
}
