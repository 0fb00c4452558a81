/** Adds and deletes access rules. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { AccessRuleView, Views } from '../../../projections/views.ts';
import { type AccessTerms, MAX_ACCESS_RULES, termsKey } from '../../vocabulary/access.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { ruleText } from '../../vocabulary/text/access-text.ts';
import type { Decision, DecisionContext } from '../decision.ts';
import { requireChangeable, requireFull } from '../gate.ts';
import { type RuleSettings, requireReason, requireTerms } from './terms.ts';

function requireAuthor(views: Views, context: DecisionContext): void {
  requireChangeable(views, context);
  requireFull(views, context, 'may not change access rules');
}

const termsData = ({ action, from, to, protocol, ports }: AccessTerms) => ({
  action,
  from: [...from],
  to: [...to],
  protocol,
  ports,
});

export const ruleAdded = (
  entity: string,
  number: number,
  rule: AccessTerms & Pick<AccessRuleView, 'reason'>,
): AnyNewEvent => ({
  type: 'access.rule_added',
  entity,
  data: { number, ...termsData(rule), reason: rule.reason },
});

export const ruleDeleted = (rule: AccessRuleView): AnyNewEvent => ({
  type: 'access.rule_deleted',
  entity: rule.key,
  data: termsData(rule),
});

export const newRuleKey = ({ ids }: Pick<DecisionContext, 'ids'>): string => `rule_${ids.ulid()}`;

/** The rules with these terms. Members that are out of contact can each add one. */
export const rulesLike = (views: Views, terms: AccessTerms): readonly AccessRuleView[] =>
  views.accessRules().filter((rule) => termsKey(rule) === termsKey(terms));

export function decideAddRule(
  views: Views,
  settings: RuleSettings,
  context: DecisionContext,
): Decision<null> {
  requireAuthor(views, context);
  const terms = requireTerms(views, settings);
  const reason = requireReason(settings.reason);
  const [same] = rulesLike(views, terms);
  if (same !== undefined)
    throw new ArcticError(
      'ALREADY_EXISTS',
      `access rule ${same.id} already says '${ruleText(same, views.sites().nameOf)}'. Nothing was changed.`,
    );
  if (views.accessRules().length >= MAX_ACCESS_RULES)
    throw new ArcticError(
      'INVALID_REQUEST',
      `the cluster already has the maximum of ${MAX_ACCESS_RULES} access rules. Combine some of them: a rule takes lists of sites, networks and ports.`,
    );
  const rule = { ...terms, reason };
  return { events: [ruleAdded(newRuleKey(context), views.accessNumbers().next, rule)], result: null };
}

/** By number or key. Members that are out of contact can give one number to different rules, and each author remembers it for their own. */
export function requireRule(views: Views, name: string): AccessRuleView {
  const keys = /^\d+$/.test(name) ? views.accessNumbers().meaningsOf(Number(name)) : [name];
  const rules = views.accessRules().filter(({ key }) => keys.includes(key));
  const [rule] = rules;
  if (rule === undefined)
    throw new ArcticError('NOT_FOUND', `there is no access rule ${name}; see: arctic access list`);
  if (keys.length === 1) return rule;
  const choices = rules.map((one) => `${one.key} (${ruleText(one, views.sites().nameOf)})`);
  throw new ArcticError(
    'AMBIGUOUS',
    `access rule ${name} is ambiguous: different hosts gave this number to ${keys.length} rules while they were out of sync. ` +
      `Nothing was changed. Give the ID instead of the number: ${choices.join(' or ')}.`,
  );
}

/** Equal rules are deleted with it, because they would keep it in force. */
export function decideDeleteRule(views: Views, name: string, context: DecisionContext): Decision<null> {
  requireAuthor(views, context);
  return { events: rulesLike(views, requireRule(views, name)).map(ruleDeleted), result: null };
}
