/** Refuses an access rule for the real address of a mapped network, because it would match nothing and the operator would believe that it holds. */
import { seenInstead, seenText } from '../../../projections/sites/real-addresses.ts';
import type { SitesView, Views } from '../../../projections/views.ts';
import type { AccessEnd } from '../../vocabulary/access.ts';
import { overlaps } from '../../vocabulary/net/route-choice.ts';
import { endText } from '../../vocabulary/text/access-text.ts';
import { invalid } from '../sites/lookup.ts';

/** A side that also names a seen address is meant as it is, such as the list of all private ranges. */
function realEndsIn({ all }: SitesView, side: readonly AccessEnd[]) {
  const networks = side.filter((end) => end.includes('/'));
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

/** A new mapping must not take a host out of the rules that name its address. */
export function requireRulesSurvive(before: SitesView, after: Pick<Views, 'sites' | 'accessRules'>): void {
  const sites = after.sites();
  if (sites === before) return;
  for (const { id, from, to } of after.accessRules())
    for (const side of [from, to]) {
      const real = realEndsIn(sites, side).find(({ end }) => seenInstead(before.all, end).length === 0);
      if (real === undefined) continue;
      throw invalid(
        '/networks',
        `access rule ${id} would no longer match ${endText(real.end)}, because rules know a mapped network only by its seen prefix. Nothing was changed. ` +
          `First delete the rule, or replace it with one that also names ${seenText(real.seen)}.`,
      );
    }
}
