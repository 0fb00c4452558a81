/** Finds the member at fault when members lose each other. Each end of a dead link blames the other, so one account cannot tell. Pure. */

import { FURTHER_SUBJECTS, isAgentEnd, problemOf } from '../../src/vocabulary/problems.ts';
import type { Report } from './incidents.ts';
import type { RosterIndex } from './roster.ts';
import { spanIndex } from './span-index.ts';
import {
  DETECTION_SPREAD_MS,
  distance,
  endOf,
  isNear,
  MAX_ONSET_MS,
  mayFollow,
  PROMPT_MS,
  type Span,
  startOf,
} from './spans.ts';
import type { Evidence } from './story.ts';

/** A host has lost its peers. */
export interface Loss extends Span {
  readonly report: Report;
  readonly host: string;
  readonly peers: readonly string[];
  /** Gossip has lost the peer. Otherwise only the traffic has, which a closed port also causes. */
  readonly isSilent: boolean;
  /** Set if the span is the time in which the host did not hear the peer. Other losses are dated by their detectors. */
  readonly beganBy: string | undefined;
}

export const beginTogether = (a: Span, b: Span): boolean =>
  a.from === null || b.from === null || Math.abs(startOf(a) - startOf(b)) <= MAX_ONSET_MS;

const endTogether = (a: Span, b: Span): boolean => isNear(endOf(a), endOf(b));

/** Gossip and the traffic notice a fault at different times, so either start counts. */
const coincide = (a: Loss, b: Loss): boolean =>
  beginTogether(a, b) &&
  (endTogether(a, b) ||
    isNear(startOf(a), startOf(b)) ||
    isNear(startOf(a.report.root), startOf(b.report.root)));

export function lostPeers({ root }: Report, roster: RosterIndex): readonly string[] {
  const { subject, problem } = root;
  const { exits = [] } = roster.planOf(subject, root) ?? {};
  const peers = {
    peer: subject === null || subject === FURTHER_SUBJECTS ? [] : [subject],
    exits,
    target: exits.slice(0, 1),
    fallbacks: exits.slice(1),
  };
  return problem.loses ? peers[problem.loses] : [];
}

export function othersIn(losses: readonly Loss[], member: string): ReadonlySet<string> {
  const others = new Set<string>();
  for (const { host, peers } of losses)
    if (host === member) for (const peer of peers) others.add(peer);
    else if (peers.includes(member)) others.add(host);
  return others;
}

export type Witnesses = ReturnType<typeof witnessesOf>;

/** The losses and downtimes that the members report, and the times about which each of them can speak. */
export function witnessesOf({ accounts }: Evidence, roster: RosterIndex, reports: readonly Report[]) {
  const lostStretches = new Map(
    accounts.map(({ peer_id, downtimes = [], ends_at }) => [
      peer_id,
      [
        ...downtimes.filter(({ cause }) => problemOf(cause).fault === 'lost_record'),
        ...(ends_at ? [{ from: ends_at, until: null }] : []),
      ],
    ]),
  );
  /** The member has an account of the time at which this span begins. */
  const answered = (member: string, { from }: Span): boolean =>
    lostStretches.get(member)?.every((lost) => distance(lost, { from, until: from }) > 0) ?? false;
  const unreachable = Map.groupBy(
    accounts.flatMap((one) => one.unreachable ?? []),
    ({ id }) => id,
  );
  /** Nobody has a sign of life from the member. */
  const isGone = (member: string, when: Span): boolean =>
    !answered(member, when) && !unreachable.get(member)?.every(({ isAlive }) => isAlive);
  const losses = reports.flatMap((report): Loss[] => {
    const peers = lostPeers(report, roster);
    const { host, root } = report;
    const { beganBy } = root;
    const { from } = beganBy ? root : report;
    const isSilent = root.cause === 'peer-unreachable';
    const { until } = isSilent ? root : report;
    return peers.length === 0 ? [] : [{ report, host, peers, isSilent, beganBy, from, until }];
  });

  const downtimes = [
    ...accounts.flatMap(({ peer_id: host, downtimes = [] }) =>
      downtimes.map((one) => ({ ...one, host, own: [] })),
    ),
    ...reports.map((one) => ({ ...one.root, host: one.host, own: [one] })),
  ]
    .filter(({ cause }) => problemOf(cause).downtime)
    .sort((a, b) => startOf(a) - startOf(b));
  const [downtimeIndex, lossIndex] = [spanIndex(downtimes), spanIndex(losses)];
  return { accounts, roster, answered, unreachable, isGone, losses, downtimes, downtimeIndex, lossIndex };
}

