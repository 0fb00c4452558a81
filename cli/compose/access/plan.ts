/** Compares the wanted access rules with those of the cluster. Pure. */

import { livingEnds } from '../../../projections/access/ends.ts';
import type { AccessRuleView, SitesView } from '../../../projections/views.ts';
import { ruleAdded } from '../../../src/commands/access/rules.ts';
import { rulesWithoutSite } from '../../../src/commands/access/site-deletion.ts';
import { requireTerms } from '../../../src/commands/access/terms.ts';
import { emptyViews, NO_HOST, planContext } from '../../../src/commands/plan.ts';
import { stageViews } from '../../../src/commands/staged-views.ts';
import { atOnce } from '../../../src/scheduling/slices.ts';
import { type AccessEnd, type AccessTerms, termsKey } from '../../../src/vocabulary/access.ts';
import type { SiteId } from '../../../src/vocabulary/brand.ts';
import { ArcticError } from '../../../src/vocabulary/errors.ts';
import { ruleNumbersText, ruleText } from '../../../src/vocabulary/text/access-text.ts';
import { configurationFailure } from '../../failure.ts';
import type { SitePlan } from '../sites/plan.ts';
import { type RuleSpec, type RuleState, ruleSpecOf, sitesFor } from './spec.ts';

export interface AccessRequest {
  readonly rules: readonly RuleSpec[];
  /** Whether a rule that is not wanted is to go. */
  readonly removable: (rule: RuleState) => boolean;
  /** Sites of the file that may be left out of this run. */
  readonly optionalSites?: readonly string[] | undefined;
}

/** A rule never changes, so one with another reason is replaced. */
export interface AccessChange {
  readonly kind: 'access';
  readonly action: 'add' | 'change' | 'remove';
  readonly name: string;
  readonly before?: RuleState;
  readonly after?: RuleSpec;
  /** The `termsKey` of `after`. */
  readonly terms?: string;
  readonly fields: readonly {
    readonly field: 'reason';
    readonly label: string;
    readonly before: string | null;
    readonly after: string | null;
  }[];
}

/** A new rule has no number yet. */
type PlannedRule = Omit<RuleState, 'id'> & { readonly id: number | null };

export interface AccessPlan {
  readonly changes: readonly AccessChange[];
  readonly warnings: readonly string[];
}

function wantedRules(
  sites: SitesView,
  present: readonly RuleState[],
  { rules, optionalSites = [] }: AccessRequest,
) {
  const absent = optionalSites.filter((name) => !sites.all.some((site) => site.name === name));
  return rules.flatMap((rule) => {
    const [from = [], to = []] = [rule.from, rule.to].map((ends) =>
      ends.filter((end) => !absent.includes(end)),
    );
    if (from.length === 0 || to.length === 0) return [];
    try {
      const terms = requireTerms({ sites: () => sites, accessRules: () => present }, { ...rule, from, to });
      return { ...terms, reason: rule.reason };
    } catch (error) {
      if (!(error instanceof ArcticError)) throw error;
      throw configurationFailure(`cannot use the access rule '${ruleText(rule)}': ${error.message}`);
    }
  });
}

/** The rules that stay, as the agent rewrites them when it deletes sites. */
function withoutSites(rules: readonly RuleState[], { before, after }: SitePlan): readonly PlannedRule[] {
  const gone = before.filter(({ id }) => !after.some((site) => site.id === id));
  if (gone.length === 0) return rules;
  const { views, staging } = stageViews(emptyViews());
  atOnce(staging(rules.map((rule) => ruleAdded(rule.key, rule.id, rule))));
  const context = planContext(views, NO_HOST);
  for (const [at, { id }] of gone.entries()) {
    const sites = sitesFor(before.filter((site) => !gone.slice(0, at).includes(site)));
    atOnce(staging(rulesWithoutSite({ ...views, sites: () => sites }, id as SiteId, context)));
  }
  const known = (rule: AccessRuleView) => rules.find(({ key }) => key === rule.key) ?? { ...rule, id: null };
  return views.accessRules().map(known);
}

/** @param request undefined: only the deletion of a site changes a rule */
export function planAccess(
  request: AccessRequest | undefined,
  present: readonly RuleState[],
  sitePlan: SitePlan,
): AccessPlan {
  const [before, sites] = [sitesFor(sitePlan.before), sitesFor(sitePlan.after)];
  const living = (ends: readonly AccessEnd[]) => livingEnds(before, ends);
  const keyOf = (rule: AccessTerms) => termsKey({ ...rule, from: living(rule.from), to: living(rule.to) });
  const wanted = new Map(
    (request ? wantedRules(sites, present, request) : []).map((rule) => [termsKey(rule), rule]),
  );
  const unlisted = present.filter((rule) => !wanted.has(keyOf(rule)) && !request?.removable(rule));
  const held = Map.groupBy(present, keyOf);
  const after = [
    ...withoutSites(unlisted, sitePlan).filter((rule) => rule.id !== null || !wanted.has(termsKey(rule))),
    ...[...wanted].flatMap(([key, { reason, ...terms }]): readonly PlannedRule[] => {
      const same = held.get(key) ?? [];
      const isThere = same.some((rule) => reason === undefined || reason === rule.reason);
      return isThere ? same : [{ ...terms, key, id: null, reason: reason ?? null }];
    }),
  ];
  // The agent deletes equal rules together.
  const kept = new Set(after.flatMap((rule) => (rule.id === null ? [] : termsKey(rule))));
  const removed = new Map(
    present.filter((rule) => !kept.has(termsKey(rule))).map((rule) => [termsKey(rule), rule]),
  );
  const added = after.flatMap((rule): AccessChange | [] => {
    const spec = rule.id === null && ruleSpecOf(sites, rule);
    if (!spec) return [];
    const replaced = removed.get(termsKey(rule));
    removed.delete(termsKey(rule));
    const reasons = {
      field: 'reason',
      label: 'reason',
      before: replaced?.reason ?? null,
      after: rule.reason,
    } as const;
    return {
      kind: 'access',
      action: replaced ? 'change' : 'add',
      name: ruleText({ ...spec, expires_at: rule.expires_at }),
      ...(replaced && { before: replaced }),
      after: spec,
      terms: termsKey(rule),
      fields: reasons.before === reasons.after ? [] : [reasons],
    };
  });
  const left = unlisted.flatMap((rule) => (kept.has(termsKey(rule)) && !rule.expires_at ? rule.id : []));
  return {
    changes: [
      ...added,
      ...[...removed.values()].map(
        (rule): AccessChange => ({
          kind: 'access',
          action: 'remove',
          name: ruleText(rule, before.nameOf),
          before: rule,
          fields: [],
        }),
      ),
    ],
    warnings:
      request && left.length > 0
        ? [
            `a deny or block rule that is not in the file stays (--prune would delete it): ${ruleNumbersText(left)}`,
          ]
        : [],
  };
}
