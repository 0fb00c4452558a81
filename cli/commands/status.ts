import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { reasonSuffix } from '../../events/text/describe.ts';
import { FALLBACK_TEXTS } from '../../events/text/fallback-text.ts';
import { repairText } from '../../events/text/repair-text.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import { evidenceOf } from '../../projections/verdict/evidence.ts';
import { incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import { storyOf } from '../../projections/verdict/merge.ts';
import { indexRoster, type Roster, rosterOf, type SiteList } from '../../projections/verdict/roster.ts';
import { siteStates } from '../../projections/verdict/site-states.ts';
import { withJoinedOutages } from '../../projections/verdict/site-text.ts';
import type { Incident, Story } from '../../projections/verdict/story.ts';
import { fateOf, listText } from '../../projections/verdict/story-text.ts';
import type { StatusOfAll } from '../../src/api/schemas/members.ts';
import type { Status } from '../../src/api/schemas/questions.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import { connectedSites } from '../client/site-support.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Failure, orRefusal, Refusal, usageFailure } from '../failure.ts';
import { type Checked, joinEntries, withHubs } from '../members/entry-states.ts';
import { type HubReplies, throughHubsOf } from '../members/hubs.ts';
import {
  askCluster,
  askMembers,
  type Member,
  membersAmong,
  type Reply,
  SILENT_THROUGH_MS,
  speaksForCluster,
} from '../members/members.ts';
import { readBound } from '../parse/filters.ts';
import { remarksText } from '../text/event-line.ts';
import { sizeText } from '../text/figures.ts';
import { CONSEQUENCE_INDENT, type ListEntry, storyEntries, withoutDay } from '../text/incidents.ts';
import { pathLines } from '../text/paths.ts';
import { verdictLine, withoutReasons } from '../text/service-status.ts';
import { siteTable } from '../text/sites.ts';
import { entry } from '../text/story.ts';
import { statusAt } from './status-at.ts';

type Cluster = Answer<'GET /v1/cluster/status'>;
type Activity = Answer<'GET /v1/activity'>;

/** The answers of one host. */
interface Report {
  readonly cluster: Cluster;
  readonly services: readonly BriefService[] | Refusal;
  readonly activity: Activity | Refusal;
}

/** The asked host first, then the other members that were asked. */
type Hosts = readonly Reply<Report>[];

interface View {
  readonly story: Story;
  readonly details: boolean;
  readonly now: number;
}

interface Section {
  readonly title: string;
  /** The most important first. */
  readonly entries: readonly ListEntry[];
  /** Entries in all, if the agent sent only some. */
  readonly count?: number;
  /** The count is a lower bound. */
  readonly atLeast?: boolean;
  /** So many of the first entries have priority over all others. */
  readonly urgent?: number;
  /** The command that shows the rest. */
  readonly more: string;
}

/** A screen of 24 lines, less the prompt. */
const SCREEN_LINES = 23;
/** Critical incidents take up to so many of them before the other sections get any. */
const MAX_URGENT_LINES = 12;
const MAX_CHANGES = 5;

const refused = (title: string, { message }: Refusal): Section => ({
  title,
  entries: [`not available: ${message}`],
  more: 'status --details',
});

/** One line for each state that occurs: `active: london, rome`. */
const grouped = <T extends { readonly name: string }>(
  all: readonly T[],
  states: readonly string[],
  stateOf: (one: T) => string,
  most = 6,
): readonly string[] =>
  states.flatMap((state) => {
    const names = all.filter((one) => stateOf(one) === state).map(({ name }) => name);
    const shown = `${names.slice(0, most).join(', ')}${names.length > most ? ` and ${names.length - most} more` : ''}`;
    return names.length === 0 ? [] : [`${state}: ${shown}`];
  });

function peerSection(peers: Cluster['peers']): Section {
  const others = peers.filter(({ is_local }) => !is_local);
  const entries = grouped(
    others,
    ['unreachable', 'pending', 'unknown', 'active'],
    ({ state, reason_code }) => (reason_code === 'unreported' ? 'unknown' : state),
  );
  return { title: 'Peers', entries, more: 'peers list' };
}

/** Each service with the state at its entry. */
function checkedServices({ cluster, services }: Report, hosts: Hosts): readonly Checked<BriefService>[] {
  const replies = hosts.map(({ answer, error, ...member }): Reply<readonly BriefService[]> => {
    if (answer === null) return { ...member, answer, error };
    return answer.services instanceof Refusal
      ? { ...member, answer: null, error: answer.services.message }
      : { ...member, answer: answer.services, error: null };
  });
  return joinEntries(listed(services), replies, new Map(cluster.peers.map(({ id, name }) => [id, name])));
}

