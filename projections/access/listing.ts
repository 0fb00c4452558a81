/** The access rules as answers show them. */
import type { AccessEnd, AccessTerms } from '../../events/access.ts';
import type { SitesView, Views } from '../views.ts';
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
    end.startsWith('site_') ? (sites.get(end)?.name ?? `${sites.nameOf(end) ?? end} (deleted)`) : end;
  const { id, key, action, from, to, protocol, ports, reason, created_at } = rule;
  const names = { from_names: from.map(nameOf), to_names: to.map(nameOf) };
  return { id, key, action, from: [...from], to: [...to], ...names, protocol, ports, reason, created_at };
}

export type ShownRule = ReturnType<typeof shownRule>;

/** The stored rules, oldest first, and then the derived one. */
export function listedRules(views: Pick<Views, 'accessRules' | 'sites'>): ShownRule[] {
  const sites = views.sites();
  const derived = sites.layout?.branches_reach === 'hub' ? [DERIVED] : [];
  return [...views.accessRules(), ...derived].map((rule) => shownRule(sites, rule));
}
