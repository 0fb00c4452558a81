/** The reasons why a service with `keep_source` does not show its clients' addresses. */

import { conflictText, keptSourcesAt } from '../../projections/desired/kept-sources.ts';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { memoLast } from '../../projections/desired/memo.ts';
import { exitsOf } from '../../projections/desired/relevant.ts';
import { clientNetworks, segmentsOf, siteSegments } from '../../projections/desired/segments.ts';
import { isBehindNat } from '../../projections/desired/site-networks.ts';
import { hiddenNetworks } from '../../projections/sites/mappings.ts';
import type { PeerView, ServiceView, Views } from '../../projections/views.ts';
import type { KeptSourceFault } from '../health/facts.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';
import type { ApiContext } from './context.ts';

/** Servers answer an address of their own LAN directly. A client network that only contains the LAN has its clients elsewhere. */
function lanClash(entry: PeerView, networks: readonly LocalNetwork[]): KeptSourceFault | undefined {
  if (!entry.client_networks?.some((one) => networks.some(({ cidr }) => isWithin(one, cidr))))
    return undefined;
  for (const { interface: device, cidrs, leadsThere } of siteSegments(segmentsOf(networks, entry.id)))
    for (const lan of cidrs) {
      const cidr = entry.client_networks?.find((one) => isWithin(one, lan));
      if (cidr === undefined) continue;
      const isShared = leadsThere && !isBehindNat(entry) && !clientNetworks(networks, entry).includes(lan);
      if (!isShared) return { kind: 'own_lan', peer: entry.name, cidr, lan, device };
    }
  return undefined;
}

const conflictsAt = memoLast(
  (views: Views, exit: PeerId, _peers: unknown, _services: unknown) => keptSourcesAt(views, exit).conflicts,
);

/** Only the ends of a service have its faults, and only an exit knows its conflicts. */
export function keptSourceFaults({
  views,
  identity,
  kernelFacts,
  networks,
}: ApiContext): (service: ServiceView) => KeptSourceFault | null {
  const local = identity.peerId;
  let own: readonly LocalNetwork[] | undefined;
  let conflicts: ReturnType<typeof keptSourcesAt>['conflicts'] | undefined;
  return (service) => {
    const entry = service.keep_source ? views.peers.get(service.source_peer_id) : undefined;
    if (entry === undefined) return null;
    const exits = exitsOf(views, service).flatMap((id) => views.peers.get(id) ?? []);
    const isExit = exits.some(({ id }) => id === local);
    if (!isExit && entry.id !== local) return null;
    if (!entry.client_networks?.length && entry.site_id === undefined)
      return { kind: 'no_networks', peer: entry.name };
    if (!isExit) return null;
    conflicts ??= conflictsAt(views, local, views.peers.list(), views.services.list());
    const conflict = conflicts.find((one) => one.entry === entry.id);
    if (conflict !== undefined) return { kind: 'conflict', text: conflictText(views, conflict) };
    // The site has mapped these LANs because other sites have the same addresses.
    const hidden = hiddenNetworks(views.sites().get(views.peers.get(local)?.site_id));
    own ??= networks().filter(({ cidr }) => !hidden.some((real) => isWithin(cidr, real)));
    return lanClash(entry, own) ?? (kernelFacts?.lacksLabels ? { kind: 'no_labels' } : null);
  };
}
