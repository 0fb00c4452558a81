/** Finds the site at fault when members lose each other. Each end of a dead link blames the other, so one account cannot tell. Pure. */
import { groupBy } from '../../events/group-by.ts';
import { isAgentEnd, problemOf } from '../../events/problems.ts';
import { CAUSES, type Cause } from '../../events/time/period.ts';
import type { Group } from './incidents.ts';
import { PROMPT_MS, timesOfOutage } from './outage-times.ts';
import type { RosterIndex } from './roster.ts';
import { spanIndex } from './span-index.ts';
import {
  byStart,
  DETECTION_SPREAD_MS,
  distance,
  endOf,
  isNear,
  MAX_ONSET_MS,
  mayFollow,
  type Span,
  spanOver,
  startOf,
} from './spans.ts';
import type { Account, AffectedService, Evidence } from './story.ts';
import { listText } from './story-text.ts';

/** An incident as one host sees it. Its span is that of all its parts. */
export interface Report extends Group, Span {
  readonly host: string;
}

/** An incident of the cluster that still takes reports. Hosts, sites and services are IDs. */
export interface Draft extends Span {
  readonly cause: string;
  readonly sites: readonly string[];
  readonly summary: string;
  readonly detail: string | null;
  readonly began_by?: string;
  readonly reports: Report[];
  readonly inferred: readonly Omit<AffectedService, 'name'>[];
}

/** A host has lost its peers. */
interface Loss extends Span {
  readonly report: Report;
  readonly host: string;
  readonly peers: readonly string[];
  /** Gossip has lost the peer. Otherwise only the traffic has, which a closed port also causes. */
  readonly isSilent: boolean;
  /** Set if the span is the time in which the host did not hear the peer. Other losses are dated by their detectors. */
  readonly beganBy: string | undefined;
}

interface Outage {
  /** One site, or both ends of a link when neither is to blame. */
  readonly sites: readonly string[];
  /** The site's own record. */
  readonly downtimes: NonNullable<Account['downtimes']>[number][];
  readonly losses: Loss[];
  readonly reports: Report[];
  from: string | null;
  until: string | null;
}

/** The causes of a time in which a host had no working agent, the gravest first. */
const AGENT_ENDS: readonly Cause[] = ['agent_crashed', 'agent_paused', 'agent_stopped'];

/** The end of a silence is known to within this time. */
const LOOK_MS = 1_000;

const HOST_RESET = 'the host lost power, or was reset';

const beginTogether = (a: Span, b: Span): boolean =>
  a.from === null || b.from === null || Math.abs(startOf(a) - startOf(b)) <= MAX_ONSET_MS;

const endTogether = (a: Span, b: Span): boolean => isNear(endOf(a), endOf(b));

/** Gossip and the traffic notice a fault at different times, so either start counts. */
const coincide = (a: Loss, b: Loss): boolean =>
  beginTogether(a, b) &&
  (endTogether(a, b) ||
    isNear(startOf(a), startOf(b)) ||
    isNear(startOf(a.report.root), startOf(b.report.root)));

/** A peer that was heard in between has had two outages. */
function mayJoin(outage: Outage, span: Span & Partial<Pick<Loss, 'beganBy'>>): boolean {
  const dated = [...outage.losses.filter(({ beganBy }) => beganBy), ...outage.downtimes];
  const isDated = span.beganBy !== undefined && dated.length > 0;
  return isDated ? dated.some((one) => distance(one, span) === 0) : mayFollow(outage, span);
}

/** The report has a period of a hub, which that hub's own account does not confirm. */
export const isHearsay = ({ host, root }: Report): boolean => (root.hub?.id ?? host) !== host;

export function lostPeers({ root }: Report, roster: RosterIndex): readonly string[] {
  const { subject, problem } = root;
  const { exits = [] } = roster.planOf(subject, root) ?? {};
  const peers = {
    peer: subject === null ? [] : [subject],
    exits,
    target: exits.slice(0, 1),
    fallbacks: exits.slice(1),
  };
  return problem.loses ? peers[problem.loses] : [];
}

const othersIn = (losses: readonly Loss[], site: string): ReadonlySet<string> =>
  new Set(losses.flatMap(({ host, peers }) => (host === site ? peers : peers.includes(site) ? host : [])));

