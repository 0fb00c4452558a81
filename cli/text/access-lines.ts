/** The access rules in the answers of `which` and `history`. */

import { reasonSuffix } from '../../events/text/describe.ts';
import { INTERNET_ONLY } from '../../src/vocabulary/access.ts';
import { namedRuleText } from '../../src/vocabulary/text/access-text.ts';
import { utcText } from '../../src/vocabulary/time/moment.ts';
import type { Answer } from '../answers.ts';
import type { AccessRule } from '../client/access-support.ts';
import { authorText, entry } from './story.ts';

type Access = NonNullable<Answer<'GET /v1/which'>['now']['access']>;
type Authored = NonNullable<Access['rule']>;

const titleOf = (rule: AccessRule): string =>
  `${rule.id === null ? (rule.key === INTERNET_ONLY ? '--internet-through hub' : '--branches-reach hub') : `access rule ${rule.id}`}: ${namedRuleText(rule)}`;

/** `access rule 1: deny a -> b`, and below it who added the rule, and why. */
export function ruleLines(
  lead: string,
  rule: Authored,
  columns: number | undefined,
  indent: string,
): string[] {
  const { added, reason } = rule;
  const origin =
    added && `added ${utcText(added.time)} by ${authorText(added)}${reasonSuffix(reason ?? added.reason)}`;
  return [
    entry(`${lead} ${titleOf(rule)}`, columns, indent),
    ...(origin ? [entry(origin, columns, `${indent}  `)] : []),
  ];
}

export function decisionLines(access: Access | undefined, columns: number | undefined): readonly string[] {
  if (access === undefined) return [];
  const { denied, rule, overrides, logged_by, others, other_count } = access;
  const allowed = overrides ? 'Allowed by a route of this branch.' : 'No access rule denies this traffic.';
  return [
    ...(rule ? ruleLines(denied ? 'Denied by' : 'Allowed by', rule, columns, '') : [allowed]),
    ...(overrides ? [entry(`in spite of ${titleOf(overrides)}`, columns)] : []),
    ...(logged_by ? [entry(`It would be denied by ${titleOf(logged_by)}`, columns, '')] : []),
    ...(others.length === 0 ? [] : ['Rules for a part of it; query with --from, --protocol and --port:']),
    ...others.map((other) => entry(titleOf(other), columns)),
    ...(other_count > others.length ? [`  ... and ${other_count - others.length} more`] : []),
  ];
}
