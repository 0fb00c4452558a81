/** A limited member may not give its traffic more of a link, or of another member's metered uplink, than a full member has. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { ServiceView, Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { uplinksOf } from '../vocabulary/net/uplinks.ts';
import { limitedRefusal } from './gate.ts';
import { serviceOf } from './locks.ts';

const RANK = { low: 0, normal: 1, high: 2 } as const;

/** Whether the event could bring more traffic into the service's class, or take the class to another link. */
function widens(event: AnyNewEvent, service: ServiceView): boolean {
  switch (event.type) {
    case 'service.updated': {
      const { target_peer_id, bandwidth_limit_mbps: limit } = event.data;
      const isRaised =
        limit !== undefined && (limit || Infinity) > (service.bandwidth_limit_mbps || Infinity);
      return target_peer_id !== undefined || isRaised;
    }
    case 'service.fallbacks_set':
      return event.data.fallback_peer_ids.some((exit) => !namedExits(service).includes(exit as PeerId));
    case 'service.keep_source_set':
      return !event.data.keep_source;
    case 'route.include_local_set':
    case 'route.include_site_set':
    case 'route.updated':
    case 'route.choice_set':
      return true;
    default:
      return addsRoute(event);
  }
}

/** Judges the events of a site's request, which concern only its own services and routes. */
export function* requiringFairUse(views: Views, site: PeerId, events: readonly AnyNewEvent[]): Work {
  const refuse = (why: string, remedy?: string) => limitedRefusal(views, site, why, remedy);
  const reclassed = new Set(
    events.flatMap(({ type, entity }) => (type === 'service.class_set' ? entity : [])),
  );
  for (const event of events) {
    yield;
    const service = views.services.get(serviceOf(event) as ServiceId);
    const present = service?.traffic_class ?? 'normal';
    if (event.type === 'service.class_set' && RANK[event.data.traffic_class] > RANK[present])
      throw service === undefined
        ? refuse("may not create a service of class 'high'")
        : refuse(
            `may not raise the class of service ${service.name}`,
            `arctic services update ${service.id} --class ${event.data.traffic_class}`,
          );
    if (service === undefined) continue;
    if (present === 'high' && !reclassed.has(service.id) && widens(event, service))
      throw refuse(`may not add traffic or exits to service ${service.name}, because its class is 'high'`);
    if (event.type !== 'service.standby_use_set' || !event.data.use_standby) continue;
    const metered = namedExits(service)
      .flatMap((exit) => views.peers.get(exit) ?? [])
      .find((exit) => uplinksOf(exit).some(({ standby }) => standby));
    if (metered !== undefined)
      throw refuse(
        `may not let service ${service.name} use the standby uplink of ${metered.name}`,
        `arctic services update ${service.id} --standby`,
      );
  }
}