/** The incidents give the reasons, so a service's line repeats them only with `details`. */
function serviceSection(
  services: readonly Checked<BriefService>[],
  { peers }: Cluster,
  hosts: Hosts,
  { story, details, now }: View,
): Section {
  const inferred = new Map(
    story.incidents
      .flatMap((one) => one.services.filter(({ inferred }) => inferred))
      .map((one) => [one.id, one]),
  );
  const name = (id: string): string => peers.find((peer) => peer.id === id)?.name ?? id;
  const asked = new Set(hosts.map(({ peer_id }) => peer_id));
  const entries = services
    .map((one) => {
      const source = name(one.source_peer_id);
      const { verdict } = one;
      const isAsked = asked.has(one.source_peer_id);
      const isUnknown = verdict.cause === null && verdict.status === 'unknown';
      const isWell = isUnknown ? !isAsked : verdict.cause === null && verdict.status === 'applied';
      const guess = inferred.get(one.id);
      // An agent that has just started presumes for some seconds that its exit works.
      const awaited = hosts
        .find(({ peer_id }) => peer_id === one.source_peer_id)
        ?.answer?.cluster.peers.find(({ id, state }) => id === verdict.exits?.tcp && state === 'pending');
      const way =
        awaited && verdict.cause === null
          ? `not connected: waiting for ${name(awaited.id)}`
          : !isUnknown
            ? withoutDay(
                verdictLine(details ? verdict : withoutReasons(verdict, name), {
                  ...one,
                  ...one.entry.state,
                }),
                now,
              )
            : guess
              ? fateOf(guess)
              : isAsked
                ? `state unknown: no response from ${source}`
                : `state: run 'arctic status' on ${source}`;
      // Of two gateways, the one with the shared address is the usual exit.
      const used = one.entry.state?.carried_by;
      const exit = (used?.skipped ? used.skipped[0]?.peer_id : used?.peer_id) ?? one.target_peer_id;
      return {
        rank: isWell ? 2 - Number(isAsked) : 0,
        text: `${one.name}: ${source} -> ${name(exit)}, ${one.route_count} route${one.route_count === 1 ? '' : 's'}, ${way}`,
      };
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ text }) => text);
  return { title: 'Services', entries, more: 'services list' };
}

/** With several hosts, each entry names its own. */
const labelOf = (hosts: Hosts, name: string): string => (hosts.length > 1 ? `on ${name}: ` : '');

const listed = (rows: Report['services']) => (rows instanceof Refusal ? [] : rows);

const evidenceIn = (roster: Roster, hosts: Hosts) =>
  evidenceOf(
    roster,
    hosts.map(({ peer_id, answer, error }) => [
      peer_id,
      answer ? { ...answer.cluster, services: listed(answer.services) } : error,
    ]),
  );

/** The incidents as one host sees them. */
const problemsOf = (roster: Roster, host: Hosts[number]): readonly Incident[] =>
  worstFirst(incidentsOf(evidenceIn(roster, [host])).filter(({ severity }) => severity !== 'info'));

/** Absent until a connection has lost its link. */
function outageSections(hosts: Hosts): readonly Section[] {
  const entries = hosts.flatMap(({ name, answer }) => {
    const now = answer?.cluster.resumption;
    if (now === undefined || now.waiting + now.resumed + now.not_resumed === 0) return [];
    const memory = `${sizeText(now.retained_bytes)} of ${sizeText(now.budget_bytes)} retained`;
    return `${labelOf(hosts, name)}${now.waiting} waiting, ${now.resumed} resumed, ${now.not_resumed} not resumed; ${memory}`;
  });
  return entries.length === 0
    ? []
    : [{ title: 'Connections that lost their carrier', entries, more: 'status --all --details' }];
}

/** Absent while all traffic uses its usual ports. */
function noteSections(hosts: Hosts): readonly Section[] {
  const entries = hosts.flatMap(({ name, answer }) =>
    (answer?.cluster.peers ?? []).flatMap((peer) =>
      (peer.fallbacks ?? []).map(
        (one) => `note: ${labelOf(hosts, name)}${FALLBACK_TEXTS[one].began(peer.name)}.`,
      ),
    ),
  );
  return entries.length === 0
    ? []
    : [{ title: 'Notes', entries, more: hosts.length > 1 ? 'status --all --details' : 'doctor' }];
}

