/**
 * A limited member may create the reverse of its service with `keep_source`, although that begins at the exit. A full member has
 * granted the networks that it leads to. The site cannot change it afterwards.
 */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { addsRoute } from '../../events/log/outline.ts';
import { isLimited } from '../../projections/roles.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import type { Views } from '../../projections/views.ts';
import { forEachOf, type Work } from '../scheduling/slices.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { destinationOf, isWithin, overlaps } from '../vocabulary/net/route-choice.ts';
import { limitedRefusal } from './gate.ts';
import { requirePeer } from './peers.ts';

const mayInherit = (event: AnyNewEvent): boolean =>
  event.type === 'service.class_set'
    ? event.data.traffic_class !== 'high'
    : event.type === 'service.keep_source_set' || event.type === 'service.standby_use_set';

/** The events of a site's request that make such a service. Throws if they go beyond the site's networks or its reach. */
export function* wayBackEvents(
  views: Views,
  site: PeerId,
  events: readonly AnyNewEvent[],
): Work<ReadonlySet<AnyNewEvent>> {
  const [created, ...others] = events.filter((event) => event.type === 'service.created');
  if (created?.type !== 'service.created' || others.length > 0 || created.data.target_peer_id !== site)
    return new Set();
  const exit = created.data.source_peer_id as PeerId;
  const services = views.services.list();
  const isAnswered = services.some(
    (one) => one.keep_source && !one.locked && one.source_peer_id === site && one.target_peer_id === exit,
  );
  const hasRoutes = events.some((event) => addsRoute(event) && event.data.service_id === created.entity);
  if (!isAnswered || !hasRoutes || isLimited(views, exit) || created.data.requires_interface)
    return new Set();

  const { client_networks: own = [], reach = [] } = requirePeer(views, site);
  const refuse = (why: string) => limitedRefusal(views, site, why, 'arctic services reverse SERVICE');
  for (const other of services.filter(({ source_peer_id }) => source_peer_id === exit)) {
    let isRival = other.target_peer_id === site;
    yield* forEachOf(matchesOf(views, other.id), ({ dest_cidr }) => {
      isRival ||= dest_cidr !== null && own.some((one) => overlaps(one, dest_cidr));
    });
    if (isRival)
      throw refuse(
        `may not add a route to its own networks, because service ${other.name} already leads to that site or its networks`,
      );
  }
  const covers = (networks: readonly string[], cidr: string | null): boolean =>
    cidr !== null && networks.some((network) => isWithin(cidr, network));
  return new Set(
    events.filter((event) => {
      if (event.type === 'peer.client_networks_set') {
        const known = views.peers.get(exit)?.client_networks ?? [];
        return (
          event.entity === exit &&
          event.data.client_networks.every((cidr) => covers([...known, ...reach], cidr))
        );
      }
      if (event.type === 'route.include_local_set')
        return event.data.service_id === created.entity && !event.data.include_local;
      if (event.type === 'route.include_site_set')
        return event.data.service_id === created.entity && !event.data.include_site;
      if (!addsRoute(event))
        return event === created || (event.entity === created.entity && mayInherit(event));
      if (event.data.service_id !== created.entity) return false;
      const { source_cidr } = event.data;
      if (
        covers(own, destinationOf(event.data)) &&
        (source_cidr === null ? created.data.on_failure === 'reject' : covers(reach, source_cidr))
      )
        return true;
      throw refuse('may create a service only from networks in its reach to its own client networks');
    }),
  );
}
