import { bootstrapName, type NameOf, printable } from '../events/text/describe.ts';
import type { ClientId, PeerId, RouteKey, ServiceId } from '../src/vocabulary/brand.ts';
import { siteName } from '../src/vocabulary/text/free-name.ts';
import type { CredentialView, Views } from './views.ts';

/** The current names of services, peers and credentials, and the numbers of routes and access rules. */
export const namesIn =
  (views: Pick<Views, 'services' | 'peers' | 'routes' | 'credentials' | 'sites' | 'accessNumbers'>): NameOf =>
  (id) => {
    if (id.startsWith('rte_')) return views.routes.numberOf(id as RouteKey)?.toString();
    if (id.startsWith('rule_')) return views.accessNumbers().numberOf(id)?.toString();
    if (id.startsWith('svc_')) return views.services.get(id as ServiceId)?.name;
    if (id.startsWith('site_')) return views.sites().nameOf(id);
    if (id.startsWith('peer_')) return views.peers.get(id as PeerId)?.name;
    const credential = views.credentials.get(id as ClientId);
    if (credential?.site === undefined || credential.name === undefined)
      return credentialName(views, credential);
    return printable(siteName(views.peers.get(credential.site)?.name ?? credential.site, credential.name));
  };

/** Without the name of its site. */
export function credentialName(
  views: Pick<Views, 'peers'>,
  credential: CredentialView | undefined,
): string | undefined {
  const host = credential?.bootstrap_of && views.peers.get(credential.bootstrap_of);
  return credential?.name ?? (host && bootstrapName(host.name));
}

/** What people call a service; its id once it is gone. */
export const nameOfService = (views: Views, id: string): string =>
  views.services.get(id as ServiceId)?.name ?? id;
