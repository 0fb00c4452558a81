/** Notes on changes that concern access rules. */
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { namedRuleText, ruleNumbersText } from '../../src/vocabulary/text/access-text.ts';
import type { AccessRule } from '../client/access-support.ts';

/** An operator who denies one VLAN of a site to another would believe that they are apart. */
export function withinSiteNote(
  { from, to }: AccessRule,
  sites: readonly { readonly id: string; readonly name: string; readonly networks: readonly string[] }[],
): string | undefined {
  const ownersOf = (end: string) =>
    sites.filter(
      ({ id, networks }) => end === id || (end.includes('/') && networks.some((cidr) => overlaps(end, cidr))),
    );
  const site = sites.find((one) =>
    [...from, ...to].every(
      (end) =>
        ownersOf(end).length === 1 &&
        (end === one.id || (end.includes('/') && one.networks.some((cidr) => isWithin(end, cidr)))),
    ),
  );
  return (
    site &&
    `Note: both sides of this rule lie in site ${site.name}, and rules don't apply within a site. Use that site's own firewall.`
  );
}

/** What the deletion of a site has done to the rules. */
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
