/** The sections of `status`. */
import { reasonSuffix } from '../../events/text/describe.ts';
import { FALLBACK_TEXTS } from '../../events/text/fallback-text.ts';
import { listText } from '../../projections/verdict/story-text.ts';
import { problemOf } from '../../src/vocabulary/problems.ts';
import { repairText } from '../../src/vocabulary/text/repair-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Client } from '../client/client.ts';
import { orRefusal, Refusal } from '../failure.ts';
import { remarksText } from '../text/event-line.ts';
import { sizeText } from '../text/figures.ts';
import { storyEntries, withoutDay } from '../text/incidents.ts';
import { pathLines } from '../text/paths.ts';
import { type Activity, ownFirst, type State } from './each-member.ts';
import type { Section } from './screen.ts';

interface View {
  readonly state: State;
  readonly details: boolean;
  readonly now: number;
}

const MAX_CHANGES = 5;

export const refused = (title: string, message: string): Section => ({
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

export const isSilent = ({ contact }: State['members'][number]): boolean =>
  contact === 'unreachable' || contact === 'pending';

export function peerSection(members: State['members']): Section {
  const others = members.filter(({ is_local }) => !is_local);
  const entries = grouped(others, ['unreachable', 'pending', 'unknown', 'active'], ({ contact }) => contact);
  return { title: 'Peers', entries, more: 'peers list' };
}

export function serviceSection({ state: { services, members }, now }: View, isBySite: boolean): Section {
  if (services === null) return refused('Services', 'this needs the scope services.read.');
  const names = new Map<string, string>(members.map(({ id, name }) => [id, name]));
  const entries = services
    .filter(({ is_site_service }) => !isBySite || !is_site_service)
    .map(({ name, source_peer_id, exit_id, route_count: routes, text }) => {
      const ends = [source_peer_id, exit_id].map((id) => names.get(id) ?? id).join(' -> ');
      return `${name}: ${ends}, ${routes} route${routes === 1 ? '' : 's'}, ${withoutDay(text, now)}`;
    });
  return { title: 'Services', entries, more: 'services list' };
}

/**
 * The other ports, the paths and the interrupted connections of the queried host, or of every member. An empty section is left out.
 * An incident already says that no path to an unreachable peer works.
 */
export function hostSections(
  { state, details }: View,
  isOfAll: boolean,
  withPaths: boolean,
): readonly Section[] {
  const all = isOfAll
    ? ownFirst(state.members).map(({ name, peers = [], resumption }) => ({
        ...{ peers, resumption, on: state.members.length > 1 ? `on ${name}: ` : '' },
      }))
    : [{ ...state, on: '' }];
  const entries = {
    Notes: all.flatMap(({ on, peers }) =>
      peers.flatMap(({ name, fallbacks = [] }) =>
        fallbacks.map((one) => `note: ${on}${FALLBACK_TEXTS[one].began(name)}.`),
      ),
    ),
    Paths: (withPaths ? all : []).flatMap(({ on, peers }) =>
      pathLines(peers.filter((one) => details || one.state !== 'unreachable')).map((line) => on + line),
    ),
    'Connections that lost their carrier': all.flatMap(({ on, resumption: now }) => {
      if (now === undefined || now.waiting + now.resumed + now.not_resumed === 0) return [];
      const memory = `${sizeText(now.retained_bytes)} of ${sizeText(now.budget_bytes)} retained`;
      return `${on}${now.waiting} waiting, ${now.resumed} resumed, ${now.not_resumed} not resumed; ${memory}`;
    }),
  };
  const more = isOfAll ? 'status --all --details' : 'status --details';
  return Object.entries(entries).flatMap(([title, entries]) =>
    entries.length === 0 ? [] : { title, entries, more },
  );
}

/** A silent member has the version that it last announced. */
export function memberSections({ members }: State): readonly Section[] {
  const hosts = ownFirst(members);
  function stateOf(member: (typeof hosts)[number]): string {
    if (isSilent(member)) return 'no response';
    return member.error !== null ? 'no report' : member.incidents?.length ? 'with problems' : 'well';
  }
  const versionOf = ({ version }: (typeof hosts)[number]): string => version ?? 'unknown';
  const oldestFirst = [...new Set(hosts.map(versionOf))].sort(
    new Intl.Collator('en', { numeric: true }).compare,
  );
  return [
    {
      title: 'Members',
      entries: grouped(hosts, ['no response', 'no report', 'with problems', 'well'], stateOf),
      more: 'peers list',
    },
    {
      title: 'Versions',
      entries: grouped(
        hosts,
        oldestFirst,
        versionOf,
        oldestFirst.length > 1 ? Number.POSITIVE_INFINITY : undefined,
      ),
      more: 'peers list',
    },
  ];
}

/** The agents keep the records of peers and of the cluster up to date by themselves. */
const isRoutine = ({ actor, type }: Activity['changes'][number]): boolean =>
  actor.kind === 'system' && /^(peer|cluster|license|invitation)\./.test(type);

const shortTime = (time: string, now: number): string => withoutDay(utcText(time), now).replace(' UTC', '');

export function changeSection(activity: Activity, now: number, isWhole: boolean): Section {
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
export async function commandSection(
  client: Client,
  asked: string | undefined,
  now: number,
  isWhole: boolean,
): Promise<(Section & { readonly since: string }) | undefined> {
  const query = { since: asked ?? '1h', limit: isWhole ? undefined : MAX_CHANGES };
  const outline = await orRefusal(client.get('/v1/history/outline', { query }));
  if (outline instanceof Refusal) return undefined;
  const { since, changes, has_older_changes } = outline;
  return {
    since,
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

/** The members report the repairs of their last hour. For another period, only the queried host counts. */
export function driftSection({ state, now }: View, since: string, own?: Activity): Section {
  const hasPeriod = own !== undefined;
  const repairs = hasPeriod ? own.repaired.map((one) => ({ ...one, host: '' })) : state.repairs;
  const count = hasPeriod ? own.repaired_count : state.repair_count;
  // A site that gave no report is among the problems.
  const unread = hasPeriod || state.sites ? [] : state.missing.map(({ host }) => host);
  const isOfMany =
    !hasPeriod && state.members.filter(({ error }) => error === null).length + state.missing.length > 1;
  const entries = [
    ...repairs
      .toSorted((a, b) => b.found_at.localeCompare(a.found_at))
      .map(
        (one) => `${shortTime(one.found_at, now)} ${isOfMany ? `on ${one.host}: ` : ''}${repairText(one)}`,
      ),
    ...(unread.length > 0 ? [`on ${listText(unread)}: unknown`] : []),
  ];
  return {
    title: `Drift repaired${hasPeriod && state.members.length > 1 ? ' on this host' : ''} since ${shortTime(since, now)} UTC`,
    entries,
    count: count + Number(unread.length > 0),
    more: state.members.length > 1 ? 'drift --all' : 'drift',
  };
}

/** The command that prints the fix for the worst problem that has one. A host that is down cannot run it. */
function fixEntries({ problems }: State): readonly string[] {
  const worst = problems.find(({ cause, fix }) => problemOf(cause).fault !== 'outage' && fix?.hosts[0]);
  if (worst === undefined) return [];
  // Every member's doctor has the fix for the failure of a gateway, where the operator may have no shell.
  const where = problemOf(worst.cause).fault === 'gateway' ? '' : ` on ${worst.fix?.hosts[0]}`;
  return [`For the fix, run 'arctic doctor'${where}.`];
}

export function problemSection({ state, details, now }: View): Section {
  const how = { day: now, details, isPast: false };
  const { problems, missing } = state;
  const critical = problems.filter(({ severity }) => severity === 'critical');
  const story = (details && state.story) || { incidents: problems, unrouted: [], missing };
  return {
    title: 'Problems',
    entries: [...storyEntries(story, how), ...fixEntries(state)],
    urgent: storyEntries({ incidents: critical, unrouted: [], missing: [] }, how).length,
    more: 'status --details',
  };
}
