import type { ClientId, PeerId, RouteKey, ServiceId } from '../events/brand.ts';
import { bootstrapName, type NameOf } from '../events/text/describe.ts';
import type { Views } from './views.ts';

/** The current names of services, peers and credentials, and the numbers of routes. */
export const namesIn =
  (views: Pick<Views, 'services' | 'peers' | 'routes' | 'credentials'>): NameOf =>
  (id) => {
    if (id.startsWith('rte_')) return views.routes.numberOf(id as RouteKey)?.toString();
    if (id.startsWith('svc_')) return views.services.get(id as ServiceId)?.name;
    if (id.startsWith('peer_')) return views.peers.get(id as PeerId)?.name;
    const credential = views.credentials.get(id as ClientId);
    const host = credential?.bootstrap_of && views.peers.get(credential.bootstrap_of);
    return credential?.name ?? (host && bootstrapName(host.name));
  };

/** What people call a service; its id once it is gone. */
export const nameOfService = (views: Views, id: string): string =>
  views.services.get(id as ServiceId)?.name ?? id;
