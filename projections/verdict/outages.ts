/** Joins the downtimes and the losses that belong to one outage. Pure. */

import type { Report } from './incidents.ts';
import { beginTogether, blame, type Loss, othersIn, type Witnesses } from './losses.ts';
import { spanIndex } from './span-index.ts';
import {
  byStart,
  DETECTION_SPREAD_MS,
  distance,
  endOf,
  MAX_ONSET_MS,
  mayFollow,
  type Span,
  spanOver,
  startOf,
} from './spans.ts';
import type { Account } from './story.ts';

export interface Outage {
  /** One member, or both ends of a path when neither is to blame. */
  readonly members: readonly string[];
  /** The member's own record. */
  readonly downtimes: NonNullable<Account['downtimes']>[number][];
  readonly losses: Loss[];
  readonly reports: Report[];
  from: string | null;
  until: string | null;
}

/** The end of a silence is known to within this time. */
const LOOK_MS = 1_000;

/** A peer that was heard in between has had two outages. */
function mayJoin(outage: Outage, span: Span & Partial<Pick<Loss, 'beganBy'>>): boolean {
  const dated = [...outage.losses.filter(({ beganBy }) => beganBy), ...outage.downtimes];
  const isDated = span.beganBy !== undefined && dated.length > 0;
  return isDated ? dated.some((one) => distance(one, span) === 0) : mayFollow(outage, span);
}

/** A crash is dated by the last mark, which may be as old as the end of the outage before. The last silence dates it better. */
function silenceBefore({ lossIndex }: Witnesses, host: string, { until }: Span): Loss | undefined {
  const end = { from: until, until };
  return (until === null ? [] : lossIndex.near(end, LOOK_MS))
    .filter((one) => one.beganBy !== undefined && one.peers.includes(host))
    .filter((one) => byStart(one, end) < 0 && distance(one, end) <= LOOK_MS)
    .toSorted(byStart)
    .at(-1);
}

function explains(outage: Outage, loss: Loss): boolean {
  const isEnd = (member: string) => member === loss.host || loss.peers.includes(member);
  if (!outage.members.every(isEnd) || !mayJoin(outage, loss)) return false;
  // A restarted agent needs a moment to find its exits again, so its downtime covers only a loss that ends soon after it.
  const isBrief = (down: Span) =>
    startOf(loss) >= startOf(down) - DETECTION_SPREAD_MS && endOf(loss) <= endOf(down) + MAX_ONSET_MS;
  if (outage.downtimes.length > 0)
    return (
      !outage.members.includes(loss.host) ||
      (!loss.isSilent && beginTogether(outage, loss) && isBrief(spanOver(outage.downtimes)))
    );
  // Both ends of a link tell of the same outage.
  const isMirror = (one: Loss) => loss.peers.includes(one.host) && one.peers.includes(loss.host);
  if (loss.isSilent) return outage.losses.some((one) => isMirror(one) && distance(one, loss) === 0);
  const lost = othersIn(outage.losses, loss.host);
  return !outage.members.includes(loss.host) || loss.peers.some((peer) => lost.has(peer));
}

export function outagesOf(witnesses: Witnesses): readonly Outage[] {
  const outages: Outage[] = [];
  const outageIndex = spanIndex(outages);
  function extend(known: Outage | undefined, members: readonly string[], span: Span): Outage {
    const outage = known ?? { members, downtimes: [], losses: [], reports: [], ...spanOver([span]) };
    if (known === undefined) outages.push(outage);
    outageIndex.add(Object.assign(outage, spanOver([outage, span])));
    return outage;
  }
  const at = (members: readonly string[], span: Parameters<typeof mayJoin>[1]): Outage | undefined =>
    outageIndex
      .near(span, DETECTION_SPREAD_MS)
      .findLast((one) => one.members.toSorted().join() === members.toSorted().join() && mayJoin(one, span));

  for (const { host, own, ...recorded } of witnesses.downtimes) {
    const silence = recorded.cause === 'agent_crashed' ? silenceBefore(witnesses, host, recorded) : undefined;
    const isLater = silence !== undefined && byStart(recorded, silence) < 0;
    const downtime = isLater ? { ...recorded, from: silence.from } : recorded;
    const span = { from: downtime.from, until: downtime.until, beganBy: silence?.beganBy };
    const outage = extend(at([host], span), [host], span);
    outage.downtimes.push(downtime);
    outage.reports.push(...own);
  }

  for (const loss of witnesses.losses.toSorted(
    (a, b) => Number(b.isSilent) - Number(a.isSilent) || startOf(a) - startOf(b) || 0,
  )) {
    // A peer that is down explains more than the host's own restart just before.
    const near = outageIndex.near(loss, DETECTION_SPREAD_MS);
    const known =
      near.findLast((one) => distance(one, loss) === 0 && explains(one, loss)) ??
      near.findLast((one) => explains(one, loss));
    const members = known?.members ?? blame(witnesses, loss);
    const outage = extend(known ?? at(members, loss), members, loss);
    outage.losses.push(loss);
    outage.reports.push(loss.report);
  }
  return outages;
}
