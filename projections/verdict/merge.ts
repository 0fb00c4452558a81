/**
 * Merges the accounts of the members into the incidents of the cluster. Each host's items are grouped by their first cause
 * (incidents.ts), and those reports by the member at fault. The table of problems says which incident explains which report. Pure.
 */
import { FAULTS, type Fault, type Link, problemOf } from '../../src/vocabulary/problems.ts';
import { CAUSES, type Cause, isPartial } from '../../src/vocabulary/time/period.ts';
import { faultsAtHubs } from './hubs.ts';
import { type Draft, groupsOf, type Item, incidentOf, mayCause, type Report, worst } from './incidents.ts';
import { lostPeers, witnessesOf } from './losses.ts';
import { outageDrafts } from './outage-drafts.ts';
import { isIdle, severityIn } from './pairs.ts';
import { indexRoster, type RosterIndex } from './roster.ts';
import { indexSpans } from './span-index.ts';
import {
  byStart,
  compareTexts,
  DETECTION_SPREAD_MS,
  distance,
  earlier,
  endOf,
  mayFollow,
  type Span,
  spanOver,
} from './spans.ts';
import type { Account, AffectedService, ClusterIncident, Evidence, Incident, Story } from './story.ts';
import { listText } from './story-text.ts';

type Run = readonly [Report, ...Report[]];
type Head = Pick<Draft, 'members' | 'summary' | 'detail'>;

const GRAVEST_FIRST = ['direct', 'refused', 'failed', 'unknown', 'fallback'];

function affectedBy({ subject: id, period, problem }: Item): Omit<AffectedService, 'name'> | undefined {
  const traffic = period?.traffic ?? problem.fate;
  if (id === null || traffic === undefined) return undefined;
  const partial = !!period && (isPartial(period) || period.protocols !== 'all' || period.tcp_only === true);
  return { id, traffic, partial, inferred: false };
}

/** Sorts `web-2` before `web-10`. */
const sortKey = (name: string): string =>
  name.toLowerCase().replaceAll(/\d+/g, (digits) => digits.padStart(12, '0'));

function servicesOf(draft: Draft, roster: RosterIndex): readonly AffectedService[] {
  const { reports, inferred } = draft;
  const ranked = (one: Omit<AffectedService, 'name'>, item?: Item) => ({
    one: {
      ...one,
      name: roster.nameOf(one.id, item?.period?.service),
      ...(roster.isSiteService(one.id) && ({ is_site_service: true } as const)),
    },
    rank:
      GRAVEST_FIRST.indexOf(one.traffic) + 10 * Number(one.partial) + (item?.problem.isAftermath ? 20 : 0),
  });
  const all = [
    ...inferred.map((one) => ranked(one)),
    ...reports
      .flatMap(({ parts }) => parts)
      .flatMap((item) => {
        const one = affectedBy(item);
        return one ? ranked(one, item) : [];
      }),
  ]
    .filter(({ one }) => !isIdle(one.id, draft, roster))
    .sort((a, b) => a.rank - b.rank || compareTexts(sortKey(a.one.name), sortKey(b.one.name)));
  return [...Map.groupBy(all, ({ one }) => one.id).values()].flatMap(([gravest]) => gravest?.one ?? []);
}

/** Joins the reports with one key that overlap in time. */
function mergeBy(
  reports: readonly Report[],
  keyOf: (one: Report) => string,
  headOf: (run: Run) => Head,
): Draft[] {
  return [...Map.groupBy(reports, keyOf).values()].flatMap((alike) => {
    const runs: [Report, ...Report[]][] = [];
    for (const report of alike) {
      const run = runs.at(-1);
      if (run?.findLast((one) => mayFollow(one, report))) run.push(report);
      else runs.push([report]);
    }
    return runs.map((run) => ({
      cause: run[0].root.cause,
      ...headOf(run),
      ...spanOver(run),
      reports: run,
      inferred: [],
    }));
  });
}

