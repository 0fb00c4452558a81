/** Finds the site at fault when members lose each other. Each end of a dead link blames the other, so one account cannot tell. Pure. */
import { groupBy } from '../../events/group-by.ts';
import { CAUSES, type Cause } from '../../events/time/period.ts';
import { DETECTION_SPREAD_MS, distance, endOf, type Group, type Span, startOf } from './incidents.ts';
import type { ClusterEvidence, ServicePlan } from './story.ts';
import { listText } from './story-text.ts';

/** An incident as one host sees it. Its span is that of all its parts. */
export interface Report extends Group, Span {
  readonly host: string;
}

/** A host has lost its peers. */
interface Loss extends Span {
  readonly report: Report;
  readonly host: string;
  readonly peers: readonly string[];
  /** Gossip has lost the peer. Otherwise only the traffic has, which a closed port also causes. */
  readonly isSilent: boolean;
}

interface Outage {
  /** One site, or both ends of a link when neither is to blame. */
  readonly sites: readonly string[];
  /** The site's own record. */
  readonly downtimes: (Span & { readonly cause: string })[];
  readonly losses: Loss[];
  readonly reports: Report[];
  from: string | null;
  until: string | null;
}

/** All hosts notice and record one fault within this time. */
export const MAX_ONSET_MS = 60_000;
/** The causes of a time in which a host had no working agent, the gravest first. */
export const AGENT_ENDS = ['agent_crashed', 'agent_paused', 'agent_stopped'];

export function spanOver(all: readonly Span[]): Span {
  const [from = null] = all.flatMap((one) => one.from ?? []).sort();
  return { from, until: all.reduce((last, one) => (endOf(one) > endOf(last) ? one : last)).until };
}

/** A fault explains nothing that began long before it. */
export const mayFollow = (cause: Span, effect: Span): boolean =>
  distance(cause, effect) <= DETECTION_SPREAD_MS &&
  (effect.from === null || startOf(effect) >= startOf(cause) - MAX_ONSET_MS);

const beginTogether = (a: Span, b: Span): boolean =>
  a.from === null || b.from === null || Math.abs(startOf(a) - startOf(b)) <= MAX_ONSET_MS;

const isNear = (a: number, b: number): boolean => a === b || Math.abs(a - b) <= DETECTION_SPREAD_MS;
const endTogether = (a: Span, b: Span): boolean => isNear(endOf(a), endOf(b));

/** Gossip and the traffic notice a fault at different times, so either start counts. */
const coincide = (a: Loss, b: Loss): boolean =>
  beginTogether(a, b) &&
  (endTogether(a, b) ||
    isNear(startOf(a), startOf(b)) ||
    isNear(startOf(a.report.root), startOf(b.report.root)));

/** The report has a period of a hub, which that hub's own account does not confirm. */
const isHearsay = ({ host, root }: Report): boolean => (root.period?.hub?.name ?? host) !== host;

function lostPeers({ root: { cause, subject } }: Report, service: ServicePlan | undefined) {
  if (cause === 'peer-unreachable' || cause === 'peer-pending') return subject === null ? [] : [subject];
  const exits = service?.exits ?? [];
  if (cause === 'service-on-fallback') return exits.slice(0, 1);
  if (cause === 'service-standby-down') return exits.slice(1);
  return cause === 'exit_down' ? exits : [];
}

/** The host's agent did not run, or its log cannot tell. */
const isDowntime = ({ root: { cause, period } }: Report): boolean =>
  period !== undefined &&
  (AGENT_ENDS.includes(cause) || (period.traffic === 'unknown' && !period.hub && cause !== 'pass_failed'));

const othersIn = (losses: readonly Loss[], site: string): ReadonlySet<string> =>
  new Set(losses.flatMap(({ host, peers }) => (host === site ? peers : peers.includes(site) ? host : [])));

