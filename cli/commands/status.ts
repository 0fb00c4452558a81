import type { Static } from 'typebox';
import { EXIT } from '../../events/errors.ts';
import { reasonSuffix } from '../../events/text/describe.ts';
import { FALLBACK_TEXTS } from '../../events/text/fallback-text.ts';
import { isPosition, utcText } from '../../events/time/moment.ts';
import { namedExits } from '../../projections/desired/relevant.ts';
import { type Incident, incidentsOf, worstFirst } from '../../projections/verdict/incidents.ts';
import { verdictIn } from '../../projections/verdict/older.ts';
import type { StatusOfAll } from '../../src/api/schemas/members.ts';
import type { Status } from '../../src/api/schemas/questions.ts';
import type { Answer, BriefService, Immutable } from '../answers.ts';
import { briefServices } from '../client/brief-services.ts';
import type { Client } from '../client/client.ts';
import type { Run } from '../command.ts';
import type { Context } from '../context.ts';
import { Refusal, usageFailure } from '../failure.ts';
import { joinEntries, withHubs } from '../members/entry-states.ts';
import { askMembers, membersAmong, type Reply } from '../members/members.ts';
import { readBound } from '../parse/filters.ts';
import { remarksText } from '../text/event-line.ts';
import { sizeText } from '../text/figures.ts';
import { CONSEQUENCE_INDENT } from '../text/incidents.ts';
import { pathLines } from '../text/paths.ts';
import { verdictLine } from '../text/service-status.ts';
import { entry, repairText } from '../text/story.ts';
import { statusAt } from './status-at.ts';

type Cluster = Answer<'GET /v1/cluster/status'>;
type Activity = Answer<'GET /v1/activity'>;

/** The answers of one host. */
interface Report {
  readonly cluster: Cluster;
  readonly services: readonly BriefService[] | Refusal;
  readonly activity: Activity | Refusal;
}

/** The asked host, and with --all every other member. */
type Hosts = readonly Reply<Report>[];

interface Section {
  readonly title: string;
  /** The most important first. `below` belongs to the entry before it. */
  readonly entries: readonly (string | { readonly below: string })[];
  /** Entries in all, if the agent sent only some. */
  readonly count?: number;
  /** The count is a lower bound. */
  readonly atLeast?: boolean;
  /** The command that shows the rest. */
  readonly more: string;
}

/** A screen of 24 lines, less the prompt. */
const SCREEN_LINES = 23;

/** A narrow credential, a suspended license or an older agent costs one section, not the whole answer. */
const orRefusal = <T>(answer: Promise<T>): Promise<T | Refusal> =>
  answer.catch((error: unknown) => {
    if (error instanceof Refusal) return error;
    throw error;
  });

