import type { PeerId } from '../../events/brand.ts';
import type { ServiceView, Views } from '../views.ts';

/** The services that concern a host, oldest first. */
export interface Relevant {
  /** Running, and this host is the source. */
  readonly entries: readonly ServiceView[];
  /** Running, and this host is an exit. */
  readonly exits: readonly ServiceView[];
  /** Stopped with `on_failure: reject`, and this host is the source. */
  readonly refusing: readonly ServiceView[];
}

const isMember = (views: Pick<Views, 'peers'>, peer: PeerId): boolean =>
  views.peers.get(peer)?.membership === 'member';

/** The exits that a service names, in order of preference. */
export const namedExits = <Id extends string>(service: {
  readonly target_peer_id: Id;
  readonly fallback_peer_ids?: readonly Id[];
}): readonly Id[] => [...new Set([service.target_peer_id, ...(service.fallback_peer_ids ?? [])])];

/** Those of them that are members. */
export const exitsOf = (views: Pick<Views, 'peers'>, service: ServiceView): readonly PeerId[] =>
  namedExits(service).filter((peer) => peer !== service.source_peer_id && isMember(views, peer));

/** Whether a service runs: its source and an exit are members, and not set aside by the node cap. */
export const isCarried = (views: Pick<Views, 'peers'>, service: ServiceView): boolean =>
  isMember(views, service.source_peer_id) && exitsOf(views, service).length > 0;

export function relevantServices(views: Views, local: PeerId): Relevant {
  const runs = (service: ServiceView): boolean => isCarried(views, service);
  // A host that is out of the cluster refuses nothing: nobody could change or delete the service there.
  const inCluster = isMember(views, local) || views.peers.get(local)?.membership === 'set_aside';
  const services = views.services.list();
  const own = services.filter((service) => service.source_peer_id === local);
  return {
    entries: own.filter(runs),
    exits: services.filter((service) => exitsOf(views, service).includes(local) && runs(service)),
    refusing: own.filter((service) => inCluster && service.on_failure === 'reject' && !runs(service)),
  };
}
