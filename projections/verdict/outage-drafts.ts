/** Dates and words an outage, and infers the fate of the services whose entry is silent. Pure. */
import { isAgentEnd } from '../../src/vocabulary/problems.ts';
import { CAUSES, type Cause } from '../../src/vocabulary/time/period.ts';
import type { Draft } from './incidents.ts';
import { isIsolated, type Loss, lossesAround, othersIn, type Witnesses } from './losses.ts';
import { type Outage, outagesOf } from './outages.ts';
import { earlierOfPairs, standInOf } from './pairs.ts';
import { byStart, endOf, isNear, PROMPT_MS, type Span, spanOver, startOf } from './spans.ts';
import { listText } from './story-text.ts';

/** The causes of a time in which a host had no working agent, the gravest first. */
const AGENT_ENDS: readonly Cause[] = ['agent_crashed', 'agent_paused', 'agent_stopped'];
const HOST_RESET = 'the host lost power, or was reset';

/** Any host that heard the member proves that it was up. Silences that share no time are parts of a longer outage. */
function commonTime(silences: readonly Loss[]): Span {
  const { from = null } = silences.toSorted(byStart).at(-1) ?? {};
  const { until } = silences.reduce((first, one) => (endOf(one) < endOf(first) ? one : first));
  return startOf({ from, until }) < endOf({ from, until }) ? { from, until } : spanOver(silences);
}

/**
 * @param detected the span by the detectors, and by the member's own record if it has an `end` of its agent
 * @returns `began_by` only if the start is known no better
 */
function timesOfOutage(
  detected: Span,
  losses: readonly Loss[],
  end: (Span & { readonly cause: string }) | undefined,
): Span & { readonly began_by?: string } {
  const silences = losses.filter(({ beganBy }) => beganBy !== undefined);
  const [beganBy] = silences.flatMap((one) => one.beganBy ?? []).sort();
  if (beganBy === undefined) return detected;
  const heard = commonTime(silences);
  // A restart of the host that did not hear the member ends its silence, and gossip finds the member missing again.
  const later = losses.filter((one) => one.beganBy === undefined && endOf(one) > endOf(heard));
  const { until } =
    later.length > 0 || (end && endOf(detected) > endOf(heard))
      ? spanOver([heard, detected, ...later])
      : heard;
  // An agent knows the time of its stop, and of a crash only that it came after its last mark.
  const wasUp = end !== undefined && (detected.from ?? '') <= beganBy && byStart(heard, detected) < 0;
  const from = wasUp ? detected.from : heard.from;
  const isKnown =
    (wasUp && end.cause !== 'agent_crashed') || Date.parse(beganBy) - startOf({ from, until }) <= PROMPT_MS;
  return { from, until, ...(!isKnown && { began_by: beganBy }) };
}

/** A single witness that reaches nobody may have lost its own uplink. */
function isDown(
  witnesses: Witnesses,
  { members: [member = '', other], losses: own, downtimes }: Outage,
): boolean {
  if (downtimes.some(({ cause }) => isAgentEnd(cause))) return true;
  const first = own.find(({ isSilent }) => isSilent);
  if (other !== undefined || first === undefined || !witnesses.isGone(member, first)) return false;
  return (
    othersIn(own, member).size > 1 ||
    !isIsolated(witnesses, first.host, first, lossesAround(witnesses, first).around)
  );
}

