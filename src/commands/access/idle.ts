/** Refuses a new `deny` that would change nothing, because the operator would believe that it holds. */
import { overlapsOf } from '../../../projections/access/cancelled.ts';
import type { AccessRuleView, Views } from '../../../projections/views.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { ruleNumbersText, ruleText } from '../../vocabulary/text/access-text.ts';

const numbersOf = (rules: readonly AccessRuleView[]): string => ruleNumbersText(rules.map(({ id }) => id));

/**
 * Returns the `allow` rules that keep a part of its traffic open.
 * @param mayRepeat a file may list a `deny` that other `deny` rules repeat
 */
export function requireEffect(
  views: Pick<Views, 'accessRules' | 'sites'>,
  rule: AccessRuleView,
  mayRepeat = false,
): readonly AccessRuleView[] {
  if (rule.action !== 'deny') return [];
  const { allows, denies, isIdle } = overlapsOf(views, rule);
  if (!isIdle || (mayRepeat && allows.length === 0)) return allows;
  const causes = [
    ...(allows.length > 0
      ? [`${denies.length > 0 ? 'a part of its' : 'its'} traffic is allowed by ${numbersOf(allows)}`]
      : []),
    ...(denies.length > 0
      ? [`${allows.length > 0 ? 'the rest' : 'its traffic'} is already denied by ${numbersOf(denies)}`]
      : []),
  ];
  const remedy =
    allows.length > 0
      ? "An allow rule beats a deny rule. To beat it in turn, use 'arctic access block', or 'action: block' in a file."
      : `To narrow that rule, add --replaces ${denies[0]?.id}.`;
  throw new ArcticError(
    'INVALID_REQUEST',
    `'${ruleText(rule, views.sites().nameOf)}' would change nothing, because ${causes.join(', and ')}. Nothing was changed. ${remedy}`,
  );
}