/** The peer came back when its agent did, so the loss says nothing about the host's own uplinks. */
const isOfDownPeer = ({ downtimeIndex }: Witnesses, loss: Loss): boolean =>
  downtimeIndex
    .near(loss, DETECTION_SPREAD_MS)
    .some(
      (one) =>
        isAgentEnd(one.cause) &&
        loss.peers.includes(one.host) &&
        mayFollow(one, loss) &&
        endTogether(one, loss),
    );

/** A member that reached a partner in the middle of a loss was not isolated. */
function findAround({ lossIndex }: Witnesses, loss: Loss): readonly Loss[] {
  const onset = { from: loss.from, until: loss.from ?? loss.until };
  const middle = (startOf(loss.report.root) + endOf(loss)) / 2;
  const holdsThen = (one: Loss) => startOf(one) <= middle && middle <= endOf(one);
  // Gossip may notice a short outage only near its end.
  const isNoticedLate = (one: Loss) =>
    endTogether(one, loss) && (one.isSilent || one.until === null || isNear(startOf(one), startOf(loss)));
  // Silences are dated exactly. Two that share no time are two outages, and so are two whose hosts last heard each other far apart.
  const isApart = (one: Loss) =>
    one.beganBy &&
    loss.beganBy &&
    (distance(one, loss) > 0 || startOf(one) > Date.parse(loss.beganBy) + DETECTION_SPREAD_MS);
  const near = lossIndex.near(onset, MAX_ONSET_MS);
  const silences = Map.groupBy(
    near.filter(({ beganBy }) => beganBy && loss.beganBy),
    ({ host, peers }) => `${host} ${peers[0]}`,
  );
  // A detector tells of a silence again, with worse dates.
  const isRepeated = (one: Loss) =>
    silences.size > 0 &&
    !one.beganBy &&
    one.peers.every((peer) =>
      silences.get(`${one.host} ${peer}`)?.some((silence) => distance(silence, one) === 0),
    );
  return near
    .filter((one) => !isApart(one) && !isRepeated(one))
    .filter((one) => distance(one, onset) <= MAX_ONSET_MS && (holdsThen(one) || isNoticedLate(one)));
}

interface Around {
  readonly times: string;
  readonly around: readonly Loss[];
  /** Those that may have the same cause. */
  readonly together: readonly Loss[];
  /** By member, how much they point to it. */
  readonly scores: Map<string, number>;
}

const lastAround = new WeakMap<Witnesses, Around>();

/** The losses at the time of this one. They depend only on its times, which are the same for all sites that a hub loses at once. */
export function lossesAround(witnesses: Witnesses, loss: Loss): Around {
  const times = [loss.from, loss.until, loss.beganBy, loss.report.root.from].join();
  const known = lastAround.get(witnesses);
  if (known?.times === times) return known;
  const around = findAround(witnesses, loss);
  const together = around.filter((one) => coincide(one, loss) && !isOfDownPeer(witnesses, one));
  const found = { times, around, together, scores: new Map() };
  lastAround.set(witnesses, found);
  return found;
}

/** The member has lost every partner about which anything is known. Without services, all members are its partners. */
export function isIsolated(
  { roster, answered }: Witnesses,
  member: string,
  when: Span,
  around: readonly Loss[],
): boolean {
  const lost = othersIn(around, member);
  const isLost = (one: string) => lost.has(one) || !(answered(member, when) || answered(one, when));
  const partners = roster.partnersOf(member, when);
  return partners.size > 0
    ? [...partners].every(isLost)
    : roster.membersAt(when).every((one) => one === member || isLost(one));
}

/** The isolated end is at fault. Of two such ends, it is the one that lost more peers at once, and then the one that is gone. */
export function blame(witnesses: Witnesses, loss: Loss): readonly string[] {
  const { answered, isGone } = witnesses;
  const { around, together, scores } = lossesAround(witnesses, loss);
  const scoreOf = (member: string): number =>
    isGone(member, loss) || (answered(member, loss) && isIsolated(witnesses, member, loss, around))
      ? othersIn(together, member).size + (isGone(member, loss) ? 0.5 : 0)
      : 0;
  // A peer that is alive and gave no account may be the isolated end just as well.
  const isOpen = loss.peers.some((peer) => !answered(peer, loss) && !isGone(peer, loss));
  const ends = [...loss.peers, loss.host];
  for (const member of ends) if (!scores.has(member)) scores.set(member, scoreOf(member));
  const [first, second] = ends
    .map((member) => ({ member, score: scores.get(member) ?? 0 }))
    .sort((a, b) => b.score - a.score);
  // The other partners may have missed a brief outage, so the loss of one peer does not show which end failed.
  const isBrief = loss.beganBy !== undefined && endOf(loss) - startOf(loss) < PROMPT_MS;
  const both = [loss.host, ...loss.peers.slice(0, 1)];
  if (!first || !second || isOpen || (isBrief && first.score === 1)) return both;
  return first.score > second.score || (first.score > 0 && isGone(first.member, loss))
    ? [first.member]
    : both;
}
