import type { FastifyReply, FastifyRequest } from 'fastify';
import { isLimited } from '../../../projections/roles.ts';
import {
  limitedRefusal,
  misplacedCredential,
  notBootstrapped,
  refuseLockedOut,
  revokedCredential,
} from '../../commands/gate.ts';
import { isMember } from '../../commands/peers.ts';
import { covers, isSyncOnly, knownScopes, type Scope } from '../../commands/scopes.ts';
import { calling } from '../../scheduling/slices.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { parsePeerId } from '../../vocabulary/ids.ts';
import type { ApiContext, Caller } from '../context.ts';
import { clientAddress, isLocal } from '../http/proxy.ts';
import { badHeader, challenge, HttpRefusal } from '../http/refusal.ts';
import { answerUnrouted } from '../http/unrouted.ts';
import type { Access } from '../schemas/operation.ts';
import { operationOf } from '../schemas/operations.ts';
import { forwardTo } from './forward.ts';
import { HOP_HEADER, readHop } from './hop.ts';
import { createOperatorCheck } from './operator-networks.ts';
import { bearerOf } from './plain-requests.ts';
import { askFullMember, createSiteDesk } from './site-requests.ts';

export function lackingScope({ clientId, scopes }: Caller, scope: Scope): HttpRefusal {
  const text = `this request needs the scope ${scope}; the token of ${clientId} has ${scopes.join(', ') || 'none'}.`;
  const asked = challenge('Bearer', { error: 'insufficient_scope', error_description: text, scope });
  return new HttpRefusal(new ArcticError('FORBIDDEN', text), { headers: { 'www-authenticate': asked } });
}