/** Absent without uplinks. An incident already says that no path to an unreachable peer works. */
function pathSections(hosts: Hosts, details: boolean): readonly Section[] {
  const entries = hosts.flatMap(({ name, answer }) =>
    pathLines(answer?.cluster.peers.filter(({ state }) => details || state !== 'unreachable') ?? []).map(
      (line) => `${labelOf(hosts, name)}${line}`,
    ),
  );
  return entries.length === 0
    ? []
    : [{ title: 'Paths', entries, more: hosts.length > 1 ? 'status --all --details' : 'status --details' }];
}

function hostSection(roster: Roster, hosts: Hosts): Section {
  const stateOf = (host: Hosts[number]): string =>
    host.answer === null ? 'no response' : problemsOf(roster, host).length > 0 ? 'with problems' : 'well';
  return {
    title: 'Members',
    entries: grouped(hosts, ['no response', 'with problems', 'well'], stateOf),
    more: 'peers list',
  };
}

/** A silent member has the version that it last announced. */
function versionSection({ peers }: Cluster, hosts: Hosts): Section {
  const versionOf = ({ peer_id, answer }: Hosts[number]): string =>
    answer?.cluster.version ?? peers.find(({ id }) => id === peer_id)?.agent_version ?? 'unknown';
  const oldestFirst = [...new Set(hosts.map(versionOf))].sort(
    new Intl.Collator('en', { numeric: true }).compare,
  );
  return {
    title: 'Versions',
    entries: grouped(hosts, oldestFirst, versionOf, Number.POSITIVE_INFINITY),
    more: 'peers list',
  };
}

/** The agents keep the records of peers and of the cluster up to date by themselves. */
const isRoutine = ({ actor, type }: Activity['changes'][number]): boolean =>
  actor.kind === 'system' && /^(peer|cluster|license|invitation)\./.test(type);

const shortTime = (time: string, now: number): string => withoutDay(utcText(time), now).replace(' UTC', '');

function changeSection(activity: Activity, now: number, isWhole: boolean): Section {
  const changes = isWhole
    ? activity.changes
    : activity.changes.filter((one) => !isRoutine(one)).slice(0, MAX_CHANGES);
  return {
    title: `Changes since ${shortTime(activity.since, now)} UTC`,
    entries: changes.map(
      ({ time, actor_name, text, similar, reason, ...remarks }) =>
        `${shortTime(time, now)} ${actor_name}: ${text}${similar === 0 ? '' : ` (and ${similar} similar)`}${remarksText(remarks)}${reasonSuffix(reason)}`,
    ),
    count: activity.change_count,
    atLeast: !activity.all_counted,
    more: isWhole ? 'events tail' : 'status --details',
  };
}

/** One command to a site writes the events of several services, so its changes are told as in `history`. */
async function commandSection(
  client: Client,
  { since }: Activity,
  now: number,
  isWhole: boolean,
): Promise<Section | undefined> {
  const query = { since, limit: isWhole ? undefined : MAX_CHANGES };
  const outline = await orRefusal(client.get('/v1/history/outline', { query }));
  if (outline instanceof Refusal) return undefined;
  const { changes, has_older_changes } = outline;
  return {
    title: `Changes since ${shortTime(since, now)} UTC`,
    entries: changes
      .toReversed()
      .map(
        ({ time, author, text, more, reason }) =>
          `${shortTime(time, now)} ${author.name}: ${text}${more === 0 ? '' : ` (+${more})`}${reasonSuffix(reason ?? undefined)}`,
      ),
    count: changes.length + Number(has_older_changes),
    atLeast: has_older_changes,
    more: 'history',
  };
}

function driftSection({ since }: Activity, hosts: Hosts, now: number): Section {
  const [repairs, unread] = [[] as { time: string; text: string }[], [] as string[]];
  let count = 0;
  const silent = hosts.flatMap(({ name, answer }) => (answer === null ? name : []));
  if (silent.length > 0) unread.push(`on ${listText(silent)}: unknown`);
  for (const { name, answer } of hosts) {
    const label = labelOf(hosts, name);
    if (answer === null) continue;
    if (answer.activity instanceof Refusal) unread.push(`${label}not available: ${answer.activity.message}`);
    else {
      count += answer.activity.repaired_count;
      for (const one of answer.activity.repaired)
        repairs.push({ time: one.found_at, text: `${label}${repairText(one)}` });
    }
  }
  if (hosts.length > 1) repairs.sort((a, b) => b.time.localeCompare(a.time));
  return {
    title: `Drift repaired since ${shortTime(since, now)} UTC`,
    entries: [...repairs.map(({ time, text }) => `${shortTime(time, now)} ${text}`), ...unread],
    count: count + unread.length,
    more: hosts.length > 1 ? 'drift --all' : 'drift',
  };
}