/**
 * Each host's incidents. A fault of a hub's service also affects the services that bring their traffic there, while their entries
 * use that hub. It counts as a report of the hub, unless the hub's own account lacks it.
 */
function reportsOf({ accounts }: Evidence, roster: RosterIndex): readonly Report[] {
  // A copied log may lack a rename, so the name of its hub can be that of another member by now.
  const atHubs = faultsAtHubs(
    accounts.map(({ peer_id: hub_id, hubs }) => ({
      periods: hubs?.periods.map((one) => ({ ...one, period: { ...one.period, hub_id } })) ?? [],
    })),
  );
  const faultsOf = new Map(
    accounts.map(({ peer_id, periods }) => [
      peer_id,
      new Set(periods.flatMap(({ service_id, cause }) => [service_id, `${service_id} ${cause}`])),
    ]),
  );
  // The hub's account may be a moment older, and have the fault of the tunnel that precedes that of TCP.
  const isConfirmed = ({ cause, hub }: Item): boolean =>
    faultsOf
      .get(hub?.id ?? '')
      ?.has(
        cause === 'exit_down' || cause === 'standby_only' ? `${hub?.service}` : `${hub?.service} ${cause}`,
      ) ?? true;
  // In the past, a member of an earlier release could not read a narrowed route or one that names a member, so the ends of the service overrule it.
  function isRefuted(host: string, { code, about, since }: Account['conditions'][number]) {
    if (code !== 'service-without-route') return false;
    const ends = roster.endsOf(about?.id ?? null, { from: since ?? null });
    const lacksIt = ({ peer_id, conditions }: Account) =>
      ends.includes(peer_id) && !conditions.some((one) => one.code === code && one.about?.id === about?.id);
    return !ends.includes(host) && accounts.some(lacksIt);
  }
  return accounts.flatMap(({ peer_id, conditions, periods, hubs: own, downtimes = [] }) => {
    const account = {
      peer_id,
      conditions: conditions.filter((one) => !isRefuted(peer_id, one)),
      periods: [...periods, ...atHubs(own?.uses ?? [])],
    };
    // A host that is the entry of no service has no period for a lost stretch.
    const lost = downtimes
      .filter((one) => problemOf(one.cause).fault === 'lost_record')
      .filter((one) => !periods.some(({ cause, from }) => cause === one.cause && from === one.from))
      .map((one): Item => {
        const text = CAUSES[one.cause as Cause];
        return { ...one, text, severity: 'warning', subject: null, problem: problemOf(one.cause) };
      });
    return [...groupsOf(account, roster), ...lost.map((root) => ({ root, parts: [root] }))].map((group) => {
      const hub = group.root.hub && isConfirmed(group.root) ? group.root.hub : undefined;
      const root = hub ? { ...group.root, subject: hub.service } : group.root;
      return { root, parts: group.parts, host: hub?.id ?? peer_id, ...spanOver(group.parts) };
    });
  });
}

