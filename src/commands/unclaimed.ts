/**
 * The license is in every backup, so it admits nobody to a cluster. It suffices only to take over an unclaimed host: a new one that
 * has nothing to lose yet.
 */

import type { Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';

/** Long enough to install hosts in the evening and to connect them the next day. */
export const UNCLAIMED_MS = 24 * 3_600_000;

/** Whether a bootstrapped host lets any cluster with the license add it. */
export const isUnclaimed = (views: Views, localPeer: PeerId, now: number): boolean =>
  now - Date.parse(views.cluster().created_at ?? '') < UNCLAIMED_MS &&
  views.admission().closures.length === 0 &&
  // An invitation gives its holder the license, also one for a limited member.
  views.admission().invitations.length === 0 &&
  views.peers.list().every(({ id }) => id === localPeer) &&
  views.services.size === 0 &&
  views.sites().all.length === 0;

/** Refuses a bootstrap from the network, once the agent has waited too long for one. */
export function requireBootstrapWindow(firstStart: number, now: number): void {
  if (now - firstStart < UNCLAIMED_MS) return;
  throw new ArcticError(
    'FORBIDDEN',
    'this agent first started more than 24 hours ago, so it accepts a bootstrap only from its own host. ' +
      "Run 'arctic setup' or 'arctic bootstrap' on that host.",
  );
}
