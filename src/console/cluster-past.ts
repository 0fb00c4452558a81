/** Loads the cluster's past for the period of the timeline, with the builder of `arctic history`. */
import { type Collected, collect, type HostRecord, type Source } from '../../projections/verdict/collect.ts';
import { type Api, queryText } from './api.ts';
import { askEach } from './members.ts';
import { rangeOf } from './place.ts';
import { type Loaded, useLoad, useSession } from './session.ts';

export const MAX_ENTRIES = 200;
/** Each load asks every member, so it follows the clock only every 30 s, and the log only while that is short. */
const TICKS_A_LOAD = 6;
const SHORT_LOG = 20_000;

const sourceOf = (api: Api, host: string | undefined): Source => ({
  outline: (query) => api.get('/v1/history/outline', { ...query }, { host }),
  async records(members, query, { peer_id, is_limited }) {
    const recordOf = (member: string | undefined) =>
      api.get('/v1/history/record', { ...query }, { host: member });
    const own = await recordOf(host);
    const others = is_limited ? [] : members.filter(({ id }) => id !== peer_id);
    // A cheap request finds a silent member within seconds, and a long log is no silence.
    const far = await askEach(
      others.flatMap(({ id, until }) => (until === null ? id : [])),
      (how) => api.get('/v1/cluster/identity', {}, how).then(() => recordOf(how.host)),
    );
    return new Map([
      [peer_id, own],
      ...others.map(
        ({ id, until }) =>
          [id, far.get(id) ?? (until === null ? 'no response' : 'it is no longer a member')] as const,
      ),
    ]);
  },
  copied: (id, query) =>
    api
      .get(`/v1/copies/${id}/query`, { request: `/v1/history/record${queryText({ ...query })}` }, { host })
      .then(
        (record) => record as HostRecord,
        () => undefined,
      ),
});

/** The page History narrows it by its filters. No data without the scope `history.read`. */
export function useClusterPast(): Loaded<Collected> {
  const { api, place, pulse } = useSession();
  const { host, service, site, network } = place;
  const query = {
    since: '0',
    ...rangeOf(place),
    ...(place.page === 'history' && { service, site, network }),
  };
  const version = `${Math.floor((pulse.tick ?? 0) / TICKS_A_LOAD)} ${Math.min(pulse.head ?? 0, SHORT_LOG)}`;
  return useLoad([query, host], place.end ?? version, async () =>
    api.may('history.read') ? collect(sourceOf(api, host), { ...query, limit: MAX_ENTRIES }) : undefined,
  );
}
