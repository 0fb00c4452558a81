/** The past of the whole cluster, from one host's log and its copies of the other members' records. */
import type { Static } from 'typebox';
import { availabilityOf, withHolders } from '../../../projections/history/availability.ts';
import { pointOf } from '../../../projections/history/episodes.ts';
import { hostStates } from '../../../projections/history/hearing.ts';
import { outlineOf } from '../../../projections/history/outline.ts';
import { problemsIn } from '../../../projections/history/problems.ts';
import { lasts, overlapOf, stretchOf } from '../../../projections/history/stretches.ts';
import { isLimited } from '../../../projections/roles.ts';
import { type Collected, collect, type Source } from '../../../projections/verdict/collect.ts';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { faultsAtHubs } from '../../../projections/verdict/hubs.ts';
import { incidentsOf, worstFirst } from '../../../projections/verdict/incidents.ts';
import { merge, storyOf } from '../../../projections/verdict/merge.ts';
import { timelineOf } from '../../../projections/verdict/timeline.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { Cidr } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import type { Moment } from '../../vocabulary/time/moment.ts';
import type { ClusterPast } from '../schemas/past.ts';
import type { PastContext } from './context.ts';
import { askMember, type Recovered, recordOfMember } from './members.ts';
import { FEW_MEMBERS } from './shared-changes.ts';

/** No part of a moment lies in the future. */
export interface ClusterQuestion {
  /** By default a day before `until`. */
  readonly since: Moment | undefined;
  readonly until: Moment;
  /** The newest so many entries. With 0 there are none. */
  readonly limit: number;
  readonly service?: string | undefined;
  readonly site?: string | undefined;
  readonly network?: Cidr | undefined;
  readonly actor?: string | undefined;
  readonly scope?: 'cluster' | 'host' | undefined;
  /** Adds the problems as the asked host, or each member, has recorded them. */
  readonly problems?: 'host' | 'all' | undefined;
  readonly recovered?: readonly Recovered[] | undefined;
}

const MAX_INCIDENTS = 1_000;
const MAX_OUTAGES = 100;
/** A range has at most so many of the host's own observations for each entry that is asked for. An outage has about ten. */
const EVENTS_AN_ENTRY = 100;
const MIN_ENTRIES = 200;

/** The earliest time that a question reads. */
function earliestOf({ log }: PastContext, { until, limit }: ClusterQuestion): number {
  const filter = { stream: 'local', until: pointOf(log, until, 'last').position, limit: 1 } as const;
  const [[last] = []] = log.stored(filter, { reverse: true });
  const seq = (last?.seq ?? 0) - EVENTS_AN_ENTRY * Math.max(MIN_ENTRIES, limit);
  const [first] = seq > 0 ? log.chain(log.origin, 'local', seq, 1) : [];
  return (first && log.recordedAt(first.position)) ?? 0;
}

const instant = (time: string) => ({ first: Date.parse(time), last: Date.parse(time) });
const momentsOf = ({ since, until }: Readonly<Record<'since' | 'until', string>>) => ({
  since: instant(since),
  until: instant(until),
});

/** A host without a site is a site of its own. */
export function sitesOf({ roster, accounts, since, until }: Collected): Static<typeof ClusterPast>['sites'] {
  const statesOf = hostStates(roster, accounts);
  const range = { from: Date.parse(since), until: Math.max(Date.parse(since) + 1, Date.parse(until)) };
  const members = new Map(roster.members.map((one) => [one.id, one]));
  const [sites = [], gateways] = [roster.sites, new Set(roster.sites?.flatMap((one) => one.gateway_ids))];
  const hosts = roster.members.flatMap(({ id, name, until: left }) =>
    gateways.has(id) ? [] : { id, name, gateway_ids: [id], is_hub: false, holders: [], left },
  );
  return [...sites.map((one) => ({ ...one, left: null })), ...hosts].flatMap((site) => {
    const { id, name, gateway_ids, left } = site;
    const own = gateway_ids.flatMap((peer_id) => {
      const member = members.get(peer_id);
      return member ? { peer_id, ...stretchOf(member) } : [];
    });
    const first = Math.min(...own.map(({ from }) => from));
    const life = overlapOf(range, { from: first, until: stretchOf({ from: null, until: left }).until });
    if (!lasts(life)) return [];
    const found = availabilityOf(life, own, withHolders(statesOf, site));
    return {
      ...{ id, name, gateway_ids: [...gateway_ids], state: found.state, outage_count: found.outages },
      ...{ available_ms: found.available, down_ms: found.down },
      ...{ possibly_down_ms: found.possibly_down, unknown_ms: found.unknown },
      outages: found.times.slice(-MAX_OUTAGES).map(({ from, until: end, cause }) => ({
        ...{ from: isoTime(from), until: end < range.until ? isoTime(end) : null, cause },
      })),
    };
  });
}

