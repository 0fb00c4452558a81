/**
 * Gets a gateway's report about its shared address into the log. A limited member asks a full one, because older members would refuse
 * a new type of event from it.
 */

import { supports } from '../../events/features.ts';
import { newCorrelationId } from '../../events/ids.ts';
import { calling } from '../../events/slices.ts';
import { fullMembers, isLimited } from '../../projections/roles.ts';
import { isHeard } from '../commands/announcement.ts';
import { decideSharedAddress } from '../commands/sites/shared-address.ts';
import { answerOf } from './auth/forward.ts';
import type { ApiContext } from './context.ts';

const PATH = '/v1/sites/shared-address';
/** A member that has just failed still counts as active, and the next one is asked after this time. */
const TIMEOUT_MS = 5_000;

/** The result tells whether the report was taken. Each failure moves on to the next full member. */
export function createAddressReporter(context: ApiContext): (isHeld: boolean) => Promise<boolean> {
  const { views, identity, executor, peerSide, ids, clock } = context;
  const isActive: Parameters<typeof isHeard>[2] = (peer) => peerSide.observed(peer).state === 'active';
  let failures = 0;

  async function askMember(held: boolean): Promise<boolean> {
    const members = fullMembers(views).filter(
      ({ id, agent_version }) => isActive(id) && supports(agent_version, 'sites'),
    );
    const member = members[failures % members.length];
    if (member === undefined) return false;
    const headers = { 'content-type': 'application/json', 'x-arctic-peer': member.id };
    const request = {
      id: newCorrelationId(ids),
      method: 'POST',
      url: PATH,
      headers,
      routeOptions: { url: PATH },
    };
    const timeout = new AbortController();
    const cancel = clock.after(TIMEOUT_MS, () => timeout.abort());
    let isTaken = false;
    try {
      const answer = await answerOf(
        context,
        member,
        request,
        timeout.signal,
        '127.0.0.1',
        Buffer.from(JSON.stringify({ held })),
        {},
      );
      await answer.body.dump();
      isTaken = answer.statusCode === 204;
      return isTaken;
    } finally {
      cancel();
      if (!isTaken) failures += 1;
    }
  }

  return async (isHeld) => {
    if (isLimited(views, identity.peerId)) return askMember(isHeld);
    if (!isHeard(views, identity.peerId, isActive)) return false;
    await executor.executeInSlices(
      { actor: { kind: 'system', id: null, address: null }, correlationId: newCorrelationId(ids) },
      (now) => calling(() => decideSharedAddress(now, identity.peerId, isHeld)),
    );
    return true;
  };
}
