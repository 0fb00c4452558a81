/** Loads the cluster's state at the moment of the timeline, and its history in the period of the timeline. One agent gives both. */
import type { Past, State } from './answers.ts';
import { rangeOf } from './place.ts';
import { type Loaded, useAnswer, useLoad, useSession } from './session.ts';

const MAX_ENTRIES = 200;
/** The history follows the clock only every 30 s, and the log only while that is short. */
const TICKS_A_LOAD = 6;
const SHORT_LOG = 20_000;
/** The console of a branch asks its hub this often while nothing happens there. More would show on an idle line. */
const MAX_AGE_S = 300;

/** `details` adds the connections between the sites, every incident and each member's conditions. */
export function useClusterState(details = false): Loaded<State> {
  const { api, place } = useSession();
  const query = { at: place.at, details: details ? 'true' : undefined, max_age: MAX_AGE_S };
  const isAllowed = api.may('peers.read') || api.may('services.read');
  return useAnswer('/v1/status', isAllowed ? query : undefined, { measured: !place.at });
}

/** The page History narrows it by its filters. No data without the scope `history.read`. */
export function useClusterPast(): Loaded<Past> {
  const { api, place, pulse } = useSession();
  const { host, service, site, network } = place;
  const query = {
    ...{ since: '0', limit: MAX_ENTRIES, ...rangeOf(place) },
    ...(place.page === 'history' && { service, site, network }),
  };
  const version = `${Math.floor((pulse.tick ?? 0) / TICKS_A_LOAD)} ${Math.min(pulse.head ?? 0, SHORT_LOG)}`;
  return useLoad([query, host], place.end ?? version, async () =>
    api.may('history.read') ? api.get('/v1/history/cluster', query, { host }) : undefined,
  );
}