function problemSection({ story, details, now }: View): Section {
  const entriesOf = (one: Story) => storyEntries(one, { day: now, details, isPast: false });
  const incidents = story.incidents.filter(({ severity }) => severity === 'critical');
  return {
    title: 'Problems',
    entries: entriesOf(story),
    urgent: entriesOf({ incidents, unrouted: [], missing: [] }).length,
    more: 'status --details',
  };
}

/** Urgent entries come first, and then the sections take turns at the lines of the screen. A pipe and `isWhole` get every entry. */
function layOut(
  top: string,
  sections: readonly Section[],
  { output: { columns, style } }: Context,
  isWhole: boolean,
): string {
  const height = (text: string): number => text.split('\n').length;
  let free =
    columns === undefined || isWhole
      ? Number.POSITIVE_INFINITY
      : SCREEN_LINES - height(top) - sections.length;
  const parts = sections.map((section) => ({ ...section, shown: [] as string[] }));
  /** False if the section has no further entry that fits. */
  function grow({ entries, shown }: (typeof parts)[number], room: number): boolean {
    const next = entries[shown.length];
    const text =
      typeof next === 'object'
        ? entry(next.below, columns, CONSEQUENCE_INDENT)
        : next && entry(next, columns);
    if (text === undefined || height(text) > room) return false;
    free -= height(text);
    return shown.push(text) > 0;
  }
  const reserved = Number.isFinite(free) ? Math.max(0, free - MAX_URGENT_LINES) : 0;
  for (const part of parts) while (part.shown.length < (part.urgent ?? 0) && grow(part, free - reserved));
  const turns = parts.flatMap((part) => (part.title === 'Services' ? [part, part, part] : [part]));
  while (turns.filter((part) => grow(part, free)).length > 0);
  const lines = parts.flatMap(({ title, entries, count = entries.length, atLeast, more, shown }) => {
    const rest =
      count === 0
        ? ' none'
        : shown.length < count
          ? style.dim(` ${atLeast ? 'at least ' : ''}${count - shown.length} more in 'arctic ${more}'`)
          : '';
    return [`${style.bold(`${title}:`)}${rest}`, ...shown];
  });
  return `${[top, ...lines].join('\n')}\n`;
}

/**
 * @param host speaks to the host whose report this is
 * @param briefly a member's ID. The report then has only the services that enter there, so it does not grow with the cluster.
 */
async function reportOf(
  host: Client,
  since: string | undefined,
  addHubs: (host: Client, rows: readonly BriefService[]) => Promise<readonly BriefService[]>,
  briefly?: string,
): Promise<Report> {
  const cluster = await host.get('/v1/cluster/status', { query: { brief: briefly && true } });
  // An agent of 1.4 forwards no request, and answers it itself.
  if (briefly && cluster.peer_id !== briefly)
    throw new Failure(EXIT.general, 'the queried agent is too old to forward requests');
  const [services, activity] = await Promise.all([
    orRefusal(briefServices(host, { source_peer_id: briefly }).then((rows) => addHubs(host, rows))),
    orRefusal(host.get('/v1/activity', { query: { since } })),
  ]);
  return { cluster, services, activity };
}

/** A member speaks for its end of a service. The name and the entry are those that the asked host knows. */
function asKnownHere(far: Report, own: Report): Report {
  if (far.services instanceof Refusal || own.services instanceof Refusal) return far;
  const known = new Map(own.services.map((one) => [one.id, one]));
  const services = far.services.map((row) => {
    const { name, source_peer_id } = known.get(row.id) ?? { ...row, name: row.id };
    return { ...row, name, source_peer_id };
  });
  return { ...far, services };
}

async function askHosts(client: Client, list: SiteList | undefined, since: string | undefined, all: boolean) {
  const hubs: HubReplies = new Map();
  const addHubs = (host: Client, rows: readonly BriefService[]) =>
    withHubs(client, host, rows, hubs, throughHubsOf(list, host === client));
  const own = await reportOf(client, since, addHubs);
  const { cluster, activity } = own;
  const ask = async (far: Client, { peer_id, is_local }: Member): Promise<Report> => {
    if (is_local) return own;
    // A position belongs to this host's log.
    const time = isPosition(since ?? '') && !(activity instanceof Refusal) ? activity.since : since;
    return asKnownHere(await reportOf(far, time, addHubs, all ? undefined : peer_id), own);
  };
  const members = membersAmong(cluster.peers).filter(({ is_local }) => all || is_local);
  const hosts: Hosts = await (!all && speaksForCluster(client, cluster.peers)
    ? askCluster(client, cluster.peers, ask, SILENT_THROUGH_MS)
    : askMembers(client, members, ask));
  return { own, hosts };
}