export function outagesOf({ members, services, accounts }: ClusterEvidence, reports: readonly Report[]) {
  const plans = new Map(services.map((one) => [one.name, one]));
  const answered = new Set(accounts.map(({ host }) => host));
  const unreachable = groupBy(
    accounts.flatMap((one) => one.unreachable ?? []),
    ({ name }) => name,
  );
  /** Nobody has a sign of life from the site. */
  const isGone = (site: string): boolean =>
    !answered.has(site) && !unreachable.get(site)?.every(({ isAlive }) => isAlive);
  const losses = reports.flatMap((report): Loss[] => {
    const peers = isHearsay(report) ? [] : lostPeers(report, plans.get(report.root.subject ?? ''));
    const { host, from, root } = report;
    const isSilent = root.cause === 'peer-unreachable';
    const { until } = isSilent ? root : report;
    return peers.length === 0 ? [] : [{ report, host, peers, isSilent, from, until }];
  });

  const pairs = services.flatMap(({ entry, exits }) =>
    exits.flatMap((exit) => [[entry, exit] as const, [exit, entry] as const]),
  );
  const partners = groupBy(pairs, ([site]) => site);
  const partnersOf = (site: string): readonly string[] =>
    partners.get(site)?.map(([, other]) => other) ?? members.filter((one) => one !== site);
  const downtimes = [
    ...accounts.flatMap(({ host, downtimes = [] }) => downtimes.map((one) => ({ ...one, host, own: [] }))),
    ...reports
      .filter((one) => isDowntime(one) && !isHearsay(one))
      .map((one) => ({ ...one.root, host: one.host, own: [one] })),
  ].sort((a, b) => startOf(a) - startOf(b));
  /** The peer came back when its agent did, so the loss says nothing about the host's own uplinks. */
  const isOfDownPeer = (loss: Loss): boolean =>
    downtimes.some(
      (one) =>
        AGENT_ENDS.includes(one.cause) &&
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
    return losses.filter(
      (one) => distance(one, onset) <= MAX_ONSET_MS && (holdsThen(one) || isNoticedLate(one)),
    );
  }
  const isIsolated = (site: string, around: readonly Loss[]): boolean => {
    const lost = othersIn(around, site);
    return partnersOf(site).every((one) => lost.has(one) || !(answered.has(site) || answered.has(one)));
  };

  /** The isolated end is at fault. Of two such ends, it is the one that lost more peers at once, and then the one that is gone. */
  function blame(loss: Loss): readonly string[] {
    const around = lossesAround(loss);
    const together = around.filter((one) => coincide(one, loss) && !isOfDownPeer(one));
    const scoreOf = (site: string): number =>
      isGone(site) || (answered.has(site) && isIsolated(site, around))
        ? othersIn(together, site).size + (isGone(site) ? 0.5 : 0)
        : 0;
    // A peer that is alive and gave no account may be the isolated end just as well.
    const isOpen = loss.peers.some((peer) => !answered.has(peer) && !isGone(peer));
    const [first, second] = [...loss.peers, loss.host]
      .map((site) => ({ site, score: scoreOf(site) }))
      .sort((a, b) => b.score - a.score);
    if (first && second && !isOpen && (first.score > second.score || (first.score > 0 && isGone(first.site))))
      return [first.site];
    return [loss.host, ...loss.peers.slice(0, 1)];
  }

  const outages: Outage[] = [];
  function extend(known: Outage | undefined, sites: readonly string[], span: Span): Outage {
    const outage = known ?? { sites, downtimes: [], losses: [], reports: [], ...spanOver([span]) };
    if (known === undefined) outages.push(outage);
    return Object.assign(outage, spanOver([outage, span]));
  }
  const at = (sites: readonly string[], span: Span): Outage | undefined =>
    outages.findLast(
      (one) => one.sites.toSorted().join() === sites.toSorted().join() && mayFollow(one, span),
    );

  for (const { host, cause, from, until, own } of downtimes) {
    const outage = extend(at([host], { from, until }), [host], { from, until });
    outage.downtimes.push({ cause, from, until });
    outage.reports.push(...own);
  }

  function explains(outage: Outage, loss: Loss): boolean {
    const isEnd = (site: string) => site === loss.host || loss.peers.includes(site);
    if (!outage.sites.every(isEnd) || !mayFollow(outage, loss)) return false;
    if (outage.downtimes.length > 0)
      return !outage.sites.includes(loss.host) || (!loss.isSilent && beginTogether(outage, loss));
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
    const known =
      outages.findLast((one) => distance(one, loss) === 0 && explains(one, loss)) ??
      outages.findLast((one) => explains(one, loss));
    const sites = known?.sites ?? blame(loss);
    const outage = extend(known ?? at(sites, loss), sites, loss);
    outage.losses.push(loss);
    outage.reports.push(loss.report);
  }

  /** A single witness that reaches nobody may have lost its own uplink. */
  function isDown({ sites: [site = '', other], losses: own, downtimes }: Outage): boolean {
    if (downtimes.some(({ cause }) => AGENT_ENDS.includes(cause))) return true;
    const first = own.find(({ isSilent }) => isSilent);
    if (other !== undefined || first === undefined || !isGone(site)) return false;
    return othersIn(own, site).size > 1 || !isIsolated(first.host, lossesAround(first));
  }

  function describe(outage: Outage) {
    const { sites, downtimes, losses: own } = outage;
    const [site = '', other] = sites;
    const silent = own.filter(({ isSilent }) => isSilent);
    const [end] = AGENT_ENDS.flatMap((cause) => downtimes.filter((one) => one.cause === cause));
    const [downtime = end] = end ? [] : downtimes;
    const span = spanOver(end || own.length === 0 ? downtimes : own);
    const until = end || silent.length === 0 ? span.until : spanOver(silent).until;
    const [is, has] = until === null ? ['is', 'has'] : ['was', 'had'];
    const told = (cause: string, summary: string, detail: string | null) =>
      ({ cause, sites, summary, detail, from: span.from, until }) as const;

    if (downtime) {
      const summary = end || own.length > 0 ? `${site} ${is} down` : `on ${site}`;
      return told(downtime.cause, summary, CAUSES[downtime.cause as Cause] ?? downtime.cause);
    }
    const others = [...othersIn(own, site)];
    const [first] = own as [Loss];
    if (silent.length === 0) {
      const { cause, period, text } = first.report.root;
      const [from, to] = first.host === site ? [[site], others] : [others, [site]];
      const summary = `${listText(from)} ${from.length > 1 && until === null ? 'have' : has} no link to ${listText(to)}`;
      return told(cause, summary, period ? period.detail : text);
    }
    const reason = unreachable.get(first.peers[0] ?? '')?.[0]?.reason ?? null;
    const cause = 'peer-unreachable';
    if (other !== undefined) return told(cause, `${other} ${is} unreachable from ${site}`, reason);
    if (!isGone(site)) return told(cause, `${site} ${is} cut off from ${listText(others)}`, null);
    return told(cause, `${site} ${is} ${isDown(outage) ? 'down' : `unreachable from ${first.host}`}`, reason);
  }

  /** The services whose entry gave no account, and that have lost an exit in the outage. */
  function inferred(outage: Outage) {
    const down = isDown(outage) ? outage.sites[0] : undefined;
    const silent = outage.losses.filter(({ isSilent }) => isSilent);
    return services.flatMap(({ name, entry, exits, on_failure }) => {
      if (answered.has(entry)) return [];
      const lost = othersIn(silent, entry);
      const isLost = (exit: string) => lost.has(exit) || down === entry || down === exit;
      if (!isLost(exits[0] ?? '')) return [];
      const fate = on_failure === 'reject' ? 'refused' : (on_failure ?? 'unknown');
      return {
        name,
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
