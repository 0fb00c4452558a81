/**
 * A limited member cannot write a change of a service. It checks its operator's token, and asks a full member in its own name. No
 * token leaves the host.
 */

import type { FastifyReply, FastifyRequest } from 'fastify';
import type { PeerId } from '../../../events/brand.ts';
import { ArcticError } from '../../../events/errors.ts';
import { parseClientId } from '../../../events/ids.ts';
import { fullMembers } from '../../../projections/roles.ts';
import type { PeerView } from '../../../projections/views.ts';
import { limitedRefusal } from '../../commands/gate.ts';
import type { ApiContext, Caller } from '../context.ts';
import { createRateLimit } from '../limits/rate-limit.ts';
import type { Access } from '../schemas/operation.ts';
import { forwardTo } from './forward.ts';

/** Of the request: the credential that the site has checked. */
const CLIENT_HEADER = 'x-arctic-site-client';
/** Of the answer: the number of the full member's last event. */
const SEQ_HEADER = 'x-arctic-seq';
/** The operator's next command reads from this host, so the answer waits this long for the change to arrive. */
const ARRIVAL_MS = 5_000;
/** Events that one site can make one full member write: 2,000 at once, then 2,000 a day. */
const BUDGET = { burst: 2_000, perSecond: 2_000 / 86_400, maxKeys: 100_000 } as const;

/** The oldest that answers, so that two requests do not race. */
function decidingMember({ views, peerSide, identity }: ApiContext): PeerView {
  const candidates = fullMembers(views).map((peer) => ({ peer, seen: peerSide.observed(peer.id) }));
  const chosen =
    candidates.find(({ seen }) => seen.state === 'active' && seen.reached_by !== 'member') ??
    candidates.find(({ seen }) => seen.state !== 'unreachable');
  if (chosen !== undefined) return chosen.peer;
  throw new ArcticError(
    'UNAVAILABLE',
    `${views.peers.get(identity.peerId)?.name} is a limited member and reaches no full member, which has to make the change. ` +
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
export function createSiteDesk({ views, clock }: ApiContext) {
  const budget = createRateLimit(BUDGET, { clock });
  return (site: PeerId, request: FastifyRequest, access: Access, address: string): Caller => {
    if (access.forSites === undefined)
      throw limitedRefusal(views, site, 'may ask other members only about services');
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

/** `onSend`: tells the site how far it has to catch up. */
export const noteLastSeq =
  ({ log }: ApiContext) =>
  async ({ caller }: FastifyRequest, reply: FastifyReply): Promise<void> => {
    if (caller?.kind === 'site') reply.header(SEQ_HEADER, log.versionVector()[log.origin] ?? 0);
  };
