/** Chooses the services that the status follows through their hubs. */
import { isLimited } from '../../../projections/roles.ts';
import { connectionsIn } from '../../../projections/sites/stored-connections.ts';
import { type Transit, transitsOf } from '../../../projections/verdict/transit.ts';
import type { ServiceView } from '../../../projections/views.ts';
import type { Work } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { ApiContext } from '../context.ts';

/**
 * A branch's connection to the hub leads on to every site, so all of them together have a transit for each pair of sites. Only that of
 * the asker is followed. A limited member gets only its own services.
 */
export function transitsFor(
  { views, identity, networks }: ApiContext,
  asker: PeerId,
  wants: (service: ServiceView) => boolean = () => true,
): Work<readonly Transit[]> {
  const hub = views.sites().layout?.hub_id;
  const toHub = new Set(connectionsIn(views).flatMap(({ service, to }) => (to === hub ? service.id : [])));
  const seesAll = !isLimited(views, asker);
  const services = views.services
    .list()
    .filter((one) => (one.source_peer_id === asker || (seesAll && !toHub.has(one.id))) && wants(one));
  return transitsOf(views, { services, local: { id: identity.peerId, networks: networks() } });
}
