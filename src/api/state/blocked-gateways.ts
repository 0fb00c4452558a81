/** The gateways that are up, and report that they pass no client. */
import { isLimited } from '../../../projections/roles.ts';
import { evaluate } from '../../health/evaluate.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { closedDirections, type Direction } from '../../vocabulary/closed-gateway.ts';
import { problemOf } from '../../vocabulary/problems.ts';
import { factsOf } from '../conditions.ts';
import type { ApiContext } from '../context.ts';
import { readReport } from './received.ts';

/** Gives the cause in a few words. */
export type WhyClosed = (gateway: PeerId, direction: Direction) => string | undefined;

/** A limited member knows only about itself. */
export async function blockedGateways(context: ApiContext, gateways: readonly PeerId[]): Promise<WhyClosed> {
  const { views, identity, peerSide } = context;
  const others = isLimited(views, identity.peerId) ? [] : gateways.filter((id) => id !== identity.peerId);
  const isSuspect = context.guardFacts().lostLans?.length || context.closedFirewall?.().closed;
  const held = await peerSide.reportsOf(others, 0);
  function conditionsOf(id: PeerId): readonly Parameters<typeof closedDirections>[0][] {
    // The facts are costly in a large cluster.
    if (id === identity.peerId) return isSuspect ? evaluate(factsOf(context)).findings : [];
    const [peer, one] = [views.peers.get(id), held.get(id)];
    return (peer && one && readReport(views, peer, one)?.conditions) ?? [];
  }
  return (id, direction) => {
    const found = conditionsOf(id).find((one) => closedDirections(one).includes(direction));
    return found && problemOf(found.code).site?.[1];
  };
}
