/** The history of a service, peer, credential or network. Each entry knows only its own periods, and when a route was in force there. */
import { type LogReader, RECORD_END } from '../../../events/log/contract.ts';
import { historyPeriods } from '../../../projections/history/history-periods.ts';
import { hubPeriods } from '../../../projections/history/hub-periods.ts';
import { lifeOf } from '../../../projections/history/life.ts';
import { exitUses } from '../../../projections/history/periods.ts';
import { rosterIn } from '../../../projections/history/roster.ts';
import { ALWAYS } from '../../../projections/history/stretches.ts';
import { evidenceOf } from '../../../projections/verdict/evidence.ts';
import { atHubs, transitsUsed, wasUsed } from '../../../projections/verdict/hubs.ts';
import { incidentsByPeriods } from '../../../projections/verdict/merge.ts';
import { compareTexts, DETECTION_SPREAD_MS } from '../../../projections/verdict/spans.ts';
import { isMember } from '../../commands/peers.ts';
import { inSlices } from '../../scheduling/slices.ts';
import type { Cidr, PeerId } from '../../vocabulary/brand.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { type Moment, utcText } from '../../vocabulary/time/moment.ts';
import type { Period } from '../../vocabulary/time/period.ts';
import type { PastContext } from './context.ts';
import { askMember, type MemberSource } from './members.ts';
import { FEW_MEMBERS } from './shared-changes.ts';

export interface ResourceQuestion {
  /** A name or an ID, unless `network` is set. */
  readonly of: string;
  readonly network: Cidr | null;
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
  readonly limit: number;
  /** `cluster` adds the records of the entries and exits. */
  readonly scope?: 'cluster' | 'host' | undefined;
}

type Found = Awaited<ReturnType<PastContext['directory']['find']>>;

async function onHost({ log, nameOf, history }: MemberSource, asked: ResourceQuestion, { matches }: Found) {
  const { network, since, until, limit } = asked;
  const question = { of: network ?? matches, since, until, limit };
  const { leading, ...life } = await inSlices(lifeOf(log, nameOf, question), history.signal);
  const services = [...leading, ...matches.flatMap(({ kind, id }) => (kind === 'service' ? id : []))];
  const routes = network ? { access: life.access, cidr: network } : undefined;
  const periods = historyPeriods(log, nameOf, { ...question, services }, routes);
  return { ...life, ...(await inSlices(periods, history.signal)) };
}

/** The log of a former member ends for good. Its traffic is unknown only until it left, because a successor may carry it since. */
function whileMember<One extends Period>(periods: readonly One[], left: string | null): readonly One[] {
  if (left === null) return periods;
  const end = periods.find(({ cause, from }) => cause === 'log_ended' && from < left)?.from ?? left;
  return periods.map((one) => {
    if (one.cause === 'log_ended') return one.from < left ? { ...one, until: left } : one;
    return one.until === null && one.from < end ? { ...one, until: end } : one;
  });
}

type Ask = <Answer extends object>(
  id: string,
  ask: (source: MemberSource) => Promise<Answer>,
) => Promise<Answer | string>;

/** The faults of the hubs that carried a service on. A network has them already, because the hubs' own routes lead there too. */
async function periodsAtHubs(
  { log: own, networks, now }: PastContext,
  ask: Ask,
  { since, until = { first: now, last: now } }: ResourceQuestion,
  services: readonly string[],
  ends: Readonly<Record<'entries' | 'exits', readonly { readonly peer_id: string }[]>>,
) {
  const follow = (source: MemberSource) =>
    hubPeriods(source, {
      ...{ since, until, traffic: undefined, wants: ({ id }) => services.includes(id) },
      local: { id: source.log.origin, networks: source.log === own ? networks : [] },
    });
  const [first, last] = [
    since && 'first' in since ? isoTime(since.first) : '',
    'last' in until ? isoTime(until.last) : isoTime(now),
  ];
  const periods = [];
  for (const { peer_id } of services.length > 0 ? ends.entries : []) {
    // A period is listed whole, so it needs the entry's exits outside the range too.
    const entry = await ask(peer_id, async (source) => ({
      ...(await follow(source)),
      ever: await inSlices(exitUses(source.log, { services })),
    }));
    if (typeof entry === 'string') continue;
    const used = ends.exits.flatMap((exit) => (wasUsed(entry.uses, exit.peer_id) ? exit.peer_id : []));
    for (const id of new Set([...used, ...transitsUsed(entry).map(({ hub_id }) => hub_id)])) {
      const hub = await ask(id, follow);
      if (typeof hub === 'object') periods.push(...atHubs([hub], entry.ever));
    }
  }
  return periods.filter(({ from, until: end }) => from <= last && (end === null || end > first));
}

