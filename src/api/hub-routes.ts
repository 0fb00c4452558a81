/** The routes of the hub, or of its standby while the hub is down, against which the networks of a new branch are checked. */

import type { InvitationView } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { ApiContext } from './context.ts';

/**
 * Empty if the invitation leaves its host no choice of networks.
 * @param branch the IP address of the new gateway. A route through it already leads to the branch.
 */
export async function hubRoutesFor(
  { views, identity, peerSide }: ApiContext,
  { site_id, client_networks }: InvitationView,
  branch: string,
): Promise<readonly string[]> {
  if (site_id !== null || client_networks !== undefined) return [];
  const hub = views.sites().get(views.sites().layout?.hub_id);
  const gateways = hub?.gateways ?? [];
  const asked = gateways.includes(identity.peerId) ? [identity.peerId] : gateways;
  const routesOf = (peers: readonly PeerId[]) =>
    Promise.all(peers.map((id) => peerSide.routedNetworksOf(id)));
  const isSilent = (all: readonly unknown[]) => all.length > 0 && all.every((one) => one === undefined);
  const standby = views.sites().get(views.sites().layout?.standby_hub_id)?.gateways;
  const ofHub = await routesOf(asked);
  const answers = isSilent(ofHub) && standby?.length ? await routesOf(standby) : ofHub;
  if (isSilent(answers))
    throw new ArcticError(
      'UNAVAILABLE',
      `cannot check the networks of a new site, because the hub ${hub?.name} does not respond. Nothing was changed. Try again when it is reachable.`,
    );
  const elsewhere = answers.flatMap((one) => one ?? []).filter(({ gateway }) => gateway !== branch);
  return [...new Set(elsewhere.map(({ cidr }) => cidr))];
}
