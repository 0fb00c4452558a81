/** A new peer takes the place of an old one. */

import { MOST_IN_REACH } from '../../events/catalogue/role.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { PeerView, ServiceView, Views } from '../../projections/views.ts';
import type { Work } from '../scheduling/slices.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { likenessOf } from '../vocabulary/succession.ts';
import { clientNetworkEvents } from './client-networks.ts';
import type { Withdrawal } from './credentials.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireChangeable } from './gate.ts';
import { absenceOf, decideRemovePeer, decideUpdatePeer, isMember, requirePeer } from './peers.ts';
import { roleEvents } from './roles.ts';
import { decideUpdateService, type ServiceChange } from './services.ts';
import { carrySettingsOver } from './sites/connections.ts';
import { gatewayEvents } from './sites/gateways.ts';
import { transactionOn, withPeer } from './staged-views.ts';
import { uplinkEvents } from './uplinks.ts';

/** Replaces a peer by a member. The successor of a limited peer is limited. `lastSeq`: see `decideRemovePeer`. */
export function* decideReplacePeer(
  views: Views,
  id: PeerId,
  command: { readonly successor: PeerId; readonly name?: string | undefined },
  lastSeq: number,
  context: DecisionContext,
): Work<Decision<Withdrawal>> {
  requireChangeable(views, context);
  const [old, successor] = [requirePeer(views, id), requirePeer(views, command.successor)];
  if (id === context.localPeer)
    throw refusal(
      old,
      'you are running the command on that peer, and an agent cannot replace itself. Run the command on another member.',
    );
  if (id === successor.id) throw refusal(old, 'the old peer and the new peer must be different.');
  if (!isMember(successor)) throw refusal(old, `${successor.name} ${absenceOf(views, successor)}.`);
  if (old.role === 'limited' && successor.id === context.localPeer && successor.role === undefined)
    throw refusal(
      old,
      `you are running the command on ${successor.name}, which would become a limited member. An agent ` +
        'cannot give itself that role. Run the command on another full member, or move the services with ' +
        "'arctic services update'.",
    );
  const { events, result } = yield* decideHandOver(views, old, successor, lastSeq, context);
  const after = withPeer(views, { ...old, membership: 'removed' });
  const isTaken = after.peers.list().some((peer) => isMember(peer) && peer.name === old.name);
  const name =
    command.name ?? (likenessOf(old, successor) === 'address' && !isTaken ? old.name : successor.name);
  const renamed = decideUpdatePeer(after, successor.id, { name }, context);
  return {
    events: [...events, ...renamed.events, ...inheritedLimit(views, old, successor, context)],
    result,
  };
}

/** A successor that is limited already keeps its own reach too, for its own services. */
function inheritedLimit(
  views: Views,
  old: PeerView,
  successor: PeerView,
  context: DecisionContext,
): readonly AnyNewEvent[] {
  if (old.reach === undefined) return [];
  const reach = [...new Set([...old.reach, ...(successor.reach ?? [])])].slice(0, MOST_IN_REACH).sort();
  if (successor.role === 'limited') return roleEvents(views, successor, { reach }, context);
  const last_seq = views.roles().lastSeqOf(successor.id);
  return [{ type: 'peer.limited', entity: successor.id, data: { last_seq, reach } }];
}

/** Moves the services, client networks and uplinks of a peer to its successor, and removes the peer unless it was removed before. */
export function* decideHandOver(
  views: Views,
  old: PeerView,
  successor: PeerView,
  lastSeq: number,
  context: DecisionContext,
): Work<Decision<Withdrawal>> {
  const { views: after, events, add } = transactionOn(withPeer(views, { ...old, client_networks: [] }));
  const networks = successor.client_networks ?? old.client_networks;
  const site = old.site_id && views.sites().get(old.site_id);
  yield* add(
    site
      ? gatewayEvents(
          views,
          site,
          [...site.gateways.filter((id) => id !== old.id && id !== successor.id), successor.id],
          networks ?? [],
        )
      : clientNetworkEvents(successor, networks),
  );
  yield* carrySettingsOver({ base: views, views: after, events, add }, context);
  for (const service of after.services.list()) {
    if (service.connects || ![service.source_peer_id, ...namedExits(service)].includes(old.id)) continue;
    const moved = decideUpdateService(after, service.id, endsAfter(views, service, old, successor), context);
    yield* add(moved.events);
    yield;
  }
  const removal =
    old.membership === 'removed' ? undefined : decideRemovePeer(views, old.id, lastSeq, context);
  const takesUplinks = successor.uplinks === undefined;
  return {
    events: [...events, ...(removal?.events ?? []), ...(takesUplinks ? uplinkEvents(successor, old) : [])],
    result: removal?.result ?? { kept: null },
  };
}

const refusal = ({ name }: PeerView, why: string) =>
  new ArcticError('INVALID_REQUEST', `cannot replace peer ${name}: ${why}`);

function endsAfter(views: Views, service: ServiceView, old: PeerView, successor: PeerView): ServiceChange {
  const swap = (peer: PeerId): PeerId => (peer === old.id ? successor.id : peer);
  const [source_peer_id, target_peer_id] = [swap(service.source_peer_id), swap(service.target_peer_id)];
  if (source_peer_id === target_peer_id)
    throw refusal(
      old,
      `service ${service.name} would have ${successor.name} as both its entry and its exit. Delete or change the service first.`,
    );
  const before = service.fallback_peer_ids ?? [];
  const after = [...new Set(before.map(swap))].filter(
    (peer) => peer !== source_peer_id && peer !== target_peer_id,
  );
  if (before.join() === after.join()) return { source_peer_id, target_peer_id };
  // A list that is written may name only members.
  const fallback_peer_ids = after.filter((peer) => isMember(views.peers.get(peer)));
  return { source_peer_id, target_peer_id, fallback_peer_ids };
}
