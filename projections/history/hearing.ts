/**
 * The times in which a gateway was down, from the records of all members. It is down while its agent does not run or has not applied
 * its rules, while it cannot deliver to its LAN, and while no running member hears it. So a dead link is no outage if another one works. Pure.
 */
import { cutsOffSite } from '../../src/vocabulary/closed-gateway.ts';
import { isAgentEnd } from '../../src/vocabulary/problems.ts';
import type { Roster } from '../verdict/roster.ts';
import { DETECTION_SPREAD_MS, MAX_ONSET_MS, PROMPT_MS, SETUP_MS } from '../verdict/spans.ts';
import type { Account } from '../verdict/story.ts';
import type { HostState } from './availability.ts';
import { ALWAYS, joined, lasts, overlapOf, type Stretch, stretchOf, within, without } from './stretches.ts';

/** `from` is the last packet. The silence had begun by `sure`. */
interface Silence extends Stretch {
  readonly peer: string;
  readonly sure: number;
  /** The engines have dated it. Otherwise gossip has, and its start is late. */
  readonly isDated: boolean;
}

/** Two members that exchange traffic. Either one's silence counts, because traffic needs both directions. */
interface Link {
  readonly life: Stretch[];
  readonly silences: Silence[];
  /** The parts of those in which an end was still joining the cluster. */
  readonly joins: (Stretch & { readonly newcomer: string })[];
}

/** The end of a silence is known to within this time. */
const LOOK_MS = 1_000;

/** By each of its ends, and then by the other one. */
function linksOf({ members, services, sites = [] }: Roster, accounts: readonly Account[]) {
  const lives = new Map(members.map((one) => [one.id, stretchOf(one)]));
  const links = new Map<string, Map<string, Link>>();
  const linksAt = (end: string) => links.getOrInsertComputed(end, () => new Map());
  function extend(one: string, other: string, time: Stretch): Link | undefined {
    const [a, b] = [lives.get(one), lives.get(other)];
    if (a === undefined || b === undefined || one === other) return undefined;
    const link = linksAt(one).getOrInsertComputed(other, () => ({ life: [], silences: [], joins: [] }));
    linksAt(other).set(one, link);
    link.life.push(overlapOf(time, a, b));
    return link;
  }
  // No agent records the silence of a direct path, so it cannot show that a branch was heard.
  const branches = new Set(sites.flatMap(({ is_branch, gateway_ids }) => (is_branch ? gateway_ids : [])));
  for (const { plans, until, is_site_service } of services)
    for (const [at, { entry, exits, from }] of plans.entries())
      for (const exit of exits)
        if (!(is_site_service && branches.has(entry) && branches.has(exit)))
          extend(entry, exit, stretchOf({ from, until: plans[at + 1]?.from ?? until }));
  const connectedAt = new Map(
    [...links].map(([id, own]) => [
      id,
      own
        .values()
        .reduce((first, { life }) => life.reduce((ms, { from }) => Math.min(ms, from), first), Infinity),
    ]),
  );
  const hasHub = sites.some(({ is_hub }) => is_hub);
  /** The engines date the silence of every peer that they have heard. So one that only gossip finds at a new gateway is a slow join. */
  function joinIn({ from, until, isDated }: Silence, ends: readonly string[]): Link['joins'] {
    const admittedAt = (id: string): number => lives.get(id)?.from ?? 0;
    const [newcomer = ''] = ends.toSorted((a, b) => admittedAt(b) - admittedAt(a));
    const isFirst = hasHub && !isDated && from < (connectedAt.get(newcomer) ?? Infinity) + MAX_ONSET_MS;
    return isFirst ? [{ from, until: Math.min(until, admittedAt(newcomer) + SETUP_MS), newcomer }] : [];
  }
  for (const { peer_id, conditions } of accounts)
    for (const { code, about, since = null, until, began_by } of conditions) {
      if (code !== 'peer-unreachable' || !about) continue;
      const time = stretchOf({ from: since, until });
      const sure = began_by ? Date.parse(began_by) : time.from;
      const silence = { ...time, peer: about.id, sure, isDated: began_by !== undefined };
      const link = extend(peer_id, about.id, time);
      link?.silences.push(silence);
      link?.joins.push(...joinIn(silence, [peer_id, about.id]));
    }
  return (end: string) => [...linksAt(end)];
}

