/** The client networks of a peer, and the rules that they put on services with `keep_source`. */

import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { clientNetworks } from '../../projections/desired/segments.ts';
import { isReserved } from '../../projections/sites/ownership.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import type { ServiceSettings } from '../vocabulary/service-settings.ts';
import { networkCidr } from './cidr.ts';
import type { DecisionContext } from './decision.ts';
import { sameValue } from './same-value.ts';

const invalid = (pointer: string, message: string) =>
  new ArcticError('INVALID_REQUEST', message, [{ pointer, message }]);

/** In canonical form, sorted. */
export function requireClientNetworks(given: readonly string[], pointer = '/client_networks'): string[] {
  const networks = [...new Set(given.map((cidr, at) => networkCidr(cidr, `${pointer}/${at}`)))].sort();
  if (networks.length > MOST_IN_REACH)
    throw invalid(
      pointer,
      `a peer can have at most ${MOST_IN_REACH} client networks. Combine some of them into larger networks.`,
    );
  return networks;
}

/** The networks of a site are also the destinations of routes. */
export function requireSiteNetworks(given: readonly string[], pointer = '/client_networks'): string[] {
  const networks = requireClientNetworks(given, pointer);
  if (networks.length === 0)
    throw invalid(
      pointer,
      'a site needs at least one network, unless it is the hub. Give its LANs with --networks CIDR,...',
    );
  const unfit = networks.find(isReserved);
  if (unfit === undefined) return networks;
  throw invalid(
    pointer,
    `${unfit} cannot be a network of a site, because it has loopback, link-local, multicast or reserved addresses. Give the site's LANs, and use 'arctic routes add' for other destinations.`,
  );
}

export function clientNetworkEvents(
  peer: Pick<PeerView, 'id' | 'client_networks' | 'site_id'>,
  given: readonly string[] | undefined,
): readonly AnyNewEvent[] {
  const client_networks = given && (peer.site_id ? requireSiteNetworks : requireClientNetworks)(given);
  return client_networks === undefined || sameValue(client_networks, peer.client_networks ?? [])
    ? []
    : [{ type: 'peer.client_networks_set', entity: peer.id, data: { client_networks } }];
}

/**
 * The events of a service that begins to keep addresses, or gets other ends. If its entry is this host and has no client networks yet,
 * it declares its inner networks.
 */
export function withKeptSource(
  views: Views,
  settings: ServiceSettings<string, string>,
  events: readonly AnyNewEvent[],
  { localPeer, networks = [] }: DecisionContext,
): readonly AnyNewEvent[] {
  const [entry, exit] = [settings.source_peer_id, settings.target_peer_id].map((id) =>
    views.peers.get(id as PeerId),
  );
  if (entry === undefined || exit === undefined) return events;
  const isKnown = Boolean(entry.client_networks?.length) || entry.site_id !== undefined;
  const own = !isKnown && entry.id === localPeer ? clientNetworks(networks, exit) : [];
  if (!isKnown && own.length === 0)
    throw invalid(
      '/keep_source',
      `keep_source needs the client networks of ${entry.name}. On a full member, run: arctic peers update ${entry.id} --client-networks CIDR`,
    );
  return [...events, ...(isKnown ? [] : clientNetworkEvents(entry, own))];
}