export function outagesOf({ accounts }: Evidence, roster: RosterIndex, reports: readonly Report[]): Draft[] {
  const nameOf = (id: string): string => roster.nameOf(id);
  const lostStretches = new Map(
    accounts.map(({ peer_id, downtimes = [], ends_at }) => [
      peer_id,
      [
        ...downtimes.filter(({ cause }) => problemOf(cause).fault === 'lost_record'),
        ...(ends_at ? [{ from: ends_at, until: null }] : []),
      ],
    ]),
  );
  const copyEnds = new Map(accounts.map(({ peer_id, ends_at }) => [peer_id, ends_at]));
  /** The site has an account of the time at which this span begins. */
  const answered = (site: string, { from }: Span): boolean =>
    lostStretches.get(site)?.every((lost) => distance(lost, { from, until: from }) > 0) ?? false;
  const unreachable = groupBy(
    accounts.flatMap((one) => one.unreachable ?? []),
    ({ id }) => id,
  );
  /** Nobody has a sign of life from the site. */
  const isGone = (site: string, when: Span): boolean =>
    !answered(site, when) && !unreachable.get(site)?.every(({ isAlive }) => isAlive);
  const losses = reports.flatMap((report): Loss[] => {
    const peers = lostPeers(report, roster);
    const { host, root } = report;
    const { beganBy } = root;
    const { from } = beganBy ? root : report;
    const isSilent = root.cause === 'peer-unreachable';
    const { until } = isSilent ? root : report;
    return peers.length === 0 ? [] : [{ report, host, peers, isSilent, beganBy, from, until }];
  });

  function partnersOf(site: string, when: Span): readonly string[] {
    const members = roster.membersAt(when);
    const partners = roster
      .plansAt(when)
      .flatMap(({ entry, exits }) => (entry === site ? exits : exits.includes(site) ? entry : []))
      .filter((one) => members.includes(one));
    return partners.length > 0 ? partners : members.filter((one) => one !== site);
  }
  const downtimes = [
    ...accounts.flatMap(({ peer_id: host, downtimes = [] }) =>
      downtimes.map((one) => ({ ...one, host, own: [] })),
    ),
    ...reports.map((one) => ({ ...one.root, host: one.host, own: [one] })),
  ]
    .filter(({ cause }) => problemOf(cause).downtime)
    .sort((a, b) => startOf(a) - startOf(b));
  const [downtimeIndex, lossIndex] = [spanIndex(downtimes), spanIndex(losses)];
  /** The peer came back when its agent did, so the loss says nothing about the host's own uplinks. */
  const isOfDownPeer = (loss: Loss): boolean =>
    downtimeIndex
      .near(loss, DETECTION_SPREAD_MS)
      .some(
        (one) =>
          isAgentEnd(one.cause) &&
          loss.peers.includes(one.host) &&
          mayFollow(one, loss) &&
          endTogether(one, loss),
      );
  /** A site that reached a partner in the middle of a loss was not isolated. */
  function lossesAround(loss: Loss): readonly Loss[] {
    const onset = { from: loss.from, until: loss.from ?? loss.until };
    const middle = (startOf(loss.report.root) + endOf(loss)) / 2;
    const holdsThen = (one: Loss) => startOf(one) <= middle && middle <= endOf(one);
    // Gossip may notice a short outage only near its end.
    const isNoticedLate = (one: Loss) =>
      endTogether(one, loss) && (one.isSilent || one.until === null || isNear(startOf(one), startOf(loss)));
    // Silences are dated exactly, so two that share no time are two outages.
    const isApart = (one: Loss) => one.beganBy && loss.beganBy && distance(one, loss) > 0;
    return lossIndex
      .near(onset, MAX_ONSET_MS)
      .filter((one) => !isApart(one))
      .filter((one) => distance(one, onset) <= MAX_ONSET_MS && (holdsThen(one) || isNoticedLate(one)));
  }
  function isIsolated(site: string, when: Span, around: readonly Loss[]): boolean {
    const lost = othersIn(around, site);
    return partnersOf(site, when).every(
      (one) => lost.has(one) || !(answered(site, when) || answered(one, when)),
    );
  }

  /** The isolated end is at fault. Of two such ends, it is the one that lost more peers at once, and then the one that is gone. */
  function blame(loss: Loss): readonly string[] {
    const around = lossesAround(loss);
    const together = around.filter((one) => coincide(one, loss) && !isOfDownPeer(one));
    const scoreOf = (site: string): number =>
      isGone(site, loss) || (answered(site, loss) && isIsolated(site, loss, around))
        ? othersIn(together, site).size + (isGone(site, loss) ? 0.5 : 0)
        : 0;
    // A peer that is alive and gave no account may be the isolated end just as well.
    const isOpen = loss.peers.some((peer) => !answered(peer, loss) && !isGone(peer, loss));
    const [first, second] = [...loss.peers, loss.host]
      .map((site) => ({ site, score: scoreOf(site) }))
      .sort((a, b) => b.score - a.score);
    // The other partners may have missed a brief outage, so the loss of one peer does not show which end failed.
    const isBrief = loss.beganBy !== undefined && endOf(loss) - startOf(loss) < PROMPT_MS;
    if (
      first &&
      second &&
      !isOpen &&
      !(isBrief && first.score === 1) &&
      (first.score > second.score || (first.score > 0 && isGone(first.site, loss)))
    )
      return [first.site];
    return [loss.host, ...loss.peers.slice(0, 1)];
  }

  const outages: Outage[] = [];
  const outageIndex = spanIndex(outages);
  function extend(known: Outage | undefined, sites: readonly string[], span: Span): Outage {
    const outage = known ?? { sites, downtimes: [], losses: [], reports: [], ...spanOver([span]) };
    if (known === undefined) outages.push(outage);
    outageIndex.add(Object.assign(outage, spanOver([outage, span])));
    return outage;
  }
  const at = (sites: readonly string[], span: Parameters<typeof mayJoin>[1]): Outage | undefined =>
    outageIndex
      .near(span, DETECTION_SPREAD_MS)
      .findLast((one) => one.sites.toSorted().join() === sites.toSorted().join() && mayJoin(one, span));

  /** A crash is dated by the last mark, which may be as old as the end of the outage before. The last silence dates it better. */
  function silenceBefore(host: string, { until }: Span): Loss | undefined {
    const end = { from: until, until };
    return (until === null ? [] : lossIndex.near(end, LOOK_MS))
      .filter((one) => one.beganBy !== undefined && one.peers.includes(host))
      .filter((one) => byStart(one, end) < 0 && distance(one, end) <= LOOK_MS)
      .toSorted(byStart)
      .at(-1);
  }
  for (const { host, own, ...recorded } of downtimes) {
    const silence = recorded.cause === 'agent_crashed' ? silenceBefore(host, recorded) : undefined;
    const isLater = silence !== undefined && byStart(recorded, silence) < 0;
    const downtime = isLater ? { ...recorded, from: silence.from } : recorded;
    const span = { from: downtime.from, until: downtime.until, beganBy: silence?.beganBy };
    const outage = extend(at([host], span), [host], span);
    outage.downtimes.push(downtime);
    outage.reports.push(...own);
  }

  function explains(outage: Outage, loss: Loss): boolean {
    const isEnd = (site: string) => site === loss.host || loss.peers.includes(site);
    if (!outage.sites.every(isEnd) || !mayJoin(outage, loss)) return false;
    // A host's own agent needs a moment to find its exits again. That explains no earlier loss, and no lasting one.
    const isBrief = (down: Span) =>
      startOf(loss) >= startOf(down) - DETECTION_SPREAD_MS && endOf(loss) <= endOf(down) + MAX_ONSET_MS;
    if (outage.downtimes.length > 0)
      return (
        !outage.sites.includes(loss.host) ||
        (!loss.isSilent && beginTogether(outage, loss) && isBrief(spanOver(outage.downtimes)))
      );
    // Both ends of a link tell of the same outage.
    const isMirror = (one: Loss) => loss.peers.includes(one.host) && one.peers.includes(loss.host);
    if (loss.isSilent) return outage.losses.some((one) => isMirror(one) && distance(one, loss) === 0);
    const lost = othersIn(outage.losses, loss.host);
    return !outage.sites.includes(loss.host) || loss.peers.some((peer) => lost.has(peer));
  }
  for (const loss of losses.toSorted(
    (a, b) => Number(b.isSilent) - Number(a.isSilent) || startOf(a) - startOf(b) || 0,
  )) {
    // A peer that is down explains more than the host's own restart just before.
    const near = outageIndex.near(loss, DETECTION_SPREAD_MS);
    const known =
      near.findLast((one) => distance(one, loss) === 0 && explains(one, loss)) ??
      near.findLast((one) => explains(one, loss));
    const sites = known?.sites ?? blame(loss);
    const outage = extend(known ?? at(sites, loss), sites, loss);
    outage.losses.push(loss);
    outage.reports.push(loss.report);
  }

  /** A single witness that reaches nobody may have lost its own uplink. */
  function isDown({ sites: [site = '', other], losses: own, downtimes }: Outage): boolean {
    if (downtimes.some(({ cause }) => isAgentEnd(cause))) return true;
    const first = own.find(({ isSilent }) => isSilent);
    if (other !== undefined || first === undefined || !isGone(site, first)) return false;
    return othersIn(own, site).size > 1 || !isIsolated(first.host, first, lossesAround(first));
  }

  function describe(outage: Outage) {
    const { sites, downtimes, losses: own } = outage;
    const [site = '', other] = sites;
    const name = nameOf(site);
    const silent = own.filter(({ isSilent }) => isSilent);
    const [end] = AGENT_ENDS.flatMap((cause) => downtimes.filter((one) => one.cause === cause));
    const [downtime = end] = end ? [] : downtimes;
    const span = spanOver(
      end ? downtimes.filter(({ cause }) => isAgentEnd(cause)) : own.length === 0 ? downtimes : own,
    );
    const detected = { ...span, until: end || silent.length === 0 ? span.until : spanOver(silent).until };
    const times = timesOfOutage(detected, silent, end);
    const { until } = times;
    const [is, has] = until === null ? ['is', 'has'] : ['was', 'had'];
    const told = (cause: string, summary: string, detail: string | null) =>
      ({ cause, sites, summary, detail, ...times }) as const;

    if (downtime) {
      const summary = end || own.length > 0 ? `${name} ${is} down` : `on ${name}`;
      const isReset = downtimes.some((one) => one.cause === downtime.cause && one.is_host_reset);
      return told(
        downtime.cause,
        summary,
        isReset ? HOST_RESET : (CAUSES[downtime.cause as Cause] ?? downtime.cause),
      );
    }
    const others = [...othersIn(own, site)].map(nameOf);
    const [first] = own as [Loss];
    if (silent.length === 0) {
      const { cause, period, text } = first.report.root;
      const [from, to] = first.host === site ? [[name], others] : [others, [name]];
      const summary = `${listText(from)} ${from.length > 1 && until === null ? 'have' : has} no link to ${listText(to)}`;
      return told(cause, summary, period ? period.detail : text);
    }
    const reason = unreachable.get(first.peers[0] ?? '')?.[0]?.reason ?? null;
    const cause = 'peer-unreachable';
    if (other !== undefined) return told(cause, `${nameOf(other)} ${is} unreachable from ${name}`, reason);
    // The holder's clock dates the end of a copy, so a copy that ends in the outage does not prove that the site ran.
    const hasEnded =
      Date.parse(copyEnds.get(site) ?? '') < endOf(times) && !own.some(({ host }) => host === site);
    if (!isGone(site, first) && !hasEnded)
      return told(cause, `${name} ${is} cut off from ${listText(others)}`, null);
    return told(
      cause,
      `${name} ${is} ${isDown(outage) ? 'down' : `unreachable from ${nameOf(first.host)}`}`,
      reason,
    );
  }

  /** The services whose entry gave no account, and that have lost an exit in the outage. */
  function inferred(outage: Outage) {
    const down = isDown(outage) ? outage.sites[0] : undefined;
    const silent = outage.losses.filter(({ isSilent }) => isSilent);
    const when = outage.losses[0] ?? outage;
    return roster.plansAt(when).flatMap(({ id, entry, exits, on_failure }) => {
      if (answered(entry, when) || roster.hasLeft(entry, when)) return [];
      const lost = othersIn(silent, entry);
      const isLost = (exit: string) => lost.has(exit) || down === entry || down === exit;
      if (!isLost(exits[0] ?? '')) return [];
      const fate = on_failure === 'reject' ? 'refused' : (on_failure ?? 'unknown');
      return {
        id,
        traffic: exits.every(isLost) ? fate : 'fallback',
        partial: false,
        inferred: true,
      } as const;
    });
  }

  return outages.map((outage) => ({
    ...describe(outage),
    reports: outage.reports,
    inferred: inferred(outage),
  }));
}