/** @param silences those in which others did not hear the host */
function ownRecord(account: Account | undefined, silences: readonly Silence[]) {
  const { downtimes = [], conditions = [], periods = [], ends_at } = account ?? {};
  /** A crash is dated by the agent's last mark, which may be minutes older than its last packet. */
  function dated({ from, until }: Stretch): Stretch {
    const lasting = silences.filter((one) => one.isDated && one.from < until && one.until >= until - LOOK_MS);
    return { from: lasting.reduce((ms, one) => Math.max(ms, one.from), from), until };
  }
  const ends = downtimes.filter(({ cause }) => isAgentEnd(cause));
  // A pass that fails leaves the fate of the traffic unknown, unless no earlier one has succeeded since the start.
  const starts = periods.filter(
    ({ cause, traffic, hub }) =>
      !hub && (cause === 'agent_starting' || (cause === 'pass_failed' && traffic !== 'unknown')),
  );
  const ended = account ? (ends_at ? [stretchOf({ from: ends_at })] : []) : [ALWAYS];
  return {
    off: joined([
      ...ends.map((one) => (one.cause === 'agent_crashed' ? dated(stretchOf(one)) : stretchOf(one))),
      ...starts.map(stretchOf),
    ]),
    ended,
    /** Without a record. */
    blind: joined([...downtimes.filter(({ cause }) => !isAgentEnd(cause)).map(stretchOf), ...ended]),
    lan: conditions.filter(cutsOffSite),
  };
}

function once<Value>(make: (id: string) => Value): (id: string) => Value {
  const made = new Map<string, Value>();
  return (id) => made.getOrInsertComputed(id, make);
}

/** Gives the states of a host, in any order. It was available at any other time. */
export function hostStates(roster: Roster, accounts: readonly Account[]): (id: string) => HostState[] {
  const linksAt = linksOf(roster, accounts);
  const byHost = new Map(accounts.map((one) => [one.peer_id, one]));
  const silencesAt = once((id) => linksAt(id).flatMap(([, link]) => link.silences));
  const recordOf = once((id) =>
    ownRecord(
      byHost.get(id),
      silencesAt(id).filter(({ peer }) => peer === id),
    ),
  );
  /** One end of a link has a record, and that has no silence. */
  const heard = once((id) =>
    joined(
      linksAt(id).flatMap(([other, { life, silences }]) => {
        const [own, far] = [recordOf(id), recordOf(other)];
        return without(joined(life), silences, own.off, far.off, within(own.blind, far.blind));
      }),
    ),
  );
  /** Nothing shows that the host was running, so it is no witness. */
  const absent = once((id) => joined([...recordOf(id).off, ...without(recordOf(id).blind, heard(id))]));

  function unheard(id: string): readonly Stretch[] {
    const witnessed = linksAt(id).flatMap(([other, { life, silences, joins }]) => {
      const dead = without(joined(silences), joins);
      // The last packet precedes the stop of the other end, and the first one follows its start.
      const excused = absent(other)
        .filter((one) => dead.some((silence) => lasts(overlapOf(silence, one))))
        .map(({ from, until }) => ({ from: from - DETECTION_SPREAD_MS, until: until + DETECTION_SPREAD_MS }));
      const left = without(within(dead, life), absent(other));
      return left.filter((one) => without([one], excused).length > 0);
    });
    return without(joined(witnessed), heard(id));
  }

  return once((id) => {
    const { off, blind, ended, lan } = recordOf(id);
    const as = (state: HostState['state'], cause: 'unheard' | 'lan', all: readonly Stretch[]) =>
      all.map(({ from, until }): HostState => ({ from, until, state, cause }));
    const silences = silencesAt(id).toSorted((a, b) => a.from - b.from);
    const joining = linksAt(id).flatMap(([, { joins }]) => joins.filter(({ newcomer }) => newcomer === id));
    return [
      ...as('down', 'unheard', off),
      // The record of a condition that keeps returning has only its first start and its last end.
      ...lan.flatMap(({ since = null, until, times = 1 }) =>
        as(times > 1 ? 'possibly_down' : 'down', 'lan', [stretchOf({ from: since, until })]),
      ),
      ...as('unknown', 'unheard', [...without(blind, heard(id)), ...ended, ...joining]),
      ...unheard(id).flatMap((outage) => {
        const during = silences.filter((one) => lasts(overlapOf(one, outage)));
        // A link that died long before says nothing about the start.
        const sure = during
          .filter((one) => one.sure >= outage.from)
          .reduce((ms, one) => Math.min(ms, one.sure), outage.until);
        const from = during.reduce((ms, one) => (one.from < sure ? Math.max(ms, one.from) : ms), outage.from);
        // An idle link is heard only now and then, and a stop of the agent has its own time.
        const isVague = sure - from > PROMPT_MS && sure < outage.until;
        const stop = off.find((one) => one.from >= from && one.from <= sure);
        const start = stop?.from ?? (isVague ? sure : from);
        return [
          ...as('possibly_down', 'unheard', stop ? [] : [{ from, until: start }]),
          ...as('down', 'unheard', [{ from: start, until: outage.until }]),
        ].map((one): HostState => ({ ...one, isSilence: true }));
      }),
    ].filter(lasts);
  });
}
