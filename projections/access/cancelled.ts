/** Finds the `deny` rules that deny nothing, because `allow` rules match all their traffic. Pure. */
import type { Work } from '../../src/scheduling/slices.ts';
import { outside, regionOf } from '../effect/region.ts';
import type { AccessRuleView, SitesView, Views } from '../views.ts';
import { bitsOfAll, ruleBoxes, type SourcesOf, targetsOf, withSources } from './boxes.ts';
import { type AccessPolicy, type PolicyRule, policyOf } from './policy.ts';

export interface Cancelled {
  readonly deny: AccessRuleView;
  readonly by: readonly AccessRuleView[];
}

/** Of the whole search, which runs in one turn of the event loop. A rule that is left out is not reported. */
const MAX_STEPS = 20_000;

const sourcesOf: SourcesOf = ({ sources }) => bitsOfAll(sources);

/** The keys of the rules that cancel a `deny` together. Empty if some of its traffic is left. */
function* cancelling(allowed: AccessPolicy, deny: PolicyRule): Work<ReadonlySet<string>> {
  const keys = new Set<string>();
  for (const target of targetsOf(deny))
    for (const box of withSources(target, sourcesOf)) {
      yield;
      const allows = yield* ruleBoxes(allowed, box, sourcesOf);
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

const known = new WeakMap<
  readonly AccessRuleView[],
  { readonly sites: string; readonly found: readonly Cancelled[] }
>();

export function cancelledRules(views: Pick<Views, 'accessRules' | 'sites'>): readonly Cancelled[] {
  const [rules, { all, layout }] = [views.accessRules(), views.sites()];
  const sites = JSON.stringify([layout, all.map(({ id, networks }) => [id, networks])]);
  const last = known.get(rules);
  if (last?.sites === sites) return last.found;
  const found: Cancelled[] = [];
  const work = search(rules, views.sites(), found);
  for (let steps = 0; steps < MAX_STEPS && !work.next().done;) steps += 1;
  known.set(rules, { sites, found });
  return found;
}
