/** The sections of `status`. */
import { reasonSuffix } from '../../events/text/describe.ts';
import { FALLBACK_TEXTS } from '../../events/text/fallback-text.ts';
import type { Roster } from '../../projections/verdict/roster.ts';
import type { Story } from '../../projections/verdict/story.ts';
import { fateOf, listText } from '../../projections/verdict/story-text.ts';
import { repairText } from '../../src/vocabulary/text/repair-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { BriefService } from '../answers.ts';
import type { Client } from '../client/client.ts';
import { orRefusal, Refusal } from '../failure.ts';
import type { Checked } from '../members/entry-states.ts';
import { remarksText } from '../text/event-line.ts';
import { sizeText } from '../text/figures.ts';
import { storyEntries, withoutDay } from '../text/incidents.ts';
import { pathLines } from '../text/paths.ts';
import { verdictLine, withoutReasons } from '../text/service-status.ts';
import { type Activity, type Cluster, type Hosts, problemsOf } from './reports.ts';
import type { Section } from './screen.ts';

interface View {
  readonly story: Story;
  readonly details: boolean;
  readonly now: number;
}

const MAX_CHANGES = 5;

export const refused = (title: string, { message }: Refusal): Section => ({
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

export function peerSection(peers: Cluster['peers']): Section {
  const others = peers.filter(({ is_local }) => !is_local);
  const entries = grouped(
    others,
    ['unreachable', 'pending', 'unknown', 'active'],
    ({ state, reason_code }) => (reason_code === 'unreported' ? 'unknown' : state),
  );
  return { title: 'Peers', entries, more: 'peers list' };
}

/** The incidents give the reasons, so a service's line repeats them only with `details`. */
export function serviceSection(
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

/** Absent until a connection has lost its link. */
export function outageSections(hosts: Hosts): readonly Section[] {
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
export function noteSections(hosts: Hosts): readonly Section[] {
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
export function pathSections(hosts: Hosts, details: boolean): readonly Section[] {
  const entries = hosts.flatMap(({ name, answer }) =>
    pathLines(answer?.cluster.peers.filter(({ state }) => details || state !== 'unreachable') ?? []).map(
      (line) => `${labelOf(hosts, name)}${line}`,
    ),
  );
  return entries.length === 0
    ? []
    : [{ title: 'Paths', entries, more: hosts.length > 1 ? 'status --all --details' : 'status --details' }];
}

export function hostSection(roster: Roster, hosts: Hosts): Section {
  const stateOf = (host: Hosts[number]): string =>
    host.answer === null ? 'no response' : problemsOf(roster, host).length > 0 ? 'with problems' : 'well';
  return {
    title: 'Members',
    entries: grouped(hosts, ['no response', 'with problems', 'well'], stateOf),
    more: 'peers list',
  };
}

/** A silent member has the version that it last announced. */
export function versionSection({ peers }: Cluster, hosts: Hosts): Section {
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

export function driftSection({ since }: Activity, hosts: Hosts, now: number): Section {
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

export function problemSection({ story, details, now }: View): Section {
  const entriesOf = (one: Story) => storyEntries(one, { day: now, details, isPast: false });
  const incidents = story.incidents.filter(({ severity }) => severity === 'critical');
  return {
    title: 'Problems',
    entries: entriesOf(story),
    urgent: entriesOf({ incidents, unrouted: [], missing: [] }).length,
    more: 'status --details',
  };
}