function draftsOf(evidence: Evidence, roster: RosterIndex): readonly Draft[] {
  const namesOf = (ids: readonly string[], [first]: Run): string =>
    listText(ids.map((id) => roster.placeOf(id, first)));
  const endsOf = (report: Report) => roster.endsOf(report.root.subject, report);
  function exitOf(report: Report): string {
    const exits = endsOf(report).slice(1);
    return exits.includes(report.host) ? report.host : (exits[0] ?? report.host);
  }
  /** The former member behind a report. Its partners may lose it just before they learn of the removal. */
  function departedIn(report: Report): string | undefined {
    const { host, root } = report;
    if (root.cause === 'left-cluster') return host;
    const members = root.problem.loses ? [host, ...lostPeers(report, roster)] : endsOf(report);
    return members.find((member) => roster.hasLeft(member, report, DETECTION_SPREAD_MS));
  }
  function faultOf(report: Report): Fault {
    const { fault = 'other', loses } = report.root.problem;
    // A period of a hub, which that hub's own account does not confirm.
    if ((report.root.hub?.id ?? report.host) !== report.host) return 'other';
    if ((loses || fault === 'removal') && departedIn(report)) return 'removal';
    return fault === 'removal' || (fault === 'uplink' && !report.root.uplink) ? 'other' : fault;
  }

  const onHosts = (run: Run, members = [...new Set(run.map(({ host }) => host))]): Head => ({
    members,
    summary: `on ${namesOf(members, run)}`,
    detail: incidentOf(run[0]).text,
  });
  const atMember = (
    reports: readonly Report[],
    memberOf: (one: Report) => string | undefined,
    tell: (member: string, isOver: boolean, first: Report) => readonly [string, string | null],
  ) =>
    mergeBy(
      reports,
      (one) => memberOf(one) ?? '',
      (run) => {
        const member = memberOf(run[0]) ?? '';
        const [summary, detail] = tell(
          run[0].root.problem.fault === 'lan' ? roster.placeOf(member, run[0]) : roster.nameOf(member),
          spanOver(run).until !== null,
          run[0],
        );
        return { members: [member], summary, detail };
      },
    );
  function sameProblem({ root }: Report): string {
    const { cause, subject, text, uplink, problem } = root;
    if (uplink) return JSON.stringify(uplink);
    // A change of one site's networks takes the same traffic out of a service at every other site.
    if (cause === 'no_route') return `${cause} ${root.until === null} ${root.period?.detail ?? subject}`;
    const [period = cause, more] = problem.repeats ?? [];
    return `${more ? cause : period} ${problem.fate || roster.has(subject) ? subject : text}`;
  }
  const others = (reports: readonly Report[]) =>
    mergeBy(reports, sameProblem, (run) => {
      const { cause, subject } = run[0].root;
      const isOfPeer = cause.startsWith('peer-') && subject !== null && roster.has(subject);
      return { ...onHosts(run), ...(isOfPeer && { members: [subject] }) };
    });
  /** Both hosts report that their clocks differ. The wrong clock is the one that differs from more of the others, if they say so. */
  function clocks(run: Run): Head {
    const pairs = run.map(({ host, root }) => [
      host,
      ...(roster.has(root.subject) ? [`${root.subject}`] : []),
    ]);
    const all = [...new Set(pairs.flat())];
    const common = all.filter((member) => pairs.every((pair) => pair.includes(member)));
    // The peers of a single reporter may each have another wrong time.
    const isOwnWord = pairs.every((pair) => pair.length > 1 && pair[0] === common[0]);
    const members = common.length > 0 && !isOwnWord ? common : all;
    const isOver = spanOver(run).until !== null;
    const summary =
      members.length === 1
        ? `the clock of ${namesOf(members, run)} ${isOver ? 'was' : 'is'} wrong`
        : `the clocks of ${namesOf(members, run)} ${isOver ? 'differed' : 'differ'}`;
    return { members, summary, detail: `on ${namesOf([run[0].host], run)}: ${run[0].root.text}` };
  }

  const incidentsOf: Readonly<Record<Fault, (reports: readonly Report[]) => readonly Draft[]>> = {
    lost_record: (reports) =>
      atMember(
        reports,
        ({ host }) => host,
        (member, _, { root }) => [`the state of ${member} is unknown`, CAUSES[root.cause as Cause]],
      ),
    removal: (reports) =>
      atMember(reports, departedIn, (member, isOver, { root }) => [
        `${member} ${isOver ? 'was' : 'is'} no longer a member`,
        root.cause === 'left-cluster' ? root.text : null,
      ]),
    outage: (reports) => outageDrafts(witnessesOf(evidence, roster, reports)),
    uplink: (reports) =>
      mergeBy(reports, sameProblem, (run) => {
        const { owner = '' } = run[0].root.uplink ?? {};
        return onHosts([run.find(({ host }) => host === owner) ?? run[0]], [owner]);
      }),
    clock: (reports) => mergeBy(reports, () => '', clocks),
    gateway: (reports) => mergeBy(reports, ({ host, root }) => `${host} ${root.cause}`, onHosts),
    lan: (reports) =>
      atMember(reports, exitOf, (member, isOver) => [
        `${member} ${isOver ? 'could not' : 'cannot'} reach the servers in its network`,
        null,
      ]),
    other: others,
  };

  function isLinked(link: Link, { members, reports, inferred }: Draft, report: Report): boolean {
    const { subject, uplink } = report.root;
    const isAt = (member: string | null | undefined): boolean => members.includes(member ?? '');
    const hasLost = () => reports.some(({ host, root }) => host === subject || root.subject === subject);
    // A branch's service to the hub also carries its connections to a site that is down.
    const leadsToAll = roster.isSiteService(subject) && roster.siteOf(endsOf(report)[1])?.is_hub;
    const affects = () =>
      ((link === 'entry' || link === 'path') && leadsToAll && members.some(roster.siteOf)) ||
      inferred.some(({ id }) => id === subject) ||
      reports.some(({ parts }) => parts.some((one) => one.subject === subject && affectedBy(one)));
    const tests: Readonly<Record<Link, () => boolean>> = {
      reporter: () => isAt(report.host),
      either: () => isAt(report.host) || isAt(subject),
      lost: () => isAt(subject) || (isAt(report.host) && hasLost()),
      // A host that has lost a peer cannot tell its own dead uplinks from that peer's.
      uplink: () => isAt(uplink?.owner) || isAt(report.host),
      owner: () => isAt(uplink?.owner),
      ends: () => endsOf(report).some(isAt),
      tunnel: () => endsOf(report).slice(0, 2).some(isAt),
      service: affects,
      entry: () => affects() || (members.length === 1 && isAt(endsOf(report)[0])),
      path: () => affects() || endsOf(report).some(isAt),
      exit: () => affects() || isAt(exitOf(report)),
    };
    return tests[link]();
  }

  const open = new Set(reportsOf(evidence, roster).toSorted(byStart));
  const isAftermath = ({ root }: Report): number => Number(root.problem.isAftermath === true);
  const drafts: Draft[] = [];
  for (const fault of FAULTS) {
    const own = incidentsOf[fault]([...open].filter((one) => !isAftermath(one) && faultOf(one) === fault));
    for (const report of own.flatMap(({ reports }) => reports)) open.delete(report);
    drafts.push(...own);
    // Each report goes to the newest incident that explains it, and prefers one in which it began, or that it overlaps.
    const newestFirst = own
      .map((draft) => {
        const problem = problemOf(draft.cause);
        return { draft, problem, span: earlier(spanOver([draft, ...draft.reports]), problem.lagMs ?? 0) };
      })
      .sort((a, b) => byStart(b.draft, a.draft));
    const index = indexSpans(newestFirst, ({ span }) => span);
    for (const report of [...open].sort((a, b) => isAftermath(a) - isAftermath(b))) {
      const fitting = index.near(report, DETECTION_SPREAD_MS).filter(({ draft, span, problem }) => {
        const link = report.root.problem.follows?.[draft.cause === 'clock_stepped' ? 'clock' : fault];
        if (link === undefined || roster.isNewerThan(report.root.subject, draft)) return false;
        const isInTime =
          problem.acts === 'at_edges' ? mayCause(draft, problem, report) : mayFollow(span, report);
        return isInTime && isLinked(link, draft, report);
      });
      const during = (time: Span) => fitting.find(({ span }) => distance(span, time) === 0);
      const onset = { from: report.from, until: report.from ?? report.until };
      const { draft } = during(onset) ?? during(report) ?? fitting[0] ?? {};
      if (draft && open.delete(report)) draft.reports.push(report);
    }
  }
  const first = evidence.since === undefined ? Number.NEGATIVE_INFINITY : Date.parse(evidence.since);
  return [...drafts, ...others([...open])].filter((one) => endOf(spanOver([one, ...one.reports])) >= first);
}

