/** Loads the report of every member about the moment of the timeline, and merges them into the incidents of the cluster. */

import { useMemo } from 'preact/hooks';
import type { Answer } from '../../cli/answers.ts';
import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { atHubs, atSilentHubs, throughHubs } from '../../projections/verdict/hubs.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { rosterOf } from '../../projections/verdict/roster.ts';
import type { Story } from '../../projections/verdict/story.ts';
import type { Network, Observation } from './answers.ts';
import type { Asking } from './api.ts';
import { hubQuestions } from './hub-questions.ts';
import { askEach } from './members.ts';
import { useLoad, useSession } from './session.ts';

/** A narrow credential leaves parts out. */
export interface Report {
  readonly observations: readonly Observation[];
  /** Of the present. */
  readonly status?: Answer<'GET /v1/cluster/status'> | undefined;
  /** Of the past. */
  readonly problems?: Answer<'GET /v1/problems'> | undefined;
  readonly hubs?: Answer<'GET /v1/hubs'> | undefined;
}

/** By member, this host first. A member that gave no reply has undefined, and one that was not asked is absent. */
export type Reports = ReadonlyMap<string, Report | undefined>;

const optional = <T>(answer: Promise<T> | false) => (answer ? answer.catch(() => undefined) : undefined);

/** `isBrief`: the members leave their healthy peers out. */
export function useReports(
  network: Network | undefined,
  isBrief: boolean,
): { readonly reports: Reports; readonly isLoading: boolean } {
  const { api, place, pulse } = useSession();
  // A position belongs to one log, so the members are asked by time.
  const at = place.at && network?.time;
  const version = at ?? `${pulse.head} ${pulse.tick}`;

  // A limited member may ask its hubs about its own traffic, and nothing else.
  const isLimited = network?.sites.some(({ id, reach }) => id === pulse.peerId && reach);

  async function hubsOf(how: Asking): Promise<Report['hubs']> {
    const parts = [];
    for (const service_id of network ? hubQuestions(network, pulse.peerId) : [])
      parts.push(await api.get('/v1/hubs', { since: at ?? 'now', until: at ?? 'now', service_id }, how));
    return {
      transits: parts.flatMap(({ transits }) => transits),
      uses: parts.flatMap(({ uses }) => uses),
      periods: parts.flatMap(({ periods }) => periods),
    };
  }

  async function load(how: Asking, hasHubs: boolean): Promise<Report> {
    if (isLimited && how.host !== place.host) return { observations: [], hubs: await hubsOf(how) };
    const { observations } = await api.get('/v1/timeline/observations', { at }, how);
    const brief = isBrief || how.host === place.host ? 'true' : undefined;
    return {
      observations,
      status: await optional(!at && api.may('peers.read') && api.get('/v1/cluster/status', { brief }, how)),
      problems: await optional(!!at && api.may('history.read') && api.get('/v1/problems', { at }, how)),
      hubs: await optional(hasHubs && api.may('services.read') && hubsOf(how)),
    };
  }

  // This host does not wait for silent members. An answer about another moment must not color this one.
  const first = useLoad(
    [at, !network, place.host],
    version,
    async () => network && { at, host: place.host, report: await load({ host: place.host }, true) },
  ).data;
  const own = first && first.at === at && first.host === place.host ? first.report : undefined;
  const stateOf = (id: string) => own?.observations.find((one) => one.id === id)?.state;
  const others = (own ? (network?.sites ?? []) : [])
    .filter(({ id, member }) => id !== pulse.peerId && member !== false)
    .map(({ id }) => id);
  const lost = at ? [] : others.filter((id) => stateOf(id) === 'down');
  const entryOf = (service: string) => network?.services.find(({ id }) => id === service)?.source_peer_id;
  const ofHubs = new Set(own?.hubs?.transits.flatMap((one) => [one.hub_id, entryOf(one.service_id)]));
  const asked = others.filter(
    (id) => !lost.includes(id) && (isLimited ? ofHubs.has(id) : at || stateOf(id) !== 'unknown'),
  );
  const far = useLoad([asked, at], version, async () => ({
    at,
    reports: await askEach(asked, (how) => load(how, ofHubs.has(how.host))),
  })).data;
  const reports = useMemo(
    () =>
      new Map([
        ...(own && pulse.peerId ? [[pulse.peerId, own] as const] : []),
        ...(far && far.at === at ? [...far.reports].filter(([id]) => asked.includes(id)) : []),
        ...lost.map((id) => [id, undefined] as const),
      ]),
    [own, far, network, at, pulse.peerId],
  );
  return { reports, isLoading: !own || asked.some((id) => !reports.has(id)) };
}

/** Adds the faults at hubs to the row of a service that enters at this member. */
export function withHubs(row: Observation, entry: string, reports: Reports): Observation {
  const own = reports.get(entry)?.hubs;
  if (own === undefined || !row.verdict?.exits) return row;
  const hubs = [...reports.values()].flatMap((one) => one?.hubs ?? []);
  const errorOf = (hub: string) => (reports.has(hub) && !reports.get(hub) ? 'no reply' : null);
  const verdict = throughHubs(row.verdict, row.id, {
    periods: atHubs(hubs, own.uses),
    unknown: atSilentHubs(own, errorOf, { from: '', until: null }),
  });
  return verdict === row.verdict ? row : { ...row, verdict, state: verdict.state, reason: verdict.text };
}

export function storyIn({ sites, services, site_map }: Network, reports: Reports): Story {
  function replyOf({ observations, status, problems, hubs }: Report) {
    const services = observations.flatMap(({ id, verdict }) => (verdict ? { id, verdict } : []));
    return { ...(problems ?? { peers: [], ...status, services }), hubs };
  }
  const replies = [...reports].map(([id, one]) => [id, one ? replyOf(one) : 'no reply'] as const);
  return storyOf(evidenceOf(rosterOf(services, sites, site_map), replies));
}
