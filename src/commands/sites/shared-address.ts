/** Records which of a site's two gateways holds the shared address. Entries then prefer that gateway as their exit. */

import type { Views } from '../../../projections/views.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import type { Decision } from '../decision.ts';
import { requirePeer } from '../peers.ts';
import { invalid } from './lookup.ts';

/**
 * A gateway that gives the address up activates the other one. So when both have held it for a while, the one that keeps it need not
 * report again. Neither the cluster lock nor an expired license delays a failover.
 */
export function decideSharedAddress(views: Views, gateway: PeerId, isHeld: boolean): Decision<null> {
  const peer = requirePeer(views, gateway);
  const site = views.sites().get(peer.site_id);
  if (site?.shared_address == null)
    throw invalid('', `${peer.name} is no gateway of a site with a shared address.`);
  const active = isHeld ? gateway : site.gateways.find((other) => other !== gateway);
  const isNews = active !== undefined && isHeld !== (peer.is_active_gateway === true);
  return {
    events: isNews ? [{ type: 'peer.gateway_activated', entity: active, data: { site_id: site.id } }] : [],
    result: null,
    isAuthorized: true,
  };
}