function finish(draft: Draft, roster: RosterIndex): ClusterIncident {
  const { reports, inferred, members, standIn: _, ...head } = draft;
  const parts = reports.flatMap(({ host, parts }) =>
    parts.map((one) => ({ ...one, host: roster.nameOf(host) })),
  );
  return {
    ...head,
    sites: members.map((id) => roster.nameOf(id)),
    site_ids: members,
    from: head.from ?? parts.flatMap(({ from }) => from ?? []).sort()[0] ?? null,
    text: head.detail === null ? head.summary : `${head.summary}: ${head.detail}`,
    severity: worst([
      ...parts.map((one) => severityIn(draft, one, roster)),
      ...inferred.map(({ id, traffic }) =>
        traffic === 'fallback' || isIdle(id, draft, roster) ? 'warning' : 'critical',
      ),
    ]),
    services: servicesOf(draft, roster),
    consequences: parts
      .sort(byStart)
      .map(({ host, cause, text, from, until }) => ({ host, cause, text, from, until })),
  };
}

export const isUnrouted = ({ cause, until }: Pick<Incident, 'cause' | 'until'>): boolean =>
  cause === 'no_route' && until === null;

export interface Merged {
  readonly incident: ClusterIncident;
  /** The first cause, as its host recorded it. A host without services has no item for its downtime. */
  readonly root: Item | undefined;
}