const refused = (title: string, { message }: Refusal): Section => ({
  title,
  entries: [`not available: ${message}`],
  more: 'status | less',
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

function peerSection({ peers }: Cluster): Section {
  const others = peers.filter(({ is_local }) => !is_local);
  const entries = grouped(others, ['unreachable', 'pending', 'active'], ({ state }) => state);
  return { title: 'Peers', entries, more: 'peers list' };
}

function serviceSection(services: readonly BriefService[], { peers }: Cluster, hosts: Hosts): Section {
  const name = (id: string): string => peers.find((peer) => peer.id === id)?.name ?? id;
  const replies = hosts.map(({ answer, error, ...member }): Reply<readonly BriefService[]> => {
    if (answer === null) return { ...member, answer, error };
    const { services } = answer;
    return services instanceof Refusal
      ? { ...member, answer: null, error: services.message }
      : { ...member, answer: services, error: null };
  });
  const asked = new Set(hosts.map(({ peer_id }) => peer_id));
  const entries = joinEntries(services, replies, new Map(peers.map((peer) => [peer.id, peer.name])))
    .map((one) => {
      const source = name(one.source_peer_id);
      const { verdict } = one;
      const isAsked = asked.has(one.source_peer_id);
      const isUnknown = verdict.cause === null && verdict.status === 'unknown';
      const isWell = isUnknown ? !isAsked : verdict.cause === null && verdict.status === 'applied';
      const way = !isUnknown
        ? verdictLine(verdict, { ...one, ...one.entry.state })
        : isAsked
          ? `state unknown: no answer from ${source}`
          : `state: ask --peer ${source}, or --all`;
      return {
        rank: isWell ? 2 - Number(isAsked) : 0,
        text: `${one.name}: ${source} -> ${name(one.target_peer_id)}, ${one.route_count} route${one.route_count === 1 ? '' : 's'}, ${way}`,
      };
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ text }) => text);
  return { title: 'Services', entries, more: 'services list' };
}

/** With several hosts, each entry names its own. */
const labelOf = (hosts: Hosts, name: string): string => (hosts.length > 1 ? `on ${name}: ` : '');

function problemsOf({ cluster, services }: Report): readonly Incident[] {
  const rows = services instanceof Refusal ? [] : services;
  const names = new Map(cluster.peers.map(({ id, name }) => [id, name]));
  const name = (id: string): string => names.get(id) ?? id;
  const periods = rows.flatMap((row) => {
    const isEntry = row.source_peer_id === cluster.peer_id;
    return verdictIn(row, isEntry, name(row.source_peer_id))
      .faults.filter(({ cause, counted }) => (isEntry || counted) && cause !== 'agent_starting')
      .map((fault) => ({ ...fault, service: row.name, from: fault.since, until: null }));
  });
  const ends = new Map(rows.map((row) => [row.name, [row.source_peer_id, ...namedExits(row)].map(name)]));
  const incidents = incidentsOf({ conditions: cluster.conditions, periods, ends });
  return worstFirst(incidents.filter(({ severity }) => severity !== 'info'));
}

/** A screen must have room for the next incident. A pipe gets all. */
const MAX_CONSEQUENCES = 3;

function problemSection(hosts: Hosts, isScreen: boolean): Section {
  const silent = hosts.flatMap(({ name, error }) =>
    error === null ? [] : `no answer from ${name}: ${error}`,
  );
  const found = hosts.flatMap(({ name, answer }) =>
    (answer === null ? [] : problemsOf(answer)).flatMap(({ severity, text, consequences }) => {
      const all = consequences.map((one) => one.text);
      const rest = isScreen ? all.length - MAX_CONSEQUENCES : 0;
      const shown = rest > 1 ? [...all.slice(0, MAX_CONSEQUENCES), `and ${rest} more`] : all;
      return [`${severity}: ${labelOf(hosts, name)}${text}.`, ...shown.map((below) => ({ below }))];
    }),
  );
  return {
    title: 'Problems',
    entries: [...silent, ...found],
    more: hosts.length > 1 ? 'status --all | less' : 'doctor',
  };
}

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
    : [{ title: 'Connections that lost their link', entries, more: 'status --all | less' }];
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
    : [{ title: 'Notes', entries, more: hosts.length > 1 ? 'status --all | less' : 'doctor' }];
}

/** Absent without uplinks. */
function pathSections(hosts: Hosts): readonly Section[] {
  const entries = hosts.flatMap(({ name, answer }) =>
    pathLines(answer?.cluster.peers ?? []).map((line) => `${labelOf(hosts, name)}${line}`),
  );
  return entries.length === 0
    ? []
    : [{ title: 'Paths', entries, more: hosts.length > 1 ? 'status --all | less' : 'status | less' }];
}