async function problemsOf(past: PastContext, collected: Collected, question: ClusterQuestion) {
  const { roster, accounts, missing, peer_id: own } = collected;
  const range = { since: question.since ?? question.until, until: question.until };
  const ids = new Map(past.views.services.list().map(({ id, name }) => [name, id]));
  const atHubs = faultsAtHubs(accounts.flatMap(({ hubs }) => hubs ?? []));
  const isAsked = ({ peer_id }: { readonly peer_id: string }) =>
    question.problems === 'all' || peer_id === own;
  const members = [];
  for (const peer_id of new Set([...accounts, ...missing].filter(isAsked).map((one) => one.peer_id))) {
    const name = past.directory.nameOf(peer_id) ?? peer_id;
    const found =
      (peer_id !== own && missing.find((one) => one.peer_id === peer_id)?.error) ||
      (await askMember(
        past,
        peer_id,
        stretchOf({ from: collected.since, until: collected.until }),
        (source) =>
          inSlices(
            problemsIn(source.log, source.nameOf, peer_id === own ? range : momentsOf(collected), (one) =>
              ids.get(one),
            ),
          ),
      ));
    const member = { peer_id, name, is_local: peer_id === own };
    if (typeof found === 'string') {
      members.push({ ...member, error: found, answer: null });
      continue;
    }
    const uses = accounts.find((one) => one.peer_id === peer_id)?.hubs?.uses ?? [];
    const recorded = { host: name, ...found, periods: [...found.periods, ...atHubs(uses)] };
    const incidents = worstFirst(incidentsOf(evidenceOf(roster, [[peer_id, recorded]])));
    members.push({ ...member, error: null, answer: { ...recorded, incidents } });
  }
  return members;
}

/** The members' accounts of the range, and their merge. */
export async function collectPast(past: PastContext, question: ClusterQuestion) {
  const { log, views, logOf } = past;
  const { actor, network, recovered } = question;
  const { signal } = past.history;
  const isOfOneHost = logOf === undefined || question.scope === 'host' || isLimited(views, log.origin);
  const earliest = earliestOf(past, question);
  const asked = await outlineOf({ ...past, signal }, { ...question, earliest });
  const { foci, roster } = asked;
  /** A large cluster is too costly to read for the sake of a few of its members. */
  const inFocus = new Set([
    ...foci.flatMap(({ members }) => members),
    ...roster.services
      .filter(({ id }) => foci.some(({ services }) => services.includes(id)))
      .flatMap(({ plans }) => plans.flatMap(({ entry, exits }) => [entry, ...exits])),
  ]);
  const isRead = (id: string): boolean =>
    id === log.origin ||
    (!isOfOneHost && (foci.length === 0 || roster.members.length <= FEW_MEMBERS || inFocus.has(id)));
  const source: Source = {
    outline: async ({ since, until }) =>
      since && until ? outlineOf(past, { ...momentsOf({ since, until }), limit: 0 }) : asked,
    async records(members, range) {
      const all = new Map();
      const stretch = stretchOf({ from: range.since, until: range.until });
      // Only changes have an author.
      for (const { id } of actor === undefined ? members.filter((one) => isRead(one.id)) : [])
        all.set(id, await recordOfMember(past, id, stretch, { ...momentsOf(range), network }, recovered));
      return all;
    },
  };
  const collected = await collect(source, { network }, earliest);
  return {
    asked,
    collected,
    merged: merge(collected),
    isOfOneHost,
    isWhole: asked.since !== isoTime(earliest || -1),
  };
}

export async function clusterHistory(past: PastContext, question: ClusterQuestion) {
  const { limit } = question;
  const { asked, collected, merged, isOfOneHost, isWhole } = await collectPast(past, question);
  const { incidents, unrouted } = storyOf(collected, merged);
  const timeline = timelineOf(collected, limit, merged);
  return {
    ...{ peer_id: past.log.origin, is_of_one_host: isOfOneHost, roster: collected.roster, foci: asked.foci },
    ...timeline,
    ...(limit === 0 && { entries: [] }),
    is_complete: timeline.is_complete && isWhole,
    ...{ incidents: incidents.slice(-MAX_INCIDENTS), unrouted: unrouted.slice(-MAX_INCIDENTS) },
    exits: collected.accounts.flatMap(({ hubs }) =>
      (hubs?.uses ?? []).flatMap(({ from: _, until, ...use }) =>
        until === null || until > asked.until ? use : [],
      ),
    ),
    sites: sitesOf(collected),
    ...(question.problems && { members: await problemsOf(past, collected, question) }),
  };
}
