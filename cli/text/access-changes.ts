/** What the deletion of a site has done to the access rules. */
import { namedRuleText, ruleNumbersText } from '../../events/text/access-text.ts';
import type { AccessRule } from '../client/access-support.ts';

export function siteDeletionNotes(
  site: { readonly id: string; readonly name: string; readonly is_hub: boolean },
  before: readonly AccessRule[],
  after: readonly AccessRule[],
): readonly string[] {
  const only = (rules: readonly AccessRule[], others: readonly AccessRule[], verb: string) =>
    rules
      .filter(({ id, key }) => id !== null && !others.some((one) => one.key === key))
      .map((rule) => `Access rule ${rule.id} ${verb}: ${namedRuleText(rule)}`);
  const naming = site.is_hub ? [site.id] : [site.id, 'branches'];
  const left = after.flatMap(({ id, from, to }) =>
    id !== null && [...from, ...to].some((end) => naming.includes(end)) ? id : [],
  );
  return [
    ...only(before, after, 'deleted'),
    ...only(after, before, 'added'),
    ...(left.length === 0
      ? []
      : [`Note: the networks of ${site.name} are no longer matched by ${ruleNumbersText(left)}.`]),
  ];
}
