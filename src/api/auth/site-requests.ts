/**
 * A limited member cannot write a change of a service. It checks its operator's token, and asks a full member in its own name. No
 * token leaves the host.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import { fullMembers } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import { limitedRefusal } from '../../commands/gate.ts';
import { requirePeer } from '../../commands/peers.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { parseClientId } from '../../vocabulary/ids.ts';
import type { ApiContext, Caller } from '../context.ts';
import { createRateLimit } from '../limits/rate-limit.ts';
import type { Access } from '../schemas/operation.ts';
import { forwardTo } from './forward.ts';
import type { SignedHop } from './hop.ts';
import { CLIENT_HEADER, digestOfBody, readProof } from './site-proof.ts';
import { createUsedHops } from './used-hops.ts';

/** Of the answer: the number of the full member's last event. */
const SEQ_HEADER = 'x-arctic-seq';
/** The operator's next command reads from this host, so the answer waits this long for the change to arrive. */
const ARRIVAL_MS = 5_000;
/** Events that one site can make one full member write: 2,000 at once, then 2,000 a day. */
const BUDGET = { burst: 2_000, perSecond: 2_000 / 86_400, maxKeys: 100_000 } as const;

/** Requests of one site. They bound the hops that are remembered. */
const REQUESTS = { burst: 4_000, perSecond: 20, maxKeys: 100_000 } as const;

/** The digest that a site has signed, and that of the body which came. */
const bodies = new WeakMap<FastifyRequest, { readonly signed: string; received: string }>();

const unsigned = (why: string) =>
  new ArcticError(
    'UNAUTHORIZED',
    `the request from a limited member was refused, because it ${why}. Nothing was changed. Send the request again.`,
  );

/** The oldest that answers, so that two requests do not race. */
function decidingMember({ views, peerSide, identity }: ApiContext): PeerView {
  const all = fullMembers(views).map((peer) => ({ peer, seen: peerSide.observed(peer.id) }));
  const chosen =
    all.find(({ seen }) => seen.state === 'active' && seen.reached_by !== 'member') ??
    all.find(({ seen }) => seen.state !== 'unreachable');
  if (chosen !== undefined) return chosen.peer;
  throw new ArcticError(
    'UNAVAILABLE',
    `${views.peers.get(identity.peerId)?.name} is a limited member and cannot reach a full member. Only a full member can make this change. ` +
      "Nothing was changed. See 'arctic cluster status', and try again.",
  );
}

/** The limited member's side. */
export function askFullMember(
  context: ApiContext,
  request: FastifyRequest,
  reply: FastifyReply,
  peer = decidingMember(context),
): Promise<FastifyReply> {
  const { clientId, address } = request.caller;
  return forwardTo(context, peer, request, reply, address, {
    proof: { [CLIENT_HEADER]: clientId ?? 'recovery', 'x-arctic-peer': peer.id },
    answered: (headers) => arrival(context, peer.id, Number(headers[SEQ_HEADER] ?? 0)),
  });
}

function arrival({ log, clock }: ApiContext, origin: PeerId, seq: number): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      cancel();
      unsubscribe();
      resolve();
    };
    const check = (): void => void ((log.versionVector()[origin] ?? 0) >= seq && end());
    const cancel = clock.after(ARRIVAL_MS, end);
    const unsubscribe = log.subscribe(check);
    check();
  });
}

/** The full member's side. The result gives the caller of a request that a limited member has signed. */
export function createSiteDesk({ views, clock, log }: ApiContext) {
  const budget = createRateLimit(BUDGET, { clock });
  const requests = createRateLimit(REQUESTS, { clock });
  const hops = createUsedHops({ log, clock });
  return async (
    hop: SignedHop,
    request: FastifyRequest,
    access: Access,
    address: string,
  ): Promise<Caller> => {
    const site = hop.from;
    if (access.forSites === undefined)
      throw limitedRefusal(views, site, 'may send other members only requests about services');
    const { name, public_key } = requirePeer(views, site);
    const signed = readProof(public_key, request.headers);
    if (signed === undefined) throw unsigned('lacks the signature of its body and headers');
    bodies.set(request, { signed, received: digestOfBody('') });
    const isChange = access.forSites === 'change';
    if (hops.has(hop, isChange)) throw unsigned('was already received, and cannot be replayed');
    if (requests.take(site) > 0)
      throw new ArcticError(
        'RATE_LIMITED',
        `${name} has exceeded the limit of ${REQUESTS.perSecond} requests a second; try again later.`,
      );
    await hops.add(hop, isChange);
    const named = parseClientId(request.headers[CLIENT_HEADER]);
    return {
      kind: 'site',
      clientId: named !== undefined && views.credentials.get(named)?.site === site ? named : null,
      scopes: ['services.read', 'services.write'],
      expiresAt: null,
      address,
      site: {
        id: site,
        spend(events) {
          if (budget.take(site, events) === 0) return;
          throw limitedRefusal(views, site, `may cause at most ${BUDGET.burst} events a day`);
        },
      },
    };
  };
}

/** The parser of JSON calls this with the text that it got. */
export function noteBody(request: FastifyRequest, body: string): void {
  const digests = bodies.get(request);
  if (digests !== undefined) digests.received = digestOfBody(body);
}

/** `preValidation`: also runs for a request whose body was left out. */
export async function requireSignedBody(request: FastifyRequest): Promise<void> {
  const digests = bodies.get(request);
  if (digests?.received !== digests?.signed) throw unsigned('has a different body than the member signed');
}

/** `onSend`: tells the site how far it has to catch up. */
export const noteLastSeq =
  ({ log }: ApiContext) =>
  async ({ caller }: FastifyRequest, reply: FastifyReply): Promise<void> => {
    if (caller?.kind === 'site') reply.header(SEQ_HEADER, log.versionVector()[log.origin] ?? 0);
  };
