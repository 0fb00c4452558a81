/** Notes on changes that concern access rules. */
import { membersAt } from '../../projections/sites/groups.ts';
import { groupNameOf } from '../../src/vocabulary/access.ts';
import { overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { namedRuleText, ruleNumbersText } from '../../src/vocabulary/text/access-text.ts';
import type { AccessRule } from '../client/access-support.ts';

export const overriddenNote = (allows: readonly number[]): string =>
  `Note: a part of this traffic stays allowed by ${ruleNumbersText(allows)}. Only 'arctic access block' beats an allow rule.`;

/** An operator who denies one network of a site would believe that it is apart from the site's other networks. */
export function withinSiteNote(
  { action, from, to }: AccessRule,
  sites: readonly {
    readonly id: string;
    readonly name: string;
    readonly networks: readonly string[];
    readonly groups?: readonly string[];
  }[],
): string | undefined {
  const partsOf = (site: (typeof sites)[number], end: string): readonly string[] => {
    if (end === 'all' || end === site.id) return site.networks;
    if (end.includes('/')) return site.networks.some((cidr) => overlaps(end, cidr)) ? [end] : [];
    return membersAt(site).flatMap(({ name, cidr }) => (name === groupNameOf(end) ? cidr : []));
  };
  const isNarrow = (end: string): boolean => end.includes('/') || groupNameOf(end) !== undefined;
  // A rule between whole sites says nothing about one site.
  if (action === 'allow' || ![...from, ...to].some(isNarrow)) return undefined;
  const names = sites
    .filter((site) => {
      const [clients, servers] = [from, to].map((ends) => ends.flatMap((end) => partsOf(site, end)));
      return clients?.some((client) => servers?.some((server) => server !== client));
    })
    .map(({ name }) => name);
  const where = names.length > 3 ? `${names.length} sites` : `site ${names.join(', ')}`;
  return names.length === 0
    ? undefined
    : `Note: rules don't apply within a site, so this one doesn't cover the traffic that stays within ${where}. Use the site's own firewall for that.`;
}

/** `--groups` replaces the whole list, so it may take a network out of a rule by accident. */
export function ungroupedNotes(
  before: readonly string[],
  site: { readonly networks: readonly string[]; readonly groups?: readonly string[] },
  rules: readonly AccessRule[],
): readonly string[] {
  const left = membersAt({
    networks: site.networks,
    groups: before.filter((item) => !site.groups?.includes(item)),
  });
  return left.flatMap(({ name, cidr }) => {
    const naming = rules.flatMap(({ id, from, to }) =>
      id !== null && [...from, ...to].includes(`group:${name}`) ? id : [],
    );
    return naming.length === 0
      ? []
      : `Warning: ${cidr} has left group ${name}, and is no longer matched by ${ruleNumbersText(naming)}.`;
  });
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
