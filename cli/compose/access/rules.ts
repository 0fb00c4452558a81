/** Checks the `access` section of a file, and reports each fault at its place. */

import { requireReason, requireTerms } from '../../../src/commands/access/terms.ts';
import {
  type AccessTerms,
  isAccessGroup,
  MAX_ACCESS_RULES,
  termsKey,
} from '../../../src/vocabulary/access.ts';
import { checkAddresses } from '../../../src/vocabulary/net/cidr.ts';
import { attempt, type Refuse, refuseTwice } from '../checks.ts';
import type { Range } from '../diagnostic.ts';
import type { Placed } from '../reader.ts';
import { type RuleSite, type RuleSpec, ruleSpecOf, sitesFor } from './spec.ts';

export interface ParsedRule {
  readonly at: Range;
  readonly action?: Placed<AccessTerms['action']>;
  readonly from?: Placed<readonly string[]>;
  readonly to?: Placed<readonly string[]>;
  readonly protocol?: Placed<NonNullable<AccessTerms['protocol']>>;
  readonly ports?: Placed<readonly string[]>;
  readonly log_only?: Placed<boolean>;
  readonly expires?: Placed<string> | undefined;
  readonly reason?: Placed<string> | undefined;
}

/** A file without `sites` may name those of the cluster, which the plan checks. */
function namedSites(rules: readonly ParsedRule[]): readonly RuleSite[] {
  const ends = new Set(rules.flatMap(({ from, to }) => [...(from?.value ?? []), ...(to?.value ?? [])]));
  return [...ends]
    .filter((end) => !isAccessGroup(end) && checkAddresses(end) === undefined)
    .map((name) => ({ name }));
}

export function checkAccess(
  rules: readonly ParsedRule[],
  listed: readonly RuleSite[] | undefined,
  refuse: Refuse,
): readonly RuleSpec[] {
  const sites = sitesFor(listed ?? namedSites(rules));
  const seen = new Map<string, string>();
  const excess = rules[MAX_ACCESS_RULES];
  if (excess) refuse(excess.at, `access has at most ${MAX_ACCESS_RULES} rules`);
  return rules.flatMap((rule, index) => {
    const { action, from, to, protocol, ports } = rule;
    if (!action || !from || !to) return [];
    const given = { action: action.value, from: from.value, to: to.value, protocol: protocol?.value };
    const decide = () => {
      const limits = {
        ports: ports?.value.join(),
        log_only: rule.log_only?.value,
        expires: rule.expires?.value,
      };
      const terms = requireTerms({ sites: () => sites }, { ...given, ...limits });
      refuseTwice(
        seen,
        termsKey(terms),
        `access[${index}]`,
        rule.at,
        (first) => `this rule repeats ${first}`,
        refuse,
      );
      const spec = ruleSpecOf(sites, { ...terms, reason: null }) as RuleSpec;
      return { ...spec, reason: rule.reason && requireReason(rule.reason.value) };
    };
    return attempt(rule.at, refuse, decide, (field) => rule[field as 'from']?.at) ?? [];
  });
}
