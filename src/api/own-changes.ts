/** The changes that an agent makes by itself and that only a full member may write. A limited member asks one. */

import type { Actor } from '../../events/envelope.ts';
import { REASON_HEADER } from '../../events/explanation.ts';
import { fullMembers, isLimited } from '../../projections/roles.ts';
import { isHeard } from '../commands/announcement.ts';
import type { Decision, DecisionContext } from '../commands/decision.ts';
import { decideUpdatePeer } from '../commands/peers.ts';
import { decideUpdateService } from '../commands/services.ts';
import { decideSharedAddress } from '../commands/sites/shared-address.ts';
import { calling } from '../scheduling/slices.ts';
import type { PeerId, ServiceId } from '../vocabulary/brand.ts';
import { newCorrelationId } from '../vocabulary/ids.ts';
import { answerOf } from './auth/forward.ts';
import type { ApiContext } from './context.ts';

interface OwnChange {
  readonly method: 'POST' | 'PUT';
  /** As in the table of operations. */
  readonly route: string;
  readonly id?: string;
  readonly body: object;
  readonly reason?: string;
  decide(views: ApiContext['views'], context: DecisionContext): Decision<unknown>;
}

const SYSTEM: Actor = { kind: 'system', id: null, address: null };
/** A member that has just failed still counts as active, and the next one is asked after this time. */
const TIMEOUT_MS = 5_000;
const SAFE_REASON = 'safe default of Arctic 2.0';

/** Each result tells whether the change was taken. Each failure moves on to the next full member. */
export function createOwnChanges(context: ApiContext) {
  const { views, identity, executor, peerSide, ids, clock } = context;
  const self = identity.peerId;
  const isActive = (peer: PeerId): boolean => peerSide.observed(peer).state === 'active';
  let failures = 0;

  async function askMember({ method, route, id = '', body, reason }: OwnChange): Promise<boolean> {
    const members = fullMembers(views).filter((member) => isActive(member.id));
    const member = members[failures % members.length];
    if (member === undefined) return false;
    const request = {
      id: newCorrelationId(ids),
      method,
      url: route.replace(':id', id),
      headers: {
        'content-type': 'application/json',
        'x-arctic-peer': member.id,
        ...(reason && { [REASON_HEADER]: encodeURIComponent(reason) }),
      },
      routeOptions: { url: route },
    };
    const timeout = new AbortController();
    const cancel = clock.after(TIMEOUT_MS, () => timeout.abort());
    let isTaken = false;
    try {
      const sent = Buffer.from(JSON.stringify(body));
      const answer = await answerOf(context, member, request, timeout.signal, '127.0.0.1', sent, {});
      await answer.body.dump();
      isTaken = answer.statusCode < 300;
      return isTaken;
    } finally {
      cancel();
      if (!isTaken) failures += 1;
    }
  }

  async function make(change: OwnChange): Promise<boolean> {
    if (isLimited(views, self)) return askMember(change);
    if (!isHeard(views, self, isActive)) return false;
    await executor.executeInSlices(
      { actor: SYSTEM, correlationId: newCorrelationId(ids), reason: change.reason },
      (now, at) => calling(() => change.decide(now, at)),
    );
    return true;
  }

  return {
    reportSharedAddress: (held: boolean) =>
      make({
        method: 'POST',
        route: '/v1/sites/shared-address',
        body: { held },
        decide: (now) => decideSharedAddress(now, self, held),
      }),
    makeSafe({ field, id }: { readonly field: 'on_failure' | 'forward_rules'; readonly id: string }) {
      const [reject, apply] = [{ on_failure: 'reject' }, { forward_rules: 'apply' }] as const;
      const change = { method: 'PUT', id, reason: SAFE_REASON } as const;
      return field === 'on_failure'
        ? make({
            ...change,
            route: '/v1/services/:id',
            body: reject,
            decide: (now, at) => decideUpdateService(now, id as ServiceId, reject, at),
          })
        : make({
            ...change,
            route: '/v1/peers/self/forward-rules',
            body: apply,
            decide: (now, at) => decideUpdatePeer(now, self, apply, at),
          });
    },
  };
}
