import { type Static, Type } from 'typebox';
import { PeerForwardRulesSet } from '../../../events/catalogue/peer.ts';
import type { AnyEvent } from '../../../events/envelope.ts';
import { isChecked } from '../../../events/gate/gate.ts';
import type { PeerView } from '../../../projections/views.ts';
import { requireAddTerms, vacated } from '../../commands/admission-terms.ts';
import type { AdmissionTerms } from '../../commands/contract.ts';
import type { Withdrawal } from '../../commands/credentials.ts';
import type { DecisionContext } from '../../commands/decision.ts';
import type { CommandRequest } from '../../commands/execute.ts';
import { requireFull } from '../../commands/gate.ts';
import { endpointsAfterMove } from '../../commands/move.ts';
import {
  addressTaken,
  decideInvitePeer,
  decideLeave,
  decideRemovePeer,
  decideUpdatePeer,
  memberAt,
  requireHint,
  requirePeer,
} from '../../commands/peers.ts';
import { decideRepeats, restrictionsIn } from '../../commands/repeats.ts';
import { decideReplacePeer } from '../../commands/replace.ts';
import { covers } from '../../commands/scopes.ts';
import { carrySettingsOver } from '../../commands/sites/connections.ts';
import { type Transaction, transactionOn } from '../../commands/staged-views.ts';
import { atOnce } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { HandshakeError } from '../../vocabulary/reasons/peer.ts';
import { type ApiContext, type App, actorOf, type Caller, commandOf, etag } from '../context.ts';
import { disputing } from '../former-members.ts';
import { PagingQuery, pageOf } from '../http/paging.ts';
import { peerResource } from '../resources.ts';
import {
  AddPeerBody,
  HintBody,
  PeerParams,
  PreviewPeerBody,
  ReplacePeerBody,
  UpdatePeerBody,
} from '../schemas/peers.ts';
import { overUplinks } from '../traffic/paths.ts';
import { lineOf } from '../traffic/traffic.ts';

const ListQuery = Type.Object({ ...PagingQuery }, { additionalProperties: false });

export const removal = <Id extends string>(
  id: Id,
  events: readonly AnyEvent[],
  withdrawal: Withdrawal | undefined,
) => ({
  deleted: id,
  revoked_credentials: events.filter(({ type }) => type === 'credential.revoked').map(({ entity }) => entity),
  kept_credential: withdrawal?.kept ?? null,
});

export function requireReplaceScope({ scopes }: Caller): void {
  if (covers(scopes, 'services.write')) return;
  throw new ArcticError(
    'FORBIDDEN',
    "replacing a peer also changes that peer's services, so you need the scope services.write too.",
  );
}

/** A stolen host can delay its removal by so long, ms. */
export const LAST_COPY_MS = 1_500;

export function removePeer(
  context: ApiContext,
  { views, add }: Transaction,
  id: PeerId,
  at: DecisionContext,
): Withdrawal {
  const { log } = context;
  const held = log.versionVector()[id] ?? 0;
  const { events, result } = decideRemovePeer(views, id, held, at, disputing(context, id).length > 0);
  // A published fork has voided the peer's later events, also those that took a right away.
  const { forked_at: from } = requirePeer(views, id);
  const voided =
    from === undefined ? [] : log.chain(id, 'config', from, held).map(log.check).filter(isChecked);
  atOnce(add([...events, ...decideRepeats(views, restrictionsIn(voided), at)]));
  return result;
}

