import { evidenceOf } from './evidence.ts';
import { storyOf } from './merge.ts';
import type { Roster } from './roster.ts';
import { distance, MAX_ONSET_MS, type Span } from './spans.ts';
import type { Account, Evidence } from './story.ts';

export interface Query {
  /** By default a day before `until`. */
  readonly since?: string | undefined;
  readonly until?: string | undefined;
  /** The newest so many changes; by default all. */
  readonly limit?: number | undefined;
  readonly service?: string | undefined;
  readonly site?: string | undefined;
  readonly network?: string | undefined;
  readonly actor?: string | undefined;
}

/** The events of one request. */
export interface Change {
  readonly time: string;
  readonly type: string;
  readonly text: string;
  /** The sentences of its first few events, and the number of the events that `text` leaves out. */
  readonly details: readonly string[];
  readonly more: number;
  readonly author: { readonly name: string; readonly host: string; readonly address: string | null };
  readonly reason: string | null;
  /** The IDs of the services and peers that it changed. */
  readonly about: readonly string[];
}

/** The services and members that one filter of the query selects. */
export interface Focus {
  readonly filter: 'service' | 'site' | 'network';
  readonly services: readonly string[];
  readonly members: readonly string[];
}

/** The part of the past that every member knows. The reply of `GET /v1/history/outline`. */
export interface Outline {
  readonly peer_id: string;
  readonly is_limited: boolean;
  readonly since: string;
  /** No later than the present, or than the end of a copied log. */
  readonly until: string;
  readonly roster: Roster;
  readonly foci: readonly Focus[];
  /** Oldest first. */
  readonly changes: readonly Change[];
  readonly has_older_changes: boolean;
}

/** The part of the past that only one member knows. The reply of `GET /v1/history/record`. */
export type HostRecord = Pick<Account, 'conditions' | 'periods' | 'downtimes' | 'hubs' | 'notes'>;

export interface RecordQuery {
  readonly since: string;
  readonly until: string;
  readonly network?: string | undefined;
}

export interface Source {
  outline(query: Query): Promise<Outline>;
  /** By member: its record, or the reason why there is none. A member that the source does not ask is absent. */
  records(
    members: Roster['members'],
    query: RecordQuery,
    outline: Outline,
  ): Promise<ReadonlyMap<string, HostRecord | string>>;
}

export interface Collected extends Evidence, Omit<Outline, 'roster'> {
  readonly since: string;
}

/** @param earliest no record is read from before this time, ms since the epoch */
export async function collect(source: Source, query: Query, earliest = 0): Promise<Collected> {
  const outline = await source.outline(query);
  const { peer_id, since, until } = outline;
  const range: Span = { from: since, until };
  const members = outline.roster.members
    .filter((one) => one.id === peer_id || distance(one, range) === 0)
    .sort((a, b) => Number(b.id === peer_id) - Number(a.id === peer_id));
  const { network } = query;
  const records = await source.records(members, { since, until, network }, outline);
  const evidence = { ...outline, ...evidenceOf(outline.roster, records, outline) };

  // An outage often begins with a part that is over by the start of the range.
  const soon = new Date(Date.parse(since) + 2 * MAX_ONSET_MS).toISOString();
  const accounts = evidence.accounts.map((one) => ({
    ...one,
    conditions: one.conditions.filter(({ since = '' }) => since < soon),
    periods: one.periods.filter(({ from }) => (from ?? '') < soon),
    downtimes: one.downtimes?.filter(({ from }) => (from ?? '') < soon) ?? [],
    hubs: one.hubs && { ...one.hubs, periods: one.hubs.periods.filter(({ period }) => period.from < soon) },
  }));
  const onset = storyOf({ ...evidence, accounts }).incidents.reduce(
    (ms, { from, services }) =>
      from !== null && services.length > 0 ? Math.min(ms, Date.parse(from) - MAX_ONSET_MS) : ms,
    Date.parse(since),
  );
  if (Math.max(earliest, onset) >= Date.parse(since)) return evidence;
  const wider = { since: new Date(Math.max(earliest, onset)).toISOString(), until };
  const { roster } = await source.outline({ ...wider, limit: 0 });
  const answering = members.filter(({ id }) => typeof records.get(id) === 'object');
  const again = await source.records(answering, { ...wider, network }, outline);
  const replies = new Map([...records, ...[...again].filter(([, one]) => typeof one !== 'string')]);
  return { ...outline, ...evidenceOf(roster, replies, outline) };
}
