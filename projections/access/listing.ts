/** The access rules as answers show them. */
import { type AccessEnd, type AccessTerms, groupNameOf, termsOf } from '../../src/vocabulary/access.ts';
import type { SitesView, Views } from '../views.ts';
import { internetOnlyRule } from './internet.ts';
import { KEEP_BRANCHES_APART } from './policy.ts';

interface Rule extends AccessTerms {
  readonly key: string;
  readonly id: number | null;
  readonly reason: string | null;
  readonly created_at: string | null;
}

const DERIVED: Rule = { ...KEEP_BRANCHES_APART, id: null, reason: '--branches-reach hub', created_at: null };

export function shownRule(sites: SitesView, rule: Rule) {
  const nameOf = (end: AccessEnd): string =>
    end.startsWith('site_')
      ? (sites.get(end)?.name ?? `${sites.nameOf(end) ?? end} (deleted)`)
      : (groupNameOf(end) ?? end);
  const { id, key, from, to, reason, created_at } = rule;
  const names = { from_names: from.map(nameOf), to_names: to.map(nameOf) };
  return { id, key, ...termsOf(rule), ...names, reason, created_at };
}

export type ShownRule = ReturnType<typeof shownRule>;

type Listed = Pick<Views, 'accessRules' | 'sites'>;

/** The stored rules, oldest first, and then the derived ones. */
const rulesIn = (views: Listed): readonly Rule[] => [
  ...views.accessRules(),
  ...(views.sites().layout?.branches_reach === 'hub' ? [DERIVED] : []),
  ...[internetOnlyRule(views.sites()) ?? []].flat().map((rule) => ({
    ...rule,
    id: null,
    reason: '--internet-through hub; except sites and routes',
    created_at: null,
  })),
];

export const listedRules = (views: Listed): ShownRule[] =>
  rulesIn(views).map((rule) => shownRule(views.sites(), rule));
export const listedKeys = (views: Listed): readonly string[] => rulesIn(views).map(({ key }) => key);