export function peerEndpoints(app: App, context: ApiContext): void {
  const { views, executor, log, peerSide } = context;
  const withLine = (peer: PeerView) => {
    const line = context.traffic.stats().lines[peer.id];
    return {
      ...peerResource(context, peer),
      ...overUplinks(context.paths, peer.id),
      ...(line && { line: lineOf(line) }),
    };
  };

  app.get('/v1/peers', { schema: { querystring: ListQuery } }, (request) => {
    const { items, next_cursor } = pageOf(views.peers.list(), request.query, (peer) => ({
      hlc: peer.joined_hlc,
      id: peer.id,
    }));
    return { peers: items.map((peer) => peerResource(context, peer)), next_cursor };
  });

  /** The address of a silent member is tried, because its host may have a new identity. Without an answer it stays that member's. */
  async function invite<T>(
    command: CommandRequest,
    caller: Caller,
    body: Static<typeof PreviewPeerBody>,
    handshake: (terms: AdmissionTerms) => Promise<T>,
  ): Promise<T> {
    const { address, name, role, reach, client_networks, replaces } = body;
    if (replaces !== undefined) requireReplaceScope(caller);
    if (body.invitation_secret !== undefined && (role ?? reach ?? client_networks ?? replaces) !== undefined)
      throw new ArcticError(
        'INVALID_REQUEST',
        "when a host joins with an invitation, the invitation sets its role, its networks and the peer that it replaces. Pass these options to 'arctic peers invite' instead.",
      );
    const { peerId } = context.identity;
    const known = memberAt(views, address, replaces as PeerId | undefined);
    const silent =
      known && known.id !== peerId && peerSide.observed(known.id).state !== 'active' ? known : undefined;
    let terms: AdmissionTerms = {};
    executor.execute(command, (now, at) => {
      const isActive = (peer: PeerId) => peerSide.observed(peer).state === 'active';
      requireFull(now, at, 'may not admit peers', `arctic peers add ${address}`);
      if (body.invitation_secret === undefined) terms = requireAddTerms(now, body, isActive, at);
      return decideInvitePeer(vacated(now, terms), { address, name, silent: silent?.id }, at);
    });
    return handshake(terms).catch((error: unknown) => {
      const isUnanswered =
        error instanceof HandshakeError && ['refused', 'timeout'].includes(error.reason.code);
      throw silent && isUnanswered ? addressTaken(silent, peerId) : error;
    });
  }

  /** A removed peer is never asked again, so its last events are copied before. */
  const copyFirst = async ({ params }: { readonly params: unknown }): Promise<void> =>
    peerSide.copy((params as { readonly id: PeerId }).id, LAST_COPY_MS);

  app.post('/v1/peers', { schema: { body: AddPeerBody } }, async (request, reply) => {
    const { address, invitation_secret: invitation, approved, merge } = request.body;
    const command = commandOf(request);
    const by = {
      actor: actorOf(request.caller),
      correlationId: command.correlationId,
      reason: command.reason,
    };
    const id = await invite(command, request.caller, request.body, (terms) => {
      const old = terms.replaces && views.peers.get(terms.replaces);
      const name = request.body.name ?? (old?.address === address ? old.name : undefined);
      return peerSide.addPeer(address, name, by, { invitation, approved, terms, merge });
    });
    const peer = requirePeer(views, id);
    return reply.code(201).header('etag', etag(peer.version)).send(peerResource(context, peer));
  });

  app.post('/v1/peers/preview', { schema: { body: PreviewPeerBody } }, (request) => {
    const { address, invitation_secret, merge } = request.body;
    const command = commandOf(request);
    return invite(command, request.caller, request.body, () =>
      peerSide.previewPeer(address, command, invitation_secret, merge),
    );
  });

  app.post(
    '/v1/peers/:id/replace',
    { schema: { params: PeerParams, body: ReplacePeerBody }, preHandler: copyFirst },
    async (request) => {
      requireReplaceScope(request.caller);
      const id = request.params.id as PeerId;
      const successor = request.body.successor_id as PeerId;
      const { events, result } = await executor.executeInSlices(commandOf(request, id), (now, at) =>
        decideReplacePeer(now, id, { successor, name: request.body.name }, log.versionVector()[id] ?? 0, at),
      );
      const moved = new Set(
        events.flatMap(({ type, entity }) => (type.startsWith('service.') ? entity : [])),
      );
      return {
        ...removal(id, events, result),
        successor: peerResource(context, requirePeer(views, successor)),
        services: views.services
          .list()
          .filter((one) => moved.has(one.id) || (one.connects && one.target_peer_id === successor))
          .map(({ id, name }) => ({ id, name })),
      };
    },
  );

  app.get('/v1/peers/:id', { schema: { params: PeerParams } }, (request, reply) => {
    const peer = requirePeer(views, request.params.id as PeerId);
    return reply.header('etag', etag(peer.version)).send(withLine(peer));
  });

  app.put('/v1/peers/:id', { schema: { params: PeerParams, body: UpdatePeerBody } }, (request, reply) => {
    const id = request.params.id as PeerId;
    const { address } = request.body;
    const isMove = address && id === context.identity.peerId && context.replacement?.() !== undefined;
    const command = isMove
      ? { endpoints: endpointsAfterMove(requirePeer(views, id), address), ...request.body }
      : request.body;
    executor.execute(commandOf(request, id), (now, at) => decideUpdatePeer(now, id, command, at));
    const peer = requirePeer(views, id);
    return reply.header('etag', etag(peer.version)).send(withLine(peer));
  });

  app.put('/v1/peers/self/forward-rules', { schema: { body: PeerForwardRulesSet } }, (request, reply) => {
    const id = request.caller.site?.id ?? context.identity.peerId;
    executor.execute(commandOf(request), (now, at) => decideUpdatePeer(now, id, request.body, at));
    return reply.code(204).send();
  });

  app.post('/v1/peers/:id/hint', { schema: { params: PeerParams, body: HintBody } }, async (request) => {
    const [id, { address }] = [request.params.id as PeerId, request.body];
    requireHint(views, id, address, context.identity.peerId);
    const fault = await peerSide.hint(id, address);
    return { peer: withLine(requirePeer(views, id)), fault: fault ?? null };
  });

  app.delete('/v1/peers/:id', { schema: { params: PeerParams }, preHandler: copyFirst }, (request) => {
    const id = request.params.id as PeerId;
    const { events, result } = executor.execute(commandOf(request, id), (now, at) => {
      const transaction = transactionOn(now);
      const result = removePeer(context, transaction, id, at);
      atOnce(carrySettingsOver(transaction, at));
      return { events: transaction.events, result };
    });
    return removal(id, events, result);
  });

  app.delete('/v1/peers/self', async (request, reply) => {
    executor.execute(commandOf(request, context.identity.peerId), (now, at) => decideLeave(now, at));
    // The others should hear it from us while we still speak to them; the event stands whether they do or not.
    await peerSide.sync(5_000).catch((error: unknown) => {
      context.logger.warn({ err: error }, 'could not notify the other peers that this peer left');
    });
    return reply.code(204).send();
  });
}
