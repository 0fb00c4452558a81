import { Type } from 'typebox';
import type { PeerId } from '../../events/brand.ts';
import type { PeerView } from '../../projections/views.ts';
import {
  decideInvitePeer,
  decideLeave,
  decideRemovePeer,
  decideUpdatePeer,
  requirePeer,
} from '../commands/peers.ts';
import { type ApiContext, type App, actorOf, commandOf, etag } from './context.ts';
import { PagingQuery, pageOf } from './paging.ts';
import { peerResource } from './resources.ts';
import { AddPeerBody, PeerParams, PreviewPeerBody, UpdatePeerBody } from './schemas/peers.ts';
import { lineOf } from './traffic.ts';

const ListQuery = Type.Object({ ...PagingQuery }, { additionalProperties: false });

export function peerEndpoints(app: App, context: ApiContext): void {
  const { views, executor, log, peerSide } = context;
  const withLine = (peer: PeerView) => {
    const line = context.traffic.stats().lines[peer.id];
    return { ...peerResource(context, peer), ...(line && { line: lineOf(line) }) };
  };

  app.get('/v1/peers', { schema: { querystring: ListQuery } }, (request) => {
    const { items, next_cursor } = pageOf(views.peers.list(), request.query, (peer) => ({
      hlc: peer.joined_hlc,
      id: peer.id,
    }));
    return { peers: items.map((peer) => peerResource(context, peer)), next_cursor };
  });

  app.post('/v1/peers', { schema: { body: AddPeerBody } }, async (request, reply) => {
    const { address, name, invitation_secret, approved } = request.body;
    const command = commandOf(request);
    executor.execute(command, (now, at) => decideInvitePeer(now, { address, name }, at));
    const by = { actor: actorOf(request.caller), correlationId: command.correlationId };
    const id = await peerSide.addPeer(address, name, by, invitation_secret, approved);
    const peer = requirePeer(views, id);
    return reply.code(201).header('etag', etag(peer.version)).send(peerResource(context, peer));
  });

  app.post('/v1/peers/preview', { schema: { body: PreviewPeerBody } }, (request) => {
    const { address, name, invitation_secret } = request.body;
    const command = commandOf(request);
    executor.execute(command, (now, at) => decideInvitePeer(now, { address, name }, at));
    return peerSide.previewPeer(address, command, invitation_secret);
  });

  app.get('/v1/peers/:id', { schema: { params: PeerParams } }, (request, reply) => {
    const peer = requirePeer(views, request.params.id as PeerId);
    return reply.header('etag', etag(peer.version)).send(withLine(peer));
  });

  app.put('/v1/peers/:id', { schema: { params: PeerParams, body: UpdatePeerBody } }, (request, reply) => {
    const id = request.params.id as PeerId;
    executor.execute(commandOf(request, id), (now, at) => decideUpdatePeer(now, id, request.body, at));
    const peer = requirePeer(views, id);
    return reply.header('etag', etag(peer.version)).send(withLine(peer));
  });

  app.delete('/v1/peers/:id', { schema: { params: PeerParams } }, (request) => {
    const id = request.params.id as PeerId;
    const { events, result } = executor.execute(commandOf(request, id), (now, at) =>
      decideRemovePeer(now, id, log.versionVector()[id] ?? 0, at),
    );
    return {
      deleted: id,
      revoked_credentials: events
        .filter(({ type }) => type === 'credential.revoked')
        .map(({ entity }) => entity),
      kept_credential: result?.kept ?? null,
    };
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
