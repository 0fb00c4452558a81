/** A site with two gateways is down only if it has lost both, or the one that holds its shared address. Pure. */
import type { Draft, Item } from './incidents.ts';
import type { Outage } from './outages.ts';
import type { RosterIndex } from './roster.ts';
import { byStart, distance, endOf, isNear, MAX_ONSET_MS, type Span, startOf } from './spans.ts';

/** By outage: the outage of a gateway's partner, or of that partner's link with the same site, that began earlier and overlaps it. */
export function earlierOfPairs(outages: readonly Outage[], roster: RosterIndex): ReadonlyMap<Outage, Outage> {
  const ofPairs = outages.filter((one) => one.members.some((id) => roster.partnerOf(id, one)));
  const sitesOf = ({ members }: Outage) =>
    members
      .map((id) => roster.siteOf(id)?.id ?? id)
      .sort()
      .join();
  const earlier = new Map<Outage, Outage>();
  for (const alike of Map.groupBy(ofPairs.sort(byStart), sitesOf).values())
    for (const [at, outage] of alike.entries()) {
      const isOfPartner = (one: Outage) => one.members.some((id) => !outage.members.includes(id));
      const found = alike.slice(0, at).findLast(isOfPartner);
      if (found && distance(found, outage) === 0) earlier.set(outage, found);
    }
  return earlier;
}

/** The partner of a lost gateway, if it holds the shared address now, or held it from the onset of a past outage to its end. */
export function standInOf(gateway: string, outage: Span, roster: RosterIndex): string | undefined {
  const partner = roster.partnerOf(gateway, outage);
  const covers = (held: Span): boolean =>
    (outage.until === null || startOf(held) <= Math.min(endOf(outage), startOf(outage) + MAX_ONSET_MS)) &&
    (endOf(held) > endOf(outage) || isNear(endOf(held), endOf(outage)));
  return roster.siteOf(gateway)?.holders.some((one) => one.id === partner && covers(one))
    ? partner
    : undefined;
}

/** After a failover, no client sends traffic to the site's services at the lost gateway. */
export const isIdle = (service: string | null, draft: Draft, roster: RosterIndex): boolean =>
  draft.standIn !== undefined &&
  roster.isSiteService(service) &&
  roster.endsOf(service, draft)[0] === draft.members[0];

/** A failover is critical only for a service that the operator made, or for traffic between sites that has not recovered. */
export function severityIn(draft: Draft, item: Item, roster: RosterIndex): Item['severity'] {
  if (draft.standIn === undefined || item.severity !== 'critical') return item.severity;
  const { subject, period, until } = item;
  const isLoss = roster.isSiteService(subject) ? until === null && !isIdle(subject, draft, roster) : true;
  return period && isLoss ? 'critical' : 'warning';
}
