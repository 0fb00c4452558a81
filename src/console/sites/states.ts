/** Gives the members' reports to the function that `arctic status` uses, for the present and for a past moment. Pure. */
import { type SiteInput, type SiteState, siteStates } from '../../../projections/verdict/site-states.ts';
import type { Story } from '../../../projections/verdict/story.ts';
import type { Network, Observations, SiteMap } from '../answers.ts';
import { type Reports, withHubs } from '../reports.ts';
import { LOADING } from '../service-states.ts';

const CONTACT = { up: 'active', degraded: 'pending', down: 'unreachable', unknown: 'unreachable' } as const;

const TONES: Readonly<Record<SiteState['state'], string>> = {
  down: 'down',
  no_gateway: 'down',
  not_connected: 'degraded',
  degraded: 'degraded',
  no_hub: 'degraded',
  unknown: 'unknown',
  connected: 'up',
};
export const toneOf = ({ state }: SiteState): string => TONES[state];
export const isIll = ({ state }: SiteState): boolean => state !== 'connected' && state !== 'unknown';

export const ROLES = { hub: 'hub', standby_hub: 'standby hub', branch: '' } as const;

const { compare } = new Intl.Collator('en', { numeric: true });

interface Seen {
  readonly reports: Reports;
  readonly story: Story;
  readonly observations: Observations;
}

/** The hubs first, and then by name. @param host the member whose log is shown */
export function statesIn(
  { sites: members, services }: Network,
  { layout, sites }: SiteMap,
  host: string | undefined,
  { observations, reports, story }: Seen,
): readonly SiteState[] {
  const present = new Map(reports.get(host ?? '')?.status?.peers.map((one) => [one.id, one]));
  const peers = members.map(({ id }): SiteInput['peers'][number] => {
    const { state = 'unknown', uplinks = [] } = observations.get(id) ?? {};
    const { last_seen_at = null, reached_by, heard_by } = present.get(id) ?? {};
    return {
      ...{ last_seen_at, reached_by, heard_by },
      ...{ id, state: CONTACT[state], unrelated: state === 'unknown', uplink_states: uplinks },
      // At a past moment, the shown host may itself have been down.
      is_local: id === host && state === 'up',
    };
  });
  const rows = new Map(
    [...reports].flatMap(([entry, report]) =>
      (report?.observations ?? []).map((row) => [`${entry} ${row.id}`, row] as const),
    ),
  );
  const links = services.map((service): SiteInput['services'][number] => {
    const entry = service.source_peer_id;
    const row = rows.get(`${entry} ${service.id}`);
    if (row === undefined) return service;
    const { verdict, round_trip_ms = null, bits_per_second } = withHubs(row, entry, reports);
    // An observation has the sum of both directions.
    return { ...service, verdict, round_trip_ms, bits_per_second };
  });
  const states = siteStates({
    ...{ layout, peers, services: links, incidents: story.incidents },
    sites: sites.toSorted((a, b) => compare(a.name, b.name)),
  });
  return reports.size > 0
    ? states
    : states.map((one) => ({ ...one, state: 'unknown', text: LOADING.reason }));
}
