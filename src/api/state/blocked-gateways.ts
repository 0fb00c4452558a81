/** The gateways that are up, and report that they pass no client. */
import { isLimited } from '../../../projections/roles.ts';
import { evaluate } from '../../health/evaluate.ts';
import type { PeerId } from '../../vocabulary/brand.ts';
import { problemOf } from '../../vocabulary/problems.ts';
import { factsOf } from '../conditions.ts';
import type { ApiContext } from '../context.ts';
import { readReport } from './received.ts';

/** With the cause of each, in a few words. A limited member knows only about itself. */
export async function blockedGateways(
  context: ApiContext,
  gateways: readonly PeerId[],
): Promise<ReadonlyMap<PeerId, string>> {
  const { views, identity, peerSide } = context;
  const others = isLimited(views, identity.peerId) ? [] : gateways.filter((id) => id !== identity.peerId);
  const held = await peerSide.reportsOf(others, 0);
  function conditionsOf(id: PeerId): readonly { readonly code: string }[] {
    if (id === identity.peerId) return evaluate(factsOf(context)).findings;
    const [peer, one] = [views.peers.get(id), held.get(id)];
    return (peer && one && readReport(views, peer, one)?.conditions) ?? [];
  }
  return new Map(
    gateways.flatMap((id) =>
      conditionsOf(id).flatMap(({ code }) => {
        const { fault, site } = problemOf(code);
        return fault === 'gateway' && site ? [[id, site[1]] as const] : [];
      }),
    ),
  );
}
