/** After a rewind, adds the `deny` and `block` rules of the dropped history again, and deletes the `allow` rules that it deleted. Pure. */

import { addsRule, endsRule } from '../../../events/access-rules.ts';
import type { AnyEvent, AnyNewEvent } from '../../../events/envelope.ts';
import type { Views } from '../../../projections/views.ts';
import type { AccessTerms } from '../../vocabulary/access.ts';
import { ruleAdded, ruleDeleted, rulesLike } from './rules.ts';

/** `restrictions` may have the same history several times, from several members. */
export function repeatedRules(views: Views, restrictions: readonly AnyEvent[]): readonly AnyNewEvent[] {
  const events = new Map<string, AnyNewEvent>();
  let next = views.accessNumbers().next;
  for (const event of restrictions) {
    if (endsRule(event))
      for (const rule of rulesLike(views, event.data as AccessTerms)) events.set(rule.key, ruleDeleted(rule));
    if (!addsRule(event) || events.has(event.entity)) continue;
    const { entity, data } = event;
    const rule = { ...(data as AccessTerms), reason: data.reason };
    if (views.accessNumbers().numberOf(entity) !== undefined || rulesLike(views, rule).length > 0) continue;
    const number = Math.max(next, data.number);
    next = number + 1;
    events.set(entity, ruleAdded(entity, number, rule));
  }
  return [...events.values()];
}