export async function resourceHistory(past: PastContext, question: ResourceQuestion) {
  const { log, views, directory } = past;
  const { nameOf } = directory;
  const { network, since, until, limit } = question;
  const found = network === null ? await directory.find(question.of) : { matches: [], suggestion: null };
  const here = await onHost({ ...past, nameOf }, question, found);
  const exits = here.exits.filter(({ peer_id }) => isMember(views.peers.get(peer_id as PeerId)));
  const own = { ...found, host: nameOf(log.origin) ?? log.origin, network, ...here, exits };
  if (question.scope !== 'cluster') return own;

  const range = { ...ALWAYS, from: network === null && since && 'first' in since ? since.first : 0 };
  const hasPosition = [since, until].some((bound) => bound !== undefined && 'position' in bound);
  const ask: Ask = async (id, asking) =>
    hasPosition && id !== log.origin
      ? 'a log position is specific to one host; give a time instead'
      : askMember(past, id, range, asking);
  // Every site has a route to a network. In a large cluster, this host's state stands for theirs.
  const isAsked = ({ is_local }: { readonly is_local: boolean }) =>
    is_local || own.entries.length + exits.length <= 2 * FEW_MEMBERS;
  const entries = own.entries.filter(isAsked);
  const pureExits = exits.filter(
    (one) => isAsked(one) && !entries.some(({ peer_id }) => peer_id === one.peer_id),
  );
  const known = new Set(own.events.map(({ id }) => id));
  const endOf = ({ meta }: LogReader): number => Number(meta?.get(RECORD_END) ?? past.now);
  const last = Math.min(endOf(log), until && 'last' in until ? until.last : past.now);
  const sides = [];
  for (const member of [...entries, ...pureExits]) {
    const reply = member.is_local
      ? { ...here, end: last }
      : await ask(member.peer_id, async (one) => ({
          ...(await onHost(one, question, found)),
          end: endOf(one.log),
        }));
    const answer = typeof reply === 'string' ? undefined : reply;
    // An entry has a period for the time after the end of its copy.
    const hasEnded = answer && !entries.includes(member) && answer.end < last - DETECTION_SPREAD_MS;
    const error =
      typeof reply === 'string'
        ? reply
        : hasEnded
          ? `the copy of its log ends at ${utcText(answer.end)}`
          : null;
    // A member speaks only for itself.
    const events = (network === null ? (answer?.events ?? []) : []).filter(
      ({ id, origin_name }) => !known.has(id) && origin_name === member.name,
    );
    sides.push({ member, answer, told: { ...member, error, events } });
  }
  const far = sides.flatMap(({ member, answer }, at) =>
    member.is_local || answer === undefined ? [] : { ...member, answer, isEntry: at < entries.length },
  );
  // The record of a former member never learns of its departure.
  const farEntries = far.filter(
    ({ isEntry, peer_id }) => isEntry && isMember(views.peers.get(peer_id as PeerId)),
  );
  const access = [
    ...own.access.filter(({ source_peer }) => !farEntries.some(({ name }) => name === source_peer)),
    ...farEntries.flatMap(({ name, answer }) =>
      answer.access.filter(({ source_peer }) => source_peer === name),
    ),
  ];
  const newest = <One>(all: readonly One[], timeOf: (one: One) => string): readonly One[] =>
    all.toSorted((a, b) => compareTexts(timeOf(a), timeOf(b))).slice(-limit);

  const services = found.matches.flatMap(({ kind, id }) => (kind === 'service' ? id : []));
  const ofHubs = await periodsAtHubs(past, ask, question, services, { entries, exits: pureExits });
  const roster = await inSlices(
    rosterIn(log, views, nameOf, { since: isoTime(0), until: isoTime(past.now) }),
  );
  const leftAt = (id: string) => roster.members.find((one) => one.id === id)?.until ?? null;
  const answers = [{ peer_id: log.origin, answer: here }, ...far];
  const periods = newest(
    [...answers.flatMap(({ peer_id, answer }) => whileMember(answer.periods, leftAt(peer_id))), ...ofHubs],
    ({ from }) => from,
  );
  // A period names the host that recorded it.
  const answering = sides.flatMap(({ member, answer }) => (answer ? member : []));
  const isNamed = network !== null || entries.length > 1;
  const byHost = Map.groupBy(
    periods.map((one) => ({ ...one, label: isNamed ? `${one.service} at ${one.entry}: ` : '' })),
    ({ entry }) => answering.findLast(({ name }) => name === entry)?.peer_id ?? entry,
  );
  const records = [...new Set([...answering.map(({ peer_id }) => peer_id), ...byHost.keys()])].map(
    (id) => [id, { periods: byHost.get(id) ?? [] }] as const,
  );
  const cutOff = Math.max(
    ...[here, ...farEntries.map(({ answer }) => answer)].map((one) => one.access_count - one.access.length),
  );
  return {
    ...own,
    access: farEntries.length === 0 ? own.access : newest(access, ({ opened }) => opened.time),
    access_count: access.length + cutOff,
    periods,
    period_count: answers.reduce((sum, { answer }) => sum + answer.period_count, ofHubs.length),
    entries: sides
      .slice(0, entries.length)
      .map(({ told, answer }) => ({ ...told, late: answer?.late ?? null })),
    exits: sides.slice(entries.length).map(({ told }) => told),
    incidents: incidentsByPeriods(evidenceOf(roster, records)),
  };
}