/** Decides, before a body is read, whether this agent answers the request, who is asking, and whether it is for another. */
export function createGatekeeper(context: ApiContext) {
  const { views, identity, clock, logger } = context;
  const localPeer = identity.peerId;

  const requireOperator = createOperatorCheck(context.options.operatorNetworks);
  const siteCaller = createSiteDesk(context);

  return async function admit(
    request: FastifyRequest,
    reply: FastifyReply,
  ): Promise<FastifyReply | undefined> {
    const hop = single(request, HOP_HEADER);
    const direct = clientAddress(request);
    request.caller = anonymous(direct);
    if (request.is404) {
      if (hop === undefined) requireOperator(request);
      return answerUnrouted(request, reply);
    }
    single(request, 'authorization');
    const access = operationOf(request.method, request.routeOptions.url ?? '');
    if (access === undefined)
      throw new Error(`no row in schemas/operations.ts for ${request.routeOptions.url}`);
    // A member that forwards a request has checked its own networks. `readHop` below refuses a forged header.
    if (hop === undefined && (access.public === undefined || 'x-arctic-peer' in request.headers))
      requireOperator(request);
    const bootstrapped = views.cluster().cluster_id !== undefined;
    if (!bootstrapped && access.bare === undefined) throw notBootstrapped();
    const named = access.forwardedAs ? memberInPath(request) : single(request, 'x-arctic-peer');
    if (hop !== undefined) refuseMisdirected(named);
    const signed =
      hop === undefined
        ? undefined
        : readHop(
            hop,
            { method: request.method, url: request.url, id: request.id },
            { views, clock, localPeer },
          );
    const site = signed && isLimited(views, signed.from) ? signed.from : undefined;
    const address = site === undefined ? (signed?.address ?? direct) : direct;
    const passOn = () =>
      access.forSites === 'change' && isLimited(views, localPeer)
        ? askFullMember(context, request, reply)
        : undefined;
    request.caller = anonymous(address);
    if (access.scope === 'peer') return undefined;
    if (hop === undefined && context.isHeld?.(request.socket))
      throw new ArcticError(
        'FORBIDDEN',
        'this request arrived over a connection between members, which accepts only forwarded requests. Send the request to the API address instead.',
      );

    const target = otherMember(named);
    const recovery = single(request, 'x-arctic-recovery');
    if (target === undefined && recovery !== undefined && site === undefined) {
      request.caller = await recover(request, recovery, address);
      return passOn();
    }
    const isInternal = views.peers.get(localPeer)?.api_access === 'internal';
    if (isInternal && site === undefined && (target !== undefined || access.internal === undefined)) {
      throw new ArcticError(
        'FORBIDDEN',
        "this peer is internal (its api_access setting is 'internal'), so it accepts only its own recovery token and does not forward requests. Send the request to another member.",
      );
    }
    if (target !== undefined) {
      // A recovery token belongs to the host it is for; only that host can tell whether it is right.
      if (access.scope !== 'none' && recovery === undefined) await authenticate(request, access, address);
      if (!isLimited(views, localPeer)) return forwardTo(context, target, request, reply, address);
      if (access.forSites === undefined || target.role !== undefined || recovery !== undefined)
        throw new ArcticError(
          'FORBIDDEN',
          `a limited member cannot send this request to ${target.name}; run the command on a full member.`,
        );
      return askFullMember(context, request, reply, target);
    }

    if (signed !== undefined && site !== undefined) {
      if (isLimited(views, localPeer))
        throw limitedRefusal(views, localPeer, 'may not handle requests on behalf of other members');
      request.caller = await siteCaller(signed, request, access, address);
      return undefined;
    }
    if (access.scope === 'none') return undefined;
    if (access.loopbackOpen && hop === undefined && isLocal(request)) return undefined;
    if (!bootstrapped) throw notBootstrapped();
    await authenticate(request, access, address);
    return passOn();
  };

  /** A forwarded request is never sent on. Its signature is for another member, so checking it here would blame the wrong cause. */
  function refuseMisdirected(named: string | undefined): void {
    const id = parsePeerId(named);
    if (id === undefined || id === localPeer) return;
    throw new ArcticError(
      'UNAVAILABLE',
      `the request did not reach peer ${id}: a different agent responded at that peer's address. Run ` +
        `the command on the peer, or correct the peer's address: arctic peers update ${id} ` +
        '--address HOST:PORT',
    );
  }

  /** The handler refuses any other id, after the caller has been checked. */
  function memberInPath({ params }: FastifyRequest): string | undefined {
    const peer = views.peers.get((params as { readonly id: PeerId }).id);
    return peer && isMember(peer) ? peer.id : undefined;
  }

  /** The member the request names, when it is not this one. */
  function otherMember(named: string | undefined) {
    if (named === undefined || named === localPeer) return undefined;
    const id = parsePeerId(named);
    if (id === undefined) {
      throw badHeader('X-Arctic-Peer', 'must be a peer id');
    }
    const peer = views.peers.get(id);
    if (peer === undefined || !isMember(peer)) {
      throw new ArcticError('NOT_FOUND', `${id} is not a member of this cluster; see: arctic peers list`);
    }
    return peer;
  }

  async function recover(request: FastifyRequest, token: string, address: string): Promise<Caller> {
    if (!context.recovery.matches(token)) {
      logger.warn(
        { address, method: request.method, path: pathOf(request) },
        'a wrong recovery token was refused',
      );
      throw new ArcticError(
        'UNAUTHORIZED',
        'the recovery token is wrong or outdated. The agent writes a new token every time it starts.',
      );
    }
    const caller: Caller = { kind: 'recovery', clientId: null, scopes: ['admin'], expiresAt: null, address };
    request.caller = caller;
    const path = pathOf(request);
    logger.warn(
      { address, method: request.method, path, request_id: request.id },
      'the recovery token was used',
    );
    try {
      await context.executor.executeInSlices(
        { actor: { kind: 'recovery', id: null, address }, correlationId: request.id },
        () =>
          calling(() => ({
            events: [
              {
                type: 'recovery.used',
                entity: localPeer,
                data: { method: request.method, path: path.slice(0, 500) },
              },
            ],
            result: null,
          })),
      );
    } catch (error) {
      // A full disk must not block the reads that diagnose it; the warning above remains as their record.
      if (request.method !== 'GET' && request.method !== 'HEAD') throw error;
      logger.warn({ err: error }, 'the use of the recovery token was not recorded as an event');
    }
    return caller;
  }

  /** Sets the caller before the scope is checked, so that a refusal names its credential. */
  async function authenticate(request: FastifyRequest, access: Access, address: string): Promise<void> {
    const token = bearerOf(request);
    if (token === undefined) {
      throw new ArcticError(
        'UNAUTHORIZED',
        'this request needs an access token (Authorization: Bearer ...); get one from /v1/oauth/token.',
      );
    }
    const claims = await context.tokens.verify(token);
    if (context.revocations.has(claims))
      throw new ArcticError(
        'UNAUTHORIZED',
        'the access token was revoked, by a sign-out or because it was sent in plain HTTP; get a new one from /v1/oauth/token.',
      );
    const credential = views.credentials.get(claims.clientId);
    if (credential?.revoked) context.refusals.noteFailedSignIn(request, claims.clientId, 'revoked');
    if (credential === undefined || credential.revoked)
      throw revokedCredential(views, localPeer, claims.clientId);
    refuseLockedOut(context.peerSide, credential);
    // A full member binds a token to this host when it forwards a request to it.
    const isForwarded = claims.isBound && credential.site === undefined;
    // Root on a limited member gains nothing from a token that can only trigger a sync.
    const misplaced =
      isForwarded || (isSyncOnly(claims.scopes) && credential.site === undefined)
        ? undefined
        : misplacedCredential(views, localPeer, credential);
    if (misplaced !== undefined) throw misplaced;
    const held = knownScopes(claims.scopes).filter((scope) => covers(credential.scopes, scope));
    const { clientId, expiresAt } = claims;
    request.caller = { kind: 'client', clientId, scopes: held, expiresAt, address };
    if (
      access.scope !== 'any' &&
      access.scope !== 'none' &&
      access.scope !== 'peer' &&
      !covers(held, access.scope) &&
      !covers(held, access.orScope ?? access.scope)
    )
      throw lackingScope(request.caller, access.scope);
    // Such a token may have crossed the network in plain.
    if (access.scope === 'any' && isSyncOnly(claims.scopes))
      throw new ArcticError('FORBIDDEN', 'a token with only the scope cluster.sync can only trigger a sync.');
    context.credentialUse.note(claims.clientId, { address, correlationId: request.id });
  }
}

const anonymous = (address: string): Caller => ({
  kind: 'anonymous',
  clientId: null,
  scopes: [],
  expiresAt: null,
  address,
});

/** Refuses a repeated header. Only the raw list shows one: Node drops or joins the others. */
function single({ headers, raw }: FastifyRequest, name: string): string | undefined {
  if (headers[name] === undefined) return undefined;
  if (raw.rawHeaders.filter((one, at) => at % 2 === 0 && one.toLowerCase() === name).length > 1)
    throw badHeader(name, 'must be sent only once');
  return String(headers[name]);
}

const pathOf = (request: FastifyRequest): string => request.url.split('?')[0] ?? request.url;
