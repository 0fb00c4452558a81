import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { PeerView, ServiceView, Views } from '../views.ts';

/** The services that concern a host, oldest first. */
export interface Relevant {
  /** Running, and this host is the source. */
  readonly entries: readonly ServiceView[];
  /** Running, and this host is an exit. */
  readonly exits: readonly ServiceView[];
  /** Stopped with `on_failure: reject`, and this host is the source. */
  readonly refusing: readonly ServiceView[];
  /** With `on_failure: reject`, running or stopped, and this host is an exit. */
  readonly guarded: readonly ServiceView[];
}

export interface Members {
  readonly peers: {
    get(id: PeerId): Pick<PeerView, 'membership' | 'site_id' | 'is_active_gateway'> | undefined;
  };
}
export type Ends = Pick<
  ServiceView,
  'source_peer_id' | 'target_peer_id' | 'fallback_peer_ids' | 'on_failure' | 'use_standby'
>;

const isMember = (views: Members, peer: PeerId): boolean => views.peers.get(peer)?.membership === 'member';

/** The exits that a service names, in order of preference. */
export const namedExits = <Id extends string>(service: {
  readonly target_peer_id: Id;
  readonly fallback_peer_ids?: readonly Id[];
}): readonly Id[] => [...new Set([service.target_peer_id, ...(service.fallback_peer_ids ?? [])])];

/** Those of them that are members. Of two gateways of one site, the one with the shared address comes first. */
export function exitsOf(views: Members, service: Ends): readonly PeerId[] {
  const exits = namedExits(service).filter(
    (peer) => peer !== service.source_peer_id && isMember(views, peer),
  );
  if (exits.length < 2) return exits;
  const active = exits.filter((peer) => views.peers.get(peer)?.is_active_gateway);
  const siteOf = (peer: PeerId) => views.peers.get(peer)?.site_id;
  return [
    ...new Set(exits.flatMap((peer) => [...active.filter((one) => siteOf(one) === siteOf(peer)), peer])),
  ];
}

/** Whether a service runs: its source and an exit are members, and not set aside by the node cap. */
export const isCarried = (views: Members, service: Ends): boolean =>
  isMember(views, service.source_peer_id) && exitsOf(views, service).length > 0;

/** A host that is out of the cluster refuses nothing: nobody could change or delete the service there. */
const rejectsAt = (views: Members, service: Ends, peer: PeerId): boolean =>
  service.on_failure === 'reject' &&
  ['member', 'set_aside'].includes(views.peers.get(peer)?.membership ?? '');

/** Whether the kernel of a service's source holds its routes: it runs, or it is stopped and refuses. */
export const isHeld = (views: Members, service: Ends): boolean =>
  isCarried(views, service) || rejectsAt(views, service, service.source_peer_id);

export function relevantServices(views: Views, local: PeerId): Relevant {
  const runs = (service: ServiceView): boolean => isCarried(views, service);
  const services = views.services.list();
  const own = services.filter((service) => service.source_peer_id === local);
  return {
    entries: own.filter(runs),
    exits: services.filter((service) => exitsOf(views, service).includes(local) && runs(service)),
    refusing: own.filter((service) => isHeld(views, service) && !runs(service)),
    guarded: services.filter(
      (service) =>
        service.source_peer_id !== local &&
        namedExits(service).includes(local) &&
        rejectsAt(views, service, local),
    ),
  };
}
