/** The exits that a service between sites avoids although they are not down yet. Pure. */

import { isFailing, type Phase } from '../engines/contract.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { type Exits, nextOutage, type Outage, type Plane } from './choose-exit.ts';
import type { Fault, ServicePaths } from './contract.ts';

export interface Sight {
  readonly since: string;
  readonly tunnelPhase: (exit: PeerId) => Phase | undefined;
  readonly isUntriedByTcp: (exit: PeerId) => boolean;
  readonly whyWorse: (exit: PeerId) => Fault | undefined;
}

/** By exit. */
type Doubts = ReadonlyMap<PeerId, Outage>;

/** The tunnel's probes notice a silence first, so they speak for TCP too. */
export function nextDoubt(
  exit: PeerId,
  before: Outage | undefined,
  { since, tunnelPhase }: Sight,
): Outage | undefined {
  const isSilent = isFailing(tunnelPhase(exit) ?? 'probing');
  return nextOutage(before, isSilent ? { since, reason: 'the exit does not respond' } : null);
}

/** @param relays the exits that pass the traffic on. The others are the gateways of the far site. */
export function doubtsAbout(
  exits: Exits,
  relays: readonly PeerId[],
  used: ServicePaths | undefined,
  doubts: Doubts,
  { since, tunnelPhase, isUntriedByTcp, whyWorse }: Sight,
  isDown: (plane: Plane, exit: PeerId) => boolean,
) {
  function about(plane: Plane, exit: PeerId): Fault | undefined {
    const doubt = doubts.get(exit);
    if (doubt && (doubt.wellFor === 0 || exit !== (used?.[plane].exit ?? exits[0]))) return doubt.fault;
    const isUntried =
      (tunnelPhase(exit) ?? 'probing') === 'probing' || (plane === 'tcp' && isUntriedByTcp(exit));
    if (isUntried) return { since, reason: 'the exit has not responded yet' };
    return relays.includes(exit) ? undefined : whyWorse(exit);
  }
  // A site's hosts reply through the gateway that holds the shared address, so its partner serves only once it is down.
  return (plane: Plane, exit: PeerId): Fault | undefined =>
    about(plane, exit) ??
    (relays.includes(exit) || isDown(plane, exits[0]) ? undefined : about(plane, exits[0]));
}
