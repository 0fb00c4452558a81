/** A new peer takes the place of an old one. Every event is of a released type, so agents of any version follow. */
import type { PeerId } from '../../events/brand.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { ArcticError } from '../../events/errors.ts';
import type { Work } from '../../events/slices.ts';
import { likenessOf } from '../../events/succession.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import type { PeerView, ServiceView, Views } from '../../projections/views.ts';
import type { Withdrawal } from './credentials.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireChangeable } from './gate.ts';
import { absenceOf, decideRemovePeer, decideUpdatePeer, isMember, requirePeer } from './peers.ts';
import { decideUpdateService, type ServiceChange } from './services.ts';
import { stageViews } from './staged-views.ts';

/** Moves the services of a peer to its successor, and removes it unless it was removed before. `lastSeq`: see `decideRemovePeer`. */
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
    throw refusal(old, 'it is this agent itself. Run the command on another member.');
  if (id === successor.id) throw refusal(old, 'its successor must be another peer.');
  if (!isMember(successor)) throw refusal(old, `${successor.name} ${absenceOf(views, successor)}.`);

  const staged = stageViews(views);
  const events: AnyNewEvent[] = [];
  for (const service of views.services.list()) {
    if (![service.source_peer_id, ...namedExits(service)].includes(id)) continue;
    const moved = decideUpdateService(
      staged.views,
      service.id,
      endsAfter(views, service, old, successor),
      context,
    );
    yield* staged.staging(moved.events);
    events.push(...moved.events);
    yield;
  }
  const removal = old.membership === 'removed' ? undefined : decideRemovePeer(views, id, lastSeq, context);
  yield* staged.staging(removal?.events.filter(({ type }) => type === 'peer.removed') ?? []);

  const isTaken = staged.views.peers.list().some((peer) => isMember(peer) && peer.name === old.name);
  const name =
    command.name ?? (likenessOf(old, successor) === 'address' && !isTaken ? old.name : successor.name);
  const renamed = decideUpdatePeer(staged.views, successor.id, { name }, context);
  return {
    events: [...events, ...(removal?.events ?? []), ...renamed.events],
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
      `service ${service.name} would lead from ${successor.name} to itself. Delete or change it first.`,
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