const atEntry = ({ entry: { state }, ...service }: Checked<BriefService>) => ({
  ...service,
  verdict: state ? service.verdict : undefined,
  carried_by: state?.carried_by,
});

const asJson = (report: Report, incidents: readonly Incident[]): Immutable<Static<typeof Status>> => ({
  cluster: report.cluster,
  services: report.services instanceof Refusal ? null : report.services,
  activity: report.activity instanceof Refusal ? null : report.activity,
  incidents,
});

export const status: Run = async (context, input) => {
  const since = readBound(context, input, 'since');
  const [all, details] = [input.flag('all'), input.flag('details')];
  const at = input.text('at');
  if (input.text('db') !== undefined && at === undefined)
    throw usageFailure(
      '--db also needs a time, because a database file records only past states. Give the time with --at.',
    );
  if (at !== undefined && since !== undefined) throw usageFailure('give either --at or --since, not both.');
  if (at !== undefined) return statusAt(context, at, { all, details });
  if (all && isPosition(since ?? ''))
    throw usageFailure(
      'a log position is specific to one host, so you cannot use a position with --all. Give a time instead.',
    );
  const client = await context.hostClient();
  const list = await connectedSites(client);
  const { own, hosts } = await askHosts(client, list, since, all);
  const { cluster, services, activity } = own;
  const roster = rosterOf(listed(services), cluster.peers, list);
  const story = storyOf(evidenceIn(roster, hosts));
  const checked = checkedServices(own, hosts);
  const sites =
    list &&
    siteStates({ ...list, peers: cluster.peers, services: checked.map(atEntry), incidents: story.incidents });
  /** The hosts whose paths and notes are shown. */
  const shown = hosts.filter(({ is_local }) => all || is_local);
  const answers: Immutable<Static<typeof StatusOfAll>['members']> = shown.map((one) => ({
    ...one,
    answer: one.answer && asJson(one.answer, problemsOf(roster, one)),
  }));

  const { output, clock } = context;
  const now = clock.now();
  const isWhole = details || since !== undefined;
  /** The peers and the services that make up the sites appear only on request. */
  const isBySite = sites !== undefined && !details;
  const { siteOf, isSiteService } = indexRoster(roster);
  const view = { story: isBySite ? withJoinedOutages(story, sites) : story, details, now };
  const commands =
    isBySite && output.format === 'table' && !(activity instanceof Refusal)
      ? await commandSection(client, activity, now, isWhole)
      : undefined;
  function screen(): string {
    const host = cluster.peers.find(({ is_local }) => is_local);
    const head = `${host ? `${host.name} (${host.address})` : cluster.peer_id}, ${cluster.version}, license ${cluster.license_state}, ${utcText(now)}`;
    const top = [entry(head, output.columns, ''), ...(sites ? [siteTable(sites, output, view)] : [])];
    const parts = [
      ...(all
        ? [hostSection(roster, hosts), versionSection(cluster, hosts)]
        : [peerSection(cluster.peers.filter(({ id }) => !isBySite || !siteOf(id)))]),
      services instanceof Refusal
        ? refused('Services', services)
        : serviceSection(
            checked.filter(({ id }) => !isBySite || !isSiteService(id)),
            cluster,
            hosts,
            view,
          ),
    ];
    // A site that gave no answer is among the problems.
    const heard = hosts.filter(({ answer }) => !isBySite || answer !== null);
    const sections = [
      problemSection(view),
      ...parts.filter(({ entries }) => !isBySite || entries.length > 0),
      ...noteSections(shown),
      ...(isBySite && !all ? [] : pathSections(shown, details)),
      ...outageSections(shown),
      ...(activity instanceof Refusal
        ? [refused('Changes and drift', activity)]
        : [commands ?? changeSection(activity, now, isWhole), driftSection(activity, heard, now)]),
    ];
    return layOut(top.join('\n'), sections, context, details);
  }
  await output.either(
    { ...answers[0]?.answer, story, ...(sites && { sites }), ...(all && { members: answers }) },
    screen,
  );
  return !all || story.missing.length === 0 ? EXIT.success : EXIT.connection;
};
