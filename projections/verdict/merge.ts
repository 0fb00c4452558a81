/**
 * Merges the accounts of the members into the incidents of the cluster. Each host's items are grouped by their first cause
 * (incidents.ts), and those groups by the site at fault. The command line, the console and the audit report print the result. Pure.
 */
import { groupBy } from '../../events/group-by.ts';
import { isPartial } from '../../events/time/period.ts';
import { atHubs } from './hubs.ts';
import {
  AFTERMATH,
  byStart,
  distance,
  type Evidence,
  groupsOf,
  type Item,
  incidentOf,
  NO_TUNNEL,
  OFF_STANDBY,
  worst,
} from './incidents.ts';
import { mayFollow, outagesOf, type Report, spanOver } from './outages.ts';
import type { AffectedService, ClusterEvidence, ClusterIncident, Story } from './story.ts';
import { listText } from './story-text.ts';

type Head = Pick<ClusterIncident, 'cause' | 'sites' | 'summary' | 'detail' | 'from' | 'until'>;

/** An incident that still takes reports. */
interface Draft extends Head {
  readonly reports: Report[];
  readonly inferred: readonly AffectedService[];
}

const FAILED_DIALS = ['service-dials-fail', 'service-dials-time-out'];
/** A peer that is down also raises these conditions about itself. */
const OF_LOST_PEER = [
  'peer-ports-closed',
  'peer-kcp-silent',
  'peer-one-sided',
  'peer-lagging',
  'replication-stalled',
];
const GRAVEST_FIRST = ['direct', 'refused', 'failed', 'unknown', 'fallback'];

/** The subject of an uplink's condition is `DEVICE` on its own host, and `DEVICE of peer NAME` on others. */
function uplinkOf({ host, root: { cause, subject } }: Report) {
  const [, device, owner = host] = /^(\S+)(?: of peer (.+))?$/s.exec(subject ?? '') ?? [];
  return cause.startsWith('uplink-') && device ? { device, owner } : undefined;
}

function affectedBy({ cause, subject: name, period }: Item): AffectedService | undefined {
  if (name === null) return undefined;
  if (period) {
    const partial = isPartial(period) || period.protocols !== 'all' || period.tcp_only === true;
    return { name, traffic: period.traffic, partial, inferred: false };
  }
  if (cause === 'service-on-fallback') return { name, traffic: 'fallback', partial: false, inferred: false };
  const fails = cause === 'traffic-failed' || FAILED_DIALS.includes(cause);
  return fails ? { name, traffic: 'failed', partial: false, inferred: false } : undefined;
}

function servicesOf({ reports, inferred }: Draft): readonly AffectedService[] {
  const items = reports.flatMap(({ parts }) => parts);
  // An outage also resets connections and leaves direct ones behind, which say less than the outage itself.
  const rank = ({ traffic, partial }: AffectedService, isAftermath: boolean): number =>
    GRAVEST_FIRST.indexOf(traffic) + 10 * Number(partial) + 20 * Number(isAftermath);
  const all = [
    ...inferred.map((one) => ({ one, rank: rank(one, false) })),
    ...items.flatMap((item) => {
      const one = affectedBy(item);
      return one ? { one, rank: rank(one, AFTERMATH.includes(item.cause)) } : [];
    }),
  ].sort((a, b) => a.rank - b.rank || a.one.name.localeCompare(b.one.name, 'en', { numeric: true }));
  return [...groupBy(all, ({ one }) => one.name).values()].flatMap(([gravest]) => gravest?.one ?? []);
}

