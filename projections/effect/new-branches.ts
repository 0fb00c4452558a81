/**
 * Makes the preview of many new branches cheap. 500 of them have 250,000 pairs. A branch that had no route can lose no encryption, so
 * the search may leave out its own traffic. It still follows the traffic to that branch. Pure.
 */
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import type { Views } from '../views.ts';
import type { Routing } from './routing.ts';

/** Pairs of a new branch and a site. They take about 0.2 s, and suffice for a first plan with 45 sites. */
const MAX_PAIRS = 2_000;
/** With fewer, the traffic would seem to have one site in common. */
const MIN_FOLLOWED = 3;

/** The gateways to leave out. One that has an operator's route, or is the exit of one, is always followed. */
export function omittedBranches(before: Routing, after: Views): ReadonlySet<string> {
  const known = new Set<string>(before.map(({ entry }) => entry.id));
  for (const { id, source_peer_id, target_peer_id } of after.services.list())
    if (after.routes.ofService(id).some(({ is_derived }) => !is_derived))
      known.add(source_peer_id).add(target_peer_id);
  const branches = [...after.connections().byId.values()].flatMap(({ entry, dest_site_id }) =>
    dest_site_id === ALL_SITES && !known.has(entry) ? entry : [],
  );
  return new Set(branches.slice(Math.max(MIN_FOLLOWED, MAX_PAIRS / after.sites().all.length)));
}
