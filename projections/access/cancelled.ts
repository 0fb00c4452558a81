/** Finds the `deny` rules that change nothing, because other rules match all their traffic. Pure. */

import type { Work } from '../../src/scheduling/slices.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { memoLast } from '../desired/memo.ts';
import { outside, regionOf } from '../effect/region.ts';
import type { AccessRuleView, SitesView, Views } from '../views.ts';
import { bitsOfAll, ruleBoxes, type SourcesOf, targetsOf, withSources } from './boxes.ts';
import { type AccessPolicy, type PolicyRule, policyOf, resolveRule } from './policy.ts';

export interface Cancelled {
  readonly deny: AccessRuleView;
  readonly by: readonly AccessRuleView[];
}

/** Of the whole search, which runs in one turn of the event loop. A rule that is left out is not reported. */
const MAX_STEPS = 20_000;

const SIDES = ['from', 'to'] as const;

const sourcesOf: SourcesOf = ({ sources }) => bitsOfAll(sources);

/** The keys of the rules that cancel a `deny` together. Empty if some of its traffic is left. */
function* cancelling(
  allowed: AccessPolicy,
  deny: PolicyRule,
  counts = (_: PolicyRule) => true,
): Work<ReadonlySet<string>> {
  const keys = new Set<string>();
  for (const target of targetsOf(deny))
    for (const box of withSources(target, sourcesOf)) {
      yield;
      const allows = (yield* ruleBoxes(allowed, box, sourcesOf)).filter(({ rule }) => counts(rule));
      if (yield* outside(regionOf(box), allows)) return new Set();
      for (const { rule } of allows) keys.add(rule.key);
    }
  return keys;
}

function* search(rules: readonly AccessRuleView[], sites: SitesView, found: Cancelled[]): Work {
  const policy = policyOf({ rules, sites, routes: () => [] });
  const allowed = { ...policy, rules: policy.rules.filter(({ action }) => action === 'allow') };
  const byKey = new Map(rules.map((rule) => [rule.key, rule]));
  for (const rule of allowed.rules.length === 0 ? [] : policy.rules) {
    const deny = byKey.get(rule.key);
    if (deny?.action !== 'deny') continue;
    const by = [...(yield* cancelling(allowed, rule))].flatMap((key) => byKey.get(key) ?? []);
    if (by.length > 0) found.push({ deny, by });
  }
}

type Rules = readonly AccessRuleView[];

/** A transaction checks each of its rules against the same list. */
const indexed = memoLast((rules: Rules, sites: SitesView) => ({
  byKey: new Map(rules.map((rule) => [rule.key, rule])),
  policy: { rules: rules.flatMap((rule) => (rule.log_only ? [] : resolveRule(sites, rule))), listed: [] },
}));

/** The rules that overlap a new `deny`. `isIdle`: they decide all its traffic, for good. */
export function overlapsOf(views: Pick<Views, 'accessRules' | 'sites'>, deny: AccessRuleView) {
  const { byKey, policy } = indexed(views.accessRules(), views.sites());
  const among = (keys: ReadonlySet<string> | undefined): Rules =>
    [...(keys ?? [])].flatMap((key) => byKey.get(key) ?? []).sort((a, b) => a.id - b.id);
  // Only a rule that names `internet` holds on the uplinks, and one that ends earlier leaves work for the new rule.
  function isLasting({ key }: PolicyRule): boolean {
    const rule = byKey.get(key) as AccessRuleView;
    const holdsAsWidely = SIDES.every(
      (side) => !deny[side].includes('internet') || rule[side].includes('internet'),
    );
    const lasts =
      rule.expires_at === undefined || (deny.expires_at !== undefined && rule.expires_at >= deny.expires_at);
    return key !== deny.key && lasts && (rule.action === 'allow' || holdsAsWidely);
  }
  const resolved = resolveRule(views.sites(), deny);
  const covering = among(bounded(cancelling(policy, resolved, isLasting)));
  // A site or a group can get further networks, which only a rule with the same word would cover too.
  const isCovered = (side: (typeof SIDES)[number]) =>
    deny[side].every(
      (end) =>
        end.includes('/') || covering.some((rule) => rule[side].includes(end) || rule[side].includes('all')),
    );
  return {
    allows: among(bounded(overlapping(policy, resolved))).filter(({ action }) => action === 'allow'),
    denies: covering.filter(({ action }) => action !== 'allow'),
    isIdle: covering.length > 0 && SIDES.every(isCovered),
  };
}

/** Sources and destinations are compared apart, because 5,000 sites have 25 million pairs. */
function* overlapping(policy: AccessPolicy, deny: PolicyRule): Work<ReadonlySet<string>> {
  const clients = networkIndex(deny.sources);
  const families = new Map<PolicyRule, readonly string[]>();
  const sharedFamilies: SourcesOf = (rule) =>
    families.getOrInsertComputed(rule, () => [
      ...new Set(bitsOfAll(rule.sources.filter(clients.overlaps)).map((bits) => bits.charAt(0))),
    ]);
  const keys = new Set<string>();
  for (const target of targetsOf(deny))
    for (const { rule } of yield* ruleBoxes(policy, target, sharedFamilies)) keys.add(rule.key);
  return keys;
}

/** Undefined if the work needs more than `MAX_STEPS`. */
function bounded<Result>(work: Work<Result>): Result | undefined {
  for (let steps = 0; steps < MAX_STEPS; steps += 1) {
    const step = work.next();
    if (step.done) return step.value;
  }
  return undefined;
}

const known = new WeakMap<
  readonly AccessRuleView[],
  { readonly sites: string; readonly found: readonly Cancelled[] }
>();

export function cancelledRules(views: Pick<Views, 'accessRules' | 'sites'>): readonly Cancelled[] {
  const [rules, { all, layout }] = [views.accessRules(), views.sites()];
  const sites = JSON.stringify([
    layout,
    all.map(({ id, networks, groups, counts_as }) => [id, networks, groups, counts_as]),
  ]);
  const last = known.get(rules);
  if (last?.sites === sites) return last.found;
  const found: Cancelled[] = [];
  bounded(search(rules, views.sites(), found));
  known.set(rules, { sites, found });
  return found;
}