/** Joins the reports with one key that overlap in time. */
function mergeBy(
  reports: readonly Report[],
  keyOf: (report: Report) => string,
  headOf: (reports: readonly [Report, ...Report[]]) => Pick<Head, 'sites' | 'summary' | 'detail'>,
): Draft[] {
  return [...groupBy(reports, keyOf).values()].flatMap((alike) => {
    const runs: [Report, ...Report[]][] = [];
    for (const report of alike) {
      const run = runs.at(-1);
      if (run?.some((one) => mayFollow(one, report))) run.push(report);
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
function reportsOf({ accounts }: ClusterEvidence, ends: Evidence['ends']): readonly Report[] {
  const hubs = accounts.flatMap(({ hubs }) => hubs ?? []);
  // The hub's account may be a moment older, and have the fault of the tunnel that precedes that of TCP.
  const isConfirmed = ({ cause, period }: Item): boolean =>
    accounts
      .find(({ host }) => host === period?.hub?.name)
      ?.periods.some(
        (one) =>
          one.service === period?.hub?.service &&
          (one.cause === cause || cause === 'exit_down' || cause === 'standby_only'),
      ) ?? true;
  // An older member cannot read a narrowed route or one that names a site, so the ends of the service overrule it.
  const isRefuted = (host: string, { code, subject }: Evidence['conditions'][number]): boolean => {
    const own = code === 'service-without-route' ? ends.get(subject ?? '') : undefined;
    return (
      own !== undefined &&
      !own.includes(host) &&
      accounts.some(
        (end) =>
          own.includes(end.host) &&
          !end.conditions.some((one) => one.code === code && one.subject === subject),
      )
    );
  };
  return accounts.flatMap(({ host, conditions, periods, hubs: own }) =>
    groupsOf({
      conditions: conditions.filter((one) => !isRefuted(host, one)),
      periods: [...periods, ...atHubs(hubs, own?.uses ?? [])],
      ends,
    }).map((group) => {
      const hub = isConfirmed(group.root) ? group.root.period?.hub : undefined;
      const root = hub ? { ...group.root, subject: hub.service } : group.root;
      return { root, parts: group.parts, host: hub?.name ?? host, ...spanOver(group.parts) };
    }),
  );
}

function finish(draft: Draft): ClusterIncident {
  const { reports, inferred, ...head } = draft;
  const parts = reports.flatMap(({ host, parts }) => parts.map((one) => ({ ...one, host })));
  return {
    ...head,
    from: head.from ?? parts.flatMap(({ from }) => from ?? []).sort()[0] ?? null,
    text: head.detail === null ? head.summary : `${head.summary}: ${head.detail}`,
    severity: worst([
      ...parts.map(({ severity }) => severity),
      ...inferred.map(({ traffic }) => (traffic === 'fallback' ? 'warning' : 'critical')),
    ]),
    services: servicesOf(draft),
    consequences: parts
      .sort(byStart)
      .map(({ host, cause, text, from, until }) => ({ host, cause, text, from, until })),
  };
}

export function storyOf(evidence: ClusterEvidence): Story {
  const { members, services, missing } = evidence;
  const plans = new Map(services.map((one) => [one.name, one]));
  const ends = new Map(services.map(({ name, entry, exits }) => [name, [entry, ...exits]]));
  const open = new Set(reportsOf(evidence, ends).toSorted(byStart));
  const take = (wanted: (report: Report) => unknown): readonly Report[] =>
    [...open].filter((report) => wanted(report) && open.delete(report));
  /** Gives each open report to the newest incident that explains it, and prefers one that it overlaps. */
  const absorb = (drafts: readonly Draft[], explains: (draft: Draft, report: Report) => boolean): void => {
    const newestFirst = drafts
      .map((draft) => ({ draft, span: spanOver([draft, ...draft.reports]) }))
      .sort((a, b) => byStart(b.draft, a.draft));
    for (const report of open) {
      const fitting = newestFirst.filter((one) => mayFollow(one.span, report) && explains(one.draft, report));
      const { draft } = fitting.find(({ span }) => distance(span, report) === 0) ?? fitting[0] ?? {};
      if (draft && open.delete(report)) draft.reports.push(report);
    }
  };
  const onHosts = (reports: readonly [Report, ...Report[]], sites?: readonly string[]) => {
    const hosts = [...new Set(reports.map(({ host }) => host))];
    return {
      sites: sites ?? hosts,
      summary: `on ${listText(sites ?? hosts)}`,
      detail: incidentOf(reports[0]).text,
    };
  };

  const outages = outagesOf(evidence, [...open]);
  for (const report of outages.flatMap(({ reports }) => reports)) open.delete(report);
  absorb(outages, ({ sites, reports }, report) => {
    const { cause, subject } = report.root;
    const isAbout = (site: string | null | undefined) => sites.includes(site ?? '');
    // A host that has lost a peer cannot tell its own dead uplinks from that peer's.
    const uplink = uplinkOf(report);
    if (uplink) return isAbout(uplink.owner) || (isAbout(report.host) && uplink.owner !== report.host);
    if (NO_TUNNEL.includes(cause))
      return (
        ends
          .get(subject ?? '')
          ?.slice(0, 2)
          .some(isAbout) === true
      );
    if (cause === 'agent_starting' || cause === 'hub_silent') return isAbout(report.host);
    const hasLost = (peer: string | null) =>
      reports.some(({ host, root }) => host === peer || root.subject === peer);
    return OF_LOST_PEER.includes(cause) && (isAbout(subject) || (isAbout(report.host) && hasLost(subject)));
  });

  const exitOf = ({ host, root }: Report): string => {
    const exits = plans.get(root.subject ?? '')?.exits ?? [];
    return exits.includes(host) ? host : (exits[0] ?? host);
  };
  const failedDials = take(({ root }) => FAILED_DIALS.includes(root.cause));
  const uplinks = mergeBy(
    take((report) => uplinkOf(report) && report.root.cause !== 'uplink-standby-in-use'),
    (report) => JSON.stringify(uplinkOf(report)),
    (reports) => {
      const { owner = '' } = uplinkOf(reports[0]) ?? {};
      return onHosts([reports.find(({ host }) => host === owner) ?? reports[0]], [owner]);
    },
  );
  absorb(uplinks, ({ sites }, report) => {
    const { cause, subject } = report.root;
    const owners = OFF_STANDBY.includes(cause) ? ends.get(subject ?? '') : [uplinkOf(report)?.owner];
    return sites.some((site) => owners?.includes(site));
  });

  const keyOf = (report: Report): string => {
    const { cause, subject, text } = report.root;
    if (uplinkOf(report)) return JSON.stringify(uplinkOf(report));
    const isShared = subject !== null && (plans.has(subject) || members.includes(subject));
    return `${cause.replace(/^traffic-/, '').replace('-', '_')} ${isShared ? subject : text}`;
  };
  const ownCauses = (reports: readonly Report[]) =>
    mergeBy(reports, keyOf, (all) => {
      const { cause, subject } = all[0].root;
      const isOfPeer = cause.startsWith('peer-') && subject !== null && members.includes(subject);
      return { ...onHosts(all), ...(isOfPeer && { sites: [subject] }) };
    });
  const drafts: Draft[] = [
    ...outages,
    ...uplinks,
    ...ownCauses(take(({ root }) => !AFTERMATH.includes(root.cause))),
  ];

  const affects = (draft: Draft, { root }: Report): boolean =>
    servicesOf(draft).some(({ name }) => name === root.subject);
  // A hub's dial also fails when the next exit is down.
  for (const report of failedDials) open.add(report);
  absorb([...outages, ...uplinks], affects);
  const lans = mergeBy(
    take(({ root }) => FAILED_DIALS.includes(root.cause)),
    exitOf,
    (reports) => {
      const [site, { until }] = [exitOf(reports[0]), spanOver(reports)];
      const summary = `${site} ${until === null ? 'cannot' : 'could not'} reach the servers in its network`;
      return { sites: [site], summary, detail: null };
    },
  );
  absorb(
    lans,
    (draft, report) =>
      affects(draft, report) ||
      (report.root.cause.endsWith('failed') && draft.sites.includes(exitOf(report))),
  );
  absorb(drafts, affects);
  const lasting = outages.filter(({ until }) => until === null).flatMap(({ reports }) => reports);
  const isLost = (host: string) =>
    lasting.some(({ root }) => root.cause === 'peer-unreachable' && root.subject === host);
  return {
    incidents: [...drafts, ...lans, ...ownCauses([...open])].map(finish).sort(byStart),
    missing: missing.map((one) => ({ ...one, explained: isLost(one.host) })),
  };
}
