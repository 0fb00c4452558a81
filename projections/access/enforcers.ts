/** The hosts that must enforce the access rules. */
import { supports } from '../../events/features.ts';
import { namedExits } from '../desired/relevant.ts';
import type { PeerView, Views } from '../views.ts';

type Cluster = Pick<Views, 'peers' | 'services'>;

/** The entries and exits of all services. */
export function enforcersIn(views: Cluster): readonly PeerView[] {
  const ends = new Set(views.services.list().flatMap((one) => [one.source_peer_id, ...namedExits(one)]));
  return views.peers
    .list()
    .filter(({ id, membership }) => ends.has(id) && membership !== 'left' && membership !== 'removed');
}

/** Those of them that would ignore a rule. */
export const outdatedEnforcers = (views: Cluster): readonly PeerView[] =>
  enforcersIn(views).filter(({ agent_version }) => !supports(agent_version, 'accessRules'));
