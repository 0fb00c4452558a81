/**
 * Recognizes a series of new sites in the history of a network. The state after each event costs as much as there are sites. Without
 * access rules a new site changes only the paths of its own gateway, so one state serves the whole series.
 */
import type { Entry } from '../../events/envelope.ts';
import { dependsOnRoutes } from '../access/policy.ts';
import { namedExits } from '../desired/relevant.ts';
import type { Fold } from '../fold.ts';

export function createJoinSeries<Cause>(fold: Fold) {
  /** The sites of the series that have no gateway yet. */
  const empty = new Set<string | null>();
  const admitted = new Set<string>();
  let causes = new Map<string, Cause>();
  let hasRules: boolean | undefined;

  const isInService = (peer: string): boolean =>
    fold.stored.services
      .list()
      .some((one) => [one.source_peer_id, ...namedExits(one)].some((id) => id === peer));

  return {
    /**
     * Call it before the event is folded.
     * @param isOfNetwork the event belongs to the history of the network
     */
    isPart(event: Entry, isOfNetwork: boolean): boolean {
      const { type, entity } = event;
      if (type === 'peer.site_set') return admitted.delete(entity) && empty.delete(event.data.site_id);
      if (type === 'peer.client_networks_set') return !isOfNetwork && causes.has(entity);
      if (type !== 'site.created' && type !== 'peer.admitted') return false;
      hasRules ??= fold.accessRules().length > 0 || dependsOnRoutes(fold.sites());
      if (hasRules || isOfNetwork) return false;
      if (type === 'site.created') return Boolean(empty.add(entity));
      const isNew =
        fold.peers.history(entity)?.registers.stamps.site_id === undefined && !isInService(entity);
      return isNew && Boolean(admitted.add(entity));
    },
    add: (gateway: string, cause: Cause): void => void causes.set(gateway, cause),
    /** Ends the series, and gives the cause of each new gateway. */
    take(): ReadonlyMap<string, Cause> {
      const taken = causes;
      [causes, hasRules] = [new Map(), undefined];
      for (const set of [empty, admitted]) set.clear();
      return taken;
    },
  };
}
