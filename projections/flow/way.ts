/** Whether a flow from one branch to another takes a direct path, for `which`. Pure. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import type { SiteWay } from '../../src/vocabulary/direct-paths.ts';
import type { Lookup, Question } from '../lookup.ts';
import { areBranches, gatewaysOf, whyNoPath } from '../sites/direct.ts';
import type { SiteView, Views } from '../views.ts';
import { siteAt } from './entry.ts';

export interface BranchFlow {
  readonly far: SiteView;
  /** Of a pair about which the entry has observed nothing. Undefined if the pair has a connection of its own, whose exit tells the way. */
  readonly unobserved: Pick<SiteWay, 'reason'> | undefined;
}

/** Undefined unless a connection between the sites takes the flow to another branch. */
export function branchFlowOf(
  views: Views,
  entry: PeerId,
  { destination }: Question,
  { winner }: Lookup,
): BranchFlow | undefined {
  const connection = winner && views.connections().byId.get(winner.service.id);
  const far = connection && siteAt(views, destination);
  const [gateway] = gatewaysOf(views, far?.id);
  if (!connection || !far || !gateway || !areBranches(views, entry, gateway)) return undefined;
  return {
    far,
    unobserved: connection.is_direct ? undefined : { reason: whyNoPath(views, entry, gateway) ?? 'quiet' },
  };
}
