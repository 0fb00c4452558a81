/** A deleted site has no networks, so a `deny` that names it would stop denying them. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import { endsIn, livingEnds } from '../../../projections/access/ends.ts';
import type { Views } from '../../../projections/views.ts';
import { type AccessEnd, MAX_ACCESS_ENDS, termsKey } from '../../vocabulary/access.ts';
import type { SiteId } from '../../vocabulary/brand.ts';
import type { DecisionContext } from '../decision.ts';
import { newRuleKey, ruleAdded, ruleDeleted } from './rules.ts';

const inLists = (ends: readonly AccessEnd[]): readonly (readonly AccessEnd[])[] =>
  Array.from({ length: Math.ceil(ends.length / MAX_ACCESS_ENDS) }, (_, at) =>
    ends.slice(at * MAX_ACCESS_ENDS, (at + 1) * MAX_ACCESS_ENDS),
  );

/**
 * Replaces each such `deny` by one with the site's networks. An `allow` is deleted once a side has nothing left. It is never
 * replaced, because the new rule would survive a concurrent deletion of the old one.
 */
export function rulesWithoutSite(
  views: Views,
  site: SiteId,
  context: DecisionContext,
): readonly AnyNewEvent[] {
  const sites = views.sites();
  const networks = endsIn(sites).networksOf([site]);
  const replaced = (ends: readonly AccessEnd[], by: readonly AccessEnd[]) => [
    ...new Set(livingEnds(sites, ends).flatMap((end) => (end === site ? by : end))),
  ];
  const known = new Set(views.accessRules().map(termsKey));
  const events: AnyNewEvent[] = [];
  let number = views.accessNumbers().next;
  for (const rule of views.accessRules().filter(({ from, to }) => [...from, ...to].includes(site))) {
    if (rule.action === 'allow') {
      if ([rule.from, rule.to].some((ends) => replaced(ends, []).length === 0))
        events.push(ruleDeleted(rule));
      continue;
    }
    events.push(ruleDeleted(rule));
    for (const from of inLists(replaced(rule.from, networks)))
      for (const to of inLists(replaced(rule.to, networks))) {
        const successor = { ...rule, from, to };
        if (!known.has(termsKey(successor))) events.push(ruleAdded(newRuleKey(context), number++, successor));
        known.add(termsKey(successor));
      }
  }
  return events;
}
