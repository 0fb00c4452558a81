/** The hosts that must enforce the access rules. */
import { CATALOGUE } from '../../events/catalogue.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { supports } from '../../src/vocabulary/features.ts';
import { namedExits } from '../desired/relevant.ts';
import { Fold } from '../fold.ts';
import type { PeerView, Views } from '../views.ts';

type Cluster = Pick<Views, 'peers' | 'services'>;

const serviceEnds = ({ services }: Cluster) =>
  new Set(services.list().flatMap((one) => [one.source_peer_id, ...namedExits(one)]));

/** The entries and exits of all services. */
export function enforcersIn(views: Cluster): readonly PeerView[] {
  const ends = serviceEnds(views);
  return views.peers
    .list()
    .filter(({ id, membership }) => ends.has(id) && membership !== 'left' && membership !== 'removed');
}

/** Those of them that would ignore a rule. */
export const outdatedEnforcers = (views: Cluster): readonly PeerView[] =>
  enforcersIn(views).filter(({ agent_version }) => !supports(agent_version, 'accessRules'));

/** The numbers of the rules that the host of a log enforces, without an agent. */
export function rulesOfHost(log: Pick<LogReader, 'pages' | 'claims' | 'origin'>): readonly number[] {
  const fold = new Fold(log.claims());
  const types = Object.keys(CATALOGUE).filter((type) => /^(access|service)\./.test(type));
  for (const page of log.pages({ types, stream: 'config' })) for (const event of page) fold.apply(event);
  return serviceEnds(fold).has(log.origin) ? fold.accessRules().map(({ id }) => id) : [];
}
