/** The cluster's timeline: changes, incidents, drift and repairs in the order of time. Pure. */
import { isAgentEnd, problemOf } from '../../src/vocabulary/problems.ts';
import { causeText } from '../../src/vocabulary/time/period.ts';
import type { Change, Collected, Focus } from './collect.ts';
import { isUnrouted, type Merged, merge } from './merge.ts';
import { indexRoster } from './roster.ts';
import { indexSpans } from './span-index.ts';
import { compareTexts, DETECTION_SPREAD_MS, isNear, spanOver } from './spans.ts';
import type { AffectedService, Note, Severity, Story } from './story.ts';

export const ENTRY_KINDS = ['change', 'incident', 'plaintext', 'drift', 'repair', 'unknown'] as const;

export interface Entry {
  /**
   * `plaintext`: a change took traffic out of a service, and no route has taken it since. `repair`: drift that the agent repaired.
   * `unknown`: a stretch that a host's log has lost.
   */
  readonly kind: (typeof ENTRY_KINDS)[number];
  readonly time: string;
  /** The outage of an idle site began between `time` and this one. */
  readonly began_by?: string;
  /** Null while it lasts. A change ends at its time. */
  readonly until: string | null;
  readonly severity: Severity;
  /** The code of a condition, the cause of a period, or the type of an event. */
  readonly cause: string;
  /** One sentence, without the times and the fates of the services. */
  readonly text: string;
  readonly sites: readonly { readonly id: string; readonly name: string }[];
  /** `traffic` is null for a service that a change concerns. */
  readonly services: readonly (Omit<AffectedService, 'traffic'> & {
    readonly traffic: AffectedService['traffic'] | null;
  })[];
  readonly author: Change['author'] | null;
  readonly reason: string | null;
  /** The further events of a change, or each host's report of an incident. */
  readonly details: readonly string[];
}

export interface Timeline {
  readonly since: string;
  readonly until: string;
  /** Oldest first. */
  readonly entries: readonly Entry[];
  /** False if `limit` has left out older entries. */
  readonly is_complete: boolean;
  readonly missing: Story['missing'];
}

const WRITE_MS = 100;

/** A network that has left its site may be blocked instead. */
const isLeak = ({ incident }: Merged): boolean =>
  isUnrouted(incident) && incident.services.some(({ traffic }) => traffic === 'direct');

function kindOf(one: Merged): Entry['kind'] {
  const { fault, isDrift } = problemOf(one.incident.cause);
  return isLeak(one) ? 'plaintext' : fault === 'lost_record' ? 'unknown' : isDrift ? 'drift' : 'incident';
}

/** The entry lists the fates of the services, so its sentence has only the cause. */
function textOf({ incident: { summary, detail, text }, root }: Merged): string {
  if (root?.problem.fault === 'clock') return summary;
  const period = root?.period;
  if (period === undefined || (detail !== root?.text && detail !== causeText(period))) return text;
  return `${summary}: ${period.cause === 'no_route' ? `no route for ${period.detail}` : causeText(period)}`;
}