function hostSection(hosts: Hosts): Section {
  const stateOf = ({ answer }: Hosts[number]): string =>
    answer === null ? 'no answer' : problemsOf(answer).length > 0 ? 'with problems' : 'well';
  return {
    title: 'Members',
    entries: grouped(hosts, ['no answer', 'with problems', 'well'], stateOf),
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

function activitySections(activity: Activity, hosts: Hosts, now: number): readonly Section[] {
  const short = (time: string): string =>
    utcText(time).replace(utcText(now).slice(0, 11), '').replace(' UTC', '');
  const since = `since ${short(activity.since)} UTC`;
  const [repairs, unread] = [[] as { time: string; text: string }[], [] as string[]];
  let count = 0;
  for (const { name, answer } of hosts) {
    const label = labelOf(hosts, name);
    if (answer === null) unread.push(`${label}unknown`);
    else if (answer.activity instanceof Refusal)
      unread.push(`${label}not available: ${answer.activity.message}`);
    else {
      count += answer.activity.repaired_count;
      for (const one of answer.activity.repaired)
        repairs.push({ time: one.found_at, text: `${label}${repairText(one)}` });
    }
  }
  if (hosts.length > 1) repairs.sort((a, b) => b.time.localeCompare(a.time));
  return [
    {
      title: `Changes ${since}`,
      entries: activity.changes.map(
        ({ time, actor_name, text, similar, reason, ...remarks }) =>
          `${short(time)} ${actor_name}: ${text}${similar === 0 ? '' : ` (and ${similar} similar)`}${remarksText(remarks)}${reasonSuffix(reason)}`,
      ),
      count: activity.change_count,
      atLeast: !activity.all_counted,
      more: 'events tail',
    },
    {
      title: `Drift repaired ${since}`,
      entries: [...repairs.map(({ time, text }) => `${short(time)} ${text}`), ...unread],
      count: count + unread.length,
      more: hosts.length > 1 ? 'drift --all' : 'drift',
    },
  ];
}

/** The sections take turns at the lines of the screen. A pipe gets every entry. */
function layOut(head: string, sections: readonly Section[], { output: { columns, style } }: Context): string {
  const height = (text: string): number => text.split('\n').length;
  const top = entry(head, columns, '');
  let free = columns === undefined ? Number.POSITIVE_INFINITY : SCREEN_LINES - height(top) - sections.length;
  const parts = sections.map((section) => ({ ...section, shown: [] as string[] }));
  for (let grew = true; grew; ) {
    grew = false;
    for (const { entries, shown } of parts) {
      const next = entries[shown.length];
      const text =
        typeof next === 'object'
          ? entry(next.below, columns, CONSEQUENCE_INDENT)
          : next && entry(next, columns);
      if (text === undefined || height(text) > free) continue;
      free -= height(text);
      shown.push(text);
      grew = true;
    }
  }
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

/** `host` speaks to the host whose report this is, and `client` reaches every member. */
async function reportOf(client: Client, host: Client, since: string | undefined): Promise<Report> {
  const cluster = await host.get('/v1/cluster/status');
  const [services, activity] = await Promise.all([
    orRefusal(briefServices(host).then((rows) => withHubs(client, host, rows))),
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

const asJson = (report: Report): Immutable<Static<typeof Status>> => ({
  cluster: report.cluster,
  services: report.services instanceof Refusal ? null : report.services,
  activity: report.activity instanceof Refusal ? null : report.activity,
  incidents: problemsOf(report),
});

export const status: Run = async (context, input) => {
  const since = readBound(context, input, 'since');
  const all = input.flag('all');
  const at = input.text('at');
  if (input.text('db') !== undefined && (at === undefined || all))
    throw usageFailure(
      all ? '--db reads a file; leave out --all.' : '--db reads the past; give a time with --at.',
    );
  if (at !== undefined && since !== undefined) throw usageFailure('give either --at or --since, not both.');
  if (at !== undefined) return statusAt(context, at, all);
  if (all && isPosition(since ?? ''))
    throw usageFailure('a position belongs to the log of one host; with --all give a time.');
  const client = await context.hostClient();
  const own = await reportOf(client, client, since);
  const { cluster, services, activity } = own;
  const members = membersAmong(cluster.peers).filter(({ is_local }) => all || is_local);
  const hosts = await askMembers(client, members, async (far, { is_local }) =>
    is_local ? own : asKnownHere(await reportOf(client, far, since), own),
  );
  const answers: Immutable<Static<typeof StatusOfAll>['members']> = hosts.map((one) => ({
    ...one,
    answer: one.answer && asJson(one.answer),
  }));
  const now = context.clock.now();
  const host = cluster.peers.find(({ is_local }) => is_local);
  await context.output.either({ ...asJson(own), ...(all && { members: answers }) }, () =>
    layOut(
      `${host ? `${host.name} (${host.address})` : cluster.peer_id}, ${cluster.version}, license ${cluster.license_state}, ${utcText(now)}`,
      [
        problemSection(hosts, context.output.columns !== undefined),
        ...(all ? [hostSection(hosts), versionSection(cluster, hosts)] : [peerSection(cluster)]),
        services instanceof Refusal
          ? refused('Services', services)
          : serviceSection(services, cluster, hosts),
        ...noteSections(hosts),
        ...pathSections(hosts),
        ...outageSections(hosts),
        ...(activity instanceof Refusal
          ? [refused('Changes and drift', activity)]
          : activitySections(activity, hosts, now)),
      ],
      context,
    ),
  );
  return hosts.every(({ error }) => error === null) ? EXIT.success : EXIT.connection;
};
