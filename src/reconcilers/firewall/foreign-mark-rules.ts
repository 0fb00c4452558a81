/**
 * Leads Arctic's packets past the routing rules of other programs that test a few bits of the mark. Such a rule is meant for that
 * program's own marks, but the number of a service may have the same bits. Pure.
 */

import type { PolicyRule, RuleRequest } from '../../kernel/contract.ts';
import { MARK } from '../../rules/state.ts';
import { isOwnRule } from '../ownership.ts';

const OUR_BITS = MARK.kindMask | MARK.numberMask;

/** A rule that tests the whole first byte either names Arctic's marks on purpose, or never matches them. */
export function mayMistake(rule: PolicyRule): boolean {
  const { fwmark = 0, fwmask = 0, inverted } = rule;
  const tested = fwmask & MARK.ours;
  return (
    !isOwnRule(rule) &&
    !inverted &&
    (fwmark & fwmask & OUR_BITS) !== 0 &&
    tested >>> 0 !== MARK.ours &&
    ((fwmark ^ MARK.service) & tested) === 0
  );
}

const isSkip = ({ fwmark, fwmask }: PolicyRule): boolean => fwmark === MARK.service && fwmask === MARK.ours;

/** One `goto` for each run of such rules. `rules` are those of one family, in the kernel's order. */
export function skipsFor(rules: readonly PolicyRule[]): readonly RuleRequest[] {
  const skips: RuleRequest[] = [];
  let run: { readonly first: number; readonly last: number } | undefined;
  for (const rule of rules) {
    const { family, priority } = rule;
    if (isOwnRule(rule) && isSkip(rule)) continue;
    if (priority > 0 && mayMistake(rule)) run = { first: run?.first ?? priority, last: priority };
    else if (run !== undefined && priority > run.last) {
      const mark = { fwmark: MARK.service, fwmask: MARK.ours };
      skips.push({ family, priority: run.first - 1, table: 0, goto: priority, ...mark });
      run = undefined;
    }
  }
  return skips;
}