/** @param limit the newest so many entries; by default all */
export function timelineOf(
  collected: Collected,
  limit = Number.POSITIVE_INFINITY,
  { merged, missing } = merge(collected),
): Timeline {
  const { since, until, foci } = collected;
  const roster = indexRoster(collected.roster);
  const named = (id: string) => ({ id, name: roster.nameOf(id) });

  const ofChange = ({ time, type, text, details, more, author, reason, about }: Change): Entry => ({
    ...({ kind: 'change', severity: 'info', cause: type, time, until: time } as const),
    text: more === 0 ? text : `${text} (and ${more} more)`,
    sites: about.filter((id) => id.startsWith('peer_')).map(named),
    services: about
      .filter((id) => id.startsWith('svc_'))
      .map((id) => ({ ...named(id), traffic: null, partial: false, inferred: false })),
    ...{ author, reason, details },
  });
  const ofNote = (host: string, { kind, time, until, type, text, details }: Note): Entry => ({
    ...{
      kind,
      time,
      until,
      cause: type,
      text: `on ${roster.placeOf(host, { from: time })}: ${text}`,
      sites: [named(host)],
    },
    ...{ severity: kind === 'drift' ? 'warning' : 'info', services: [], author: null, reason: null, details },
  });
  /** A host dates the effect of a change by the start of its write, which precedes the change's own time by some milliseconds. */
  function behindChange(from: string, cause: string): string {
    if (cause !== 'no_route' && problemOf(cause).fault !== 'removal') return from;
    const next = collected.changes.find(({ time }) => time >= from);
    return next && Date.parse(next.time) - Date.parse(from) < WRITE_MS ? next.time : from;
  }
  function ofIncident(one: Merged): Entry {
    const { from, began_by, until, severity, cause, site_ids, services, consequences } = one.incident;
    return {
      ...{
        kind: kindOf(one),
        time: from === null ? since : behindChange(from, cause),
        ...(began_by && { began_by }),
        until,
        severity,
        cause,
        text: textOf(one),
      },
      ...{ sites: site_ids.map(named), services, author: null, reason: null },
      details: [...new Set(consequences.map(({ host, text }) => `on ${host}: ${text}`))],
    };
  }
  /** A standing warning about a host's settings belongs to the time at which it began. A network that an operator has blocked is no fault. */
  function isNews(one: Merged): boolean {
    const { severity, cause, from, services } = one.incident;
    if (severity === 'info') return isAgentEnd(cause);
    if (isUnrouted(one.incident)) return isLeak(one);
    return severity === 'critical' || services.length > 0 || (from ?? '') >= since;
  }

  /** Drift at an end of a service may affect it. An incident says which services it affects. */
  function isInFocus(
    entry: Entry,
    subject: string | null | undefined,
    { filter, services, members }: Focus,
  ): boolean {
    const siteOf = (id: string): string => roster.siteOf(id)?.id ?? id;
    /** A branch's connection to the hub also carries its traffic to the other branches, whose faults are not its own. */
    function isOfOtherSite(id: string): boolean {
      const own = roster.endsOf(id, { from: entry.time }).map(siteOf);
      return roster.isSiteService(id) && entry.sites.some((one) => !own.includes(siteOf(one.id)));
    }
    const ids = [subject, ...entry.services.map(({ id }) => id)];
    const isOfHost = entry.kind !== 'incident' && entry.services.length === 0;
    const ends = isOfHost ? services.flatMap((id) => roster.endsOf(id, { from: entry.time })) : [];
    return (
      services.some((id) => ids.includes(id) && !(filter === 'site' && isOfOtherSite(id))) ||
      entry.sites.some(({ id }) => members.includes(id) || (members.length === 0 && ends.includes(id)))
    );
  }
  const notes = new Set(
    collected.accounts.flatMap(({ peer_id, notes = [] }) =>
      notes
        .filter((one) => one.time <= until && (one.until ?? until) >= since)
        .map((one) => ofNote(peer_id, one)),
    ),
  );
  const instantOf = ({ time }: Entry) => ({ from: time, until: time });
  const noteIndex = indexSpans(notes, instantOf);
  /** The drift that a host found, and the traffic that went astray meanwhile, are one fault. */
  function withFinding(entry: Entry): Entry {
    const isFinding = ({ kind, time, sites }: Entry) =>
      kind !== 'change' &&
      sites[0]?.id === entry.sites[0]?.id &&
      isNear(Date.parse(time), Date.parse(entry.time));
    const near = entry.kind === 'drift' ? noteIndex.near(instantOf(entry), DETECTION_SPREAD_MS) : [];
    const found = near.find((note) => notes.has(note) && isFinding(note));
    if (found === undefined || !notes.delete(found)) return entry;
    const { from, until } = spanOver([entry, found].map(({ time, until }) => ({ from: time, until })));
    const kind = until === null ? 'drift' : found.kind;
    return {
      ...entry,
      kind,
      time: from ?? entry.time,
      until,
      text: found.text,
      details: [...found.details, ...entry.details],
    };
  }
  const incidents = merged
    .filter(isNews)
    .map((one) => ({ entry: withFinding(ofIncident(one)), subject: one.root?.subject }));
  const local = [...incidents, ...[...notes].map((entry) => ({ entry, subject: null }))].flatMap(
    ({ entry, subject }) => (foci.every((focus) => isInFocus(entry, subject, focus)) ? entry : []),
  );

  const changes = collected.changes.map(ofChange);
  // Without the older changes, the timeline before the first one would mislead.
  const first = collected.has_older_changes ? (changes[0]?.time ?? until) : '';
  const all = [...changes, ...local].sort((a, b) => compareTexts(a.time, b.time));
  const entries = all.filter((one) => (one.until ?? until) >= first).slice(-limit);
  const is_complete = !collected.has_older_changes && entries.length === all.length;
  return { since, until, entries, is_complete, missing };
}
