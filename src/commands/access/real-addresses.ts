/** Refuses an access rule for the real address of a mapped network, because it would match nothing and the operator would believe that it holds. */
import { seenAfter, seenInstead, seenText } from '../../../projections/sites/real-addresses.ts';
import type { SitesView, Views } from '../../../projections/views.ts';
import type { AccessEnd } from '../../vocabulary/access.ts';
import { isWithin, overlaps } from '../../vocabulary/net/route-choice.ts';
import { endText } from '../../vocabulary/text/access-text.ts';
import { invalid } from '../sites/lookup.ts';

const networksIn = (side: readonly AccessEnd[]) => side.filter((end) => end.includes('/'));

/** A side that also names a seen address is meant as it is, such as the list of all private ranges. */
function realEndsIn({ all }: SitesView, side: readonly AccessEnd[]) {
  const networks = networksIn(side);
  return networks.flatMap((end) => {
    const seen = seenInstead(all, end);
    const isMeant = seen.some(({ cidr }) => networks.some((one) => overlaps(one, cidr)));
    return seen.length === 0 || isMeant ? [] : { end, seen };
  });
}

export function requireSeenEnds(sites: SitesView, side: readonly AccessEnd[], pointer: string): void {
  const [real] = realEndsIn(sites, side);
  if (real === undefined) return;
  throw invalid(
    pointer,
    `the rule cannot match ${endText(real.end)}, because rules know a mapped network only by its seen prefix. Write ${seenText(real.seen)}.`,
  );
}

/** A change of a mapping must not take a host out of the rules that name its address. */
export function requireRulesSurvive(before: SitesView, after: Pick<Views, 'sites' | 'accessRules'>): void {
  const sites = after.sites();
  if (sites === before) return;
  for (const site of sites.all) {
    const old = before.get(site.id);
    if (old === undefined || old.mapped_networks?.join() === site.mapped_networks?.join()) continue;
    for (const { id, from, to } of after.accessRules())
      for (const ends of [from, to].map(networksIn))
        for (const end of ends) {
          const lost = seenAfter(old, site, end).filter((cidr) => !ends.some((one) => isWithin(cidr, one)));
          if (lost.length === 0) continue;
          const seen = seenText(lost.map((cidr) => ({ site: site.name, cidr })));
          throw invalid(
            '/networks',
            `access rule ${id} would no longer match ${endText(end)}, because the other sites would see those hosts under another prefix. ` +
              `First delete the rule, or replace it with one that also names ${seen}.`,
          );
        }
  }
}