export type MergeResult = Pick<Story, 'missing'> & { readonly merged: readonly Merged[] };

/** Oldest first. */
export function merge(evidence: Evidence): MergeResult {
  const roster = indexRoster(evidence.roster);
  const drafts = draftsOf(evidence, roster);
  const lasting = drafts.filter(({ until }) => until === null).flatMap(({ reports }) => reports);
  return {
    merged: drafts
      .map((one) => ({ incident: finish(one, roster), root: one.reports[0]?.root }))
      .sort((a, b) => byStart(a.incident, b.incident)),
    missing: evidence.missing.map((one) => ({
      ...one,
      host: roster.nameOf(one.peer_id),
      explained: lasting.some(
        ({ root }) => root.cause === 'peer-unreachable' && root.subject === one.peer_id,
      ),
    })),
  };
}

export function storyOf(evidence: Evidence, { merged, missing } = merge(evidence)): Story {
  const all = merged.map(({ incident }) => incident);
  const unrouted = all.filter((one) => isUnrouted(one) && (one.from ?? '') >= (evidence.since ?? ''));
  return { incidents: all.filter((one) => !isUnrouted(one)), unrouted, missing };
}

/**
 * The same incidents for the history of one service or network, told by their periods. Periods alone cannot prove that one cause
 * explains another, so each cause stays an incident of its own, with the aftermath that follows it.
 */
export const incidentsByPeriods = (evidence: Evidence): readonly Incident[] =>
  draftsOf(evidence, indexRoster(evidence.roster))
    .filter((draft) => !isUnrouted(draft))
    .flatMap(({ reports }) => {
      const causes = reports.filter(({ root }) => !root.problem.isAftermath).sort(byStart);
      const causeOf = (one: Report) =>
        causes.includes(one) ? one : (causes.findLast((cause) => byStart(cause, one) <= 0) ?? causes[0]);
      return [...Map.groupBy(reports, (one) => causeOf(one)?.root.cause).values()];
    })
    .flatMap((run) => {
      const parts = run.flatMap((one) => one.parts).sort(byStart);
      return run[0] ? incidentOf({ root: run[0].root, parts }) : [];
    })
    .sort(byStart);
