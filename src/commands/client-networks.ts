/** The client networks of a peer, and the rules that they put on services with `keep_source`. */
import type { PeerId } from '../../events/brand.ts';
import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { ArcticError } from '../../events/errors.ts';
import type { ServiceSettings } from '../../events/service-settings.ts';
import { atOnce } from '../../events/slices.ts';
import { conflictText, keptSourcesAt } from '../../projections/desired/kept-sources.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { clientNetworks } from '../../projections/desired/site-networks.ts';
import type { PeerView, Views } from '../../projections/views.ts';
import { networkCidr } from './cidr.ts';
import type { DecisionContext } from './decision.ts';
import { sameValue } from './same-value.ts';
import { stageViews } from './staged-views.ts';

const invalid = (pointer: string, message: string) =>
  new ArcticError('INVALID_REQUEST', message, [{ pointer, message }]);

/** In canonical form, sorted. */
export function requireClientNetworks(given: readonly string[]): string[] {
  const networks = [...new Set(given.map((cidr, at) => networkCidr(cidr, `/client_networks/${at}`)))].sort();
  if (networks.length > MOST_IN_REACH)
    throw invalid(
      '/client_networks',
      `a peer can have at most ${MOST_IN_REACH} client networks. Combine some of them into larger networks.`,
    );
  return networks;
}

export function clientNetworkEvents(
  peer: Pick<PeerView, 'id' | 'client_networks'>,
  given: readonly string[] | undefined,
): readonly AnyNewEvent[] {
  const client_networks = given && requireClientNetworks(given);
  return client_networks === undefined || sameValue(client_networks, peer.client_networks ?? [])
    ? []
    : [{ type: 'peer.client_networks_set', entity: peer.id, data: { client_networks } }];
}

/** Refuses events that would give one of these exits two sites with the same network. */
function refuseConflicts(
  views: Views,
  events: readonly AnyNewEvent[],
  exits: Iterable<PeerId>,
  pointer: string,
) {
  const staged = stageViews(views);
  atOnce(staged.staging(events));
  const conflictsAt = (now: Views, exit: PeerId) =>
    keptSourcesAt(now, exit).conflicts.map((one) => conflictText(now, one));
  for (const exit of exits) {
    const before = conflictsAt(views, exit);
    const added = conflictsAt(staged.views, exit).find((text) => !before.includes(text));
    if (added !== undefined)
      throw invalid(
        pointer,
        `${views.peers.get(exit)?.name} would be unable to tell two sites apart: ${added}. Give the ` +
          "sites client networks that do not overlap, with 'arctic peers update PEER --client-networks'. " +
          'Or turn off --keep-source for one of the services.',
      );
  }
}

export function decideClientNetworks(views: Views, peer: PeerView, given: readonly string[] | undefined) {
  const events = clientNetworkEvents(peer, given);
  if (events.length === 0) return events;
  const own = views.services.list().filter((one) => one.keep_source && one.source_peer_id === peer.id);
  refuseConflicts(
    views,
    events,
    new Set([peer.id, ...own.flatMap((one) => namedExits(one))]),
    '/client_networks',
  );
  return events;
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
  const isKnown = Boolean(entry.client_networks?.length);
  const own = !isKnown && entry.id === localPeer ? clientNetworks(networks, exit) : [];
  if (!isKnown && own.length === 0)
    throw invalid(
      '/keep_source',
      `keep_source needs the client networks of ${entry.name}. On a full member, run: arctic peers update ${entry.id} --client-networks CIDR`,
    );
  const all = [...events, ...(isKnown ? [] : clientNetworkEvents(entry, own))];
  refuseConflicts(views, all, namedExits(settings) as readonly PeerId[], '/keep_source');
  return all;
}