/** @param isWhole the outage has hit both gateways of a pair */
function describe(witnesses: Witnesses, outage: Outage, isWhole: boolean) {
  const { accounts, roster, unreachable, isGone } = witnesses;
  const nameOf = (id: string): string => (isWhole && roster.siteOf(id)?.name) || roster.placeOf(id, outage);
  const { members, downtimes, losses: own } = outage;
  const [member = '', other] = members;
  const name = nameOf(member);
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
    ({ cause, members, summary, detail, ...times }) as const;

  if (downtime) {
    const summary = end || own.length > 0 ? `${name} ${is} down` : `on ${name}`;
    const isReset = downtimes.some((one) => one.cause === downtime.cause && one.is_host_reset);
    const { cause } = downtime;
    return told(cause, summary, isReset ? HOST_RESET : (CAUSES[cause as Cause] ?? cause));
  }
  const others = roster.sidesOf([...othersIn(own, member)], outage, isWhole);
  const [first] = own as [Loss];
  if (silent.length === 0) {
    const { cause, period, text } = first.report.root;
    const side = roster.sidesOf([member], outage, isWhole);
    const [from, to] = first.host === member ? [side, others] : [others, side];
    const summary = `${listText(from)} ${from.length > 1 && until === null ? 'have' : has} no link to ${listText(to)}`;
    return told(cause, summary, period ? period.detail : text);
  }
  const reason = unreachable.get(first.peers[0] ?? '')?.[0]?.reason ?? null;
  const cause = 'peer-unreachable';
  if (other !== undefined) return told(cause, `${nameOf(other)} ${is} unreachable from ${name}`, reason);
  // The holder's clock dates the end of a copy, so a copy that ends in the outage does not prove that the member ran.
  const hasEnded =
    Date.parse(accounts.find(({ peer_id }) => peer_id === member)?.ends_at ?? '') < endOf(times) &&
    !own.some(({ host }) => host === member);
  if (!isGone(member, first) && !hasEnded)
    return told(cause, `${name} ${is} cut off from ${listText(others)}`, null);
  const state = isDown(witnesses, outage) ? 'down' : `unreachable from ${nameOf(first.host)}`;
  return told(cause, `${name} ${is} ${state}`, reason);
}

/** The services whose entry gave no account, and that have lost an exit in the outage. */
function inferred(witnesses: Witnesses, outage: Outage) {
  const { roster, answered } = witnesses;
  const down = isDown(witnesses, outage) ? outage.members[0] : undefined;
  const silent = outage.losses.filter(({ isSilent }) => isSilent);
  const when = outage.losses[0] ?? outage;
  return roster.plansAt(outage.members, when).flatMap(({ id, entry, exits, on_failure }) => {
    if (answered(entry, when) || roster.hasLeft(entry, when)) return [];
    const lost = othersIn(silent, entry);
    const isLost = (exit: string) => lost.has(exit) || down === entry || down === exit;
    if (!isLost(exits[0] ?? '')) return [];
    const fate = on_failure === 'reject' ? 'refused' : (on_failure ?? 'unknown');
    return { id, traffic: exits.every(isLost) ? fate : 'fallback', partial: false, inferred: true } as const;
  });
}

export function outageDrafts(witnesses: Witnesses): readonly Draft[] {
  const { roster } = witnesses;
  const outages = outagesOf(witnesses);
  const [drafts, ofPartners] = [new Map<Outage, Draft>(), earlierOfPairs(outages, roster)];
  for (const outage of outages.toSorted(byStart)) {
    const earlier = ofPartners.get(outage);
    const head = describe(witnesses, outage, earlier !== undefined);
    const [member = '', other] = outage.members;
    const standIn = earlier || other ? undefined : standInOf(member, head, roster);
    const carries =
      standIn && `${roster.nameOf(standIn)} ${head.until === null ? 'carries' : 'carried'} the traffic`;
    // Two gateways that come back together, or are still lost, are one outage of their site.
    const part = earlier && isNear(endOf(earlier), endOf(outage)) ? drafts.get(earlier) : undefined;
    if (earlier && part) drafts.delete(earlier);
    drafts.set(outage, {
      ...{ ...head, standIn, members: [...new Set([...head.members, ...(part?.members ?? [])])] },
      detail: [head.detail, carries].filter(Boolean).join('; ') || null,
      reports: [...outage.reports, ...(part?.reports ?? [])],
      inferred: [...inferred(witnesses, outage), ...(part?.inferred ?? [])],
    });
  }
  return outages.flatMap((one) => drafts.get(one) ?? []);
}
