/** Chooses the services that the console follows through their hubs. Pure. */
import { siteServiceIds } from '../../projections/verdict/roster.ts';
import type { Network } from './answers.ts';

/** Beyond this number, one question about all services is cheaper. */
const MAX_QUESTIONS = 20;

/**
 * The ID of each service to ask about, or undefined for all at once. With sites, the reply for all has a row for each pair of sites.
 * The hub's own report has its faults, so only the shown host needs its service to the hub followed.
 */
export function hubQuestions({ services, site_map }: Network, host: string | undefined) {
  if (site_map === undefined) return [undefined];
  const links = siteServiceIds(site_map);
  const hub = site_map.sites.find(({ is_hub }) => is_hub)?.gateways ?? [];
  const followed = services.filter(
    ({ id, source_peer_id, target_peer_id }) =>
      !links.has(id) || (source_peer_id === host && hub.some((one) => one.id === target_peer_id)),
  );
  return followed.length > MAX_QUESTIONS ? [undefined] : followed.map(({ id }) => id);
}
