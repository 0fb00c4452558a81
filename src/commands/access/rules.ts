/** Adds and deletes access rules. */

import type { AnyNewEvent } from '../../../events/envelope.ts';
import type { AccessRuleView, Views } from '../../../projections/views.ts';
import {
  type AccessTerms,
  groupNameOf,
  hasExpired,
  MAX_ACCESS_RULES,
  termsKey,
  termsOf,
} from '../../vocabulary/access.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { ruleText } from '../../vocabulary/text/access-text.ts';
import { isoTime } from '../../vocabulary/time/hlc.ts';
import { utcText } from '../../vocabulary/time/moment.ts';
import type { Decision, DecisionContext } from '../decision.ts';
import { requireChangeable, requireFull } from '../gate.ts';
import { invalid } from '../sites/lookup.ts';
import { type RuleSettings, requireReason, requireTerms } from './terms.ts';

function requireAuthor(views: Views, context: DecisionContext): void {
  requireChangeable(views, context);
  requireFull(views, context, 'may not change access rules');
}

/** Members of 1.11 read only the other rules, which an operator can therefore change during an upgrade. */
const isExtended = ({ action, from, to, log_only, expires_at }: AccessTerms): boolean =>
  action === 'block' || log_only === true || expires_at !== undefined || [...from, ...to].some(groupNameOf);

export const ruleAdded = (
  entity: string,
  number: number,
  rule: AccessTerms & Pick<AccessRuleView, 'reason'>,
): AnyNewEvent =>
  ({
    type: isExtended(rule) ? 'access.extended_rule_added' : 'access.rule_added',
    entity,
    data: { number, ...termsOf(rule), reason: rule.reason },
  }) as AnyNewEvent;

export const ruleDeleted = (rule: AccessRuleView): AnyNewEvent =>
  ({
    type: isExtended(rule) ? 'access.extended_rule_deleted' : 'access.rule_deleted',
    entity: rule.key,
    data: termsOf(rule),
  }) as AnyNewEvent;

/** Records the end of the rules that have expired. Each host has ended them by its own clock. */
export const expiryEvents = (views: Views, now: number): readonly AnyNewEvent[] =>
  views
    .accessNumbers()
    .expiring()
    .filter((rule) => hasExpired(rule, now))
    .map((rule) => ({ type: 'access.rule_expired', entity: rule.key, data: termsOf(rule) }));

export const newRuleKey = ({ ids }: Pick<DecisionContext, 'ids'>): string => `rule_${ids.ulid()}`;

/** The rules with these terms. Members that are out of contact can each add one. */
export const rulesLike = (views: Views, terms: AccessTerms): readonly AccessRuleView[] =>
  views.accessRules().filter((rule) => termsKey(rule) === termsKey(terms));

/** The result is the new rule. It takes the place of the rule `replaces`. The caller decides whether it must have an effect. */
export function decideAddRule(
  views: Views,
  settings: RuleSettings & { readonly replaces?: string | undefined },
  context: DecisionContext,
): Decision<AccessRuleView> {
  requireAuthor(views, context);
  const terms = requireTerms(views, settings, context.now);
  if (hasExpired(terms, context.now))
    throw invalid(
      '/expires',
      `the rule would end at ${utcText(terms.expires_at ?? '')}, which has passed. Give a later time, or a duration such as 2h.`,
    );
  const replaced =
    settings.replaces === undefined ? [] : rulesLike(views, requireRule(views, settings.replaces));
  const reason = requireReason(settings.reason) ?? replaced[0]?.reason ?? null;
  const same = rulesLike(views, terms).find((rule) => !replaced.includes(rule));
  if (same !== undefined)
    throw new ArcticError(
      'ALREADY_EXISTS',
      `access rule ${same.id} already says '${ruleText(same, views.sites().nameOf)}'. Nothing was changed.`,
    );
  if (views.accessRules().length - replaced.length >= MAX_ACCESS_RULES)
    throw new ArcticError(
      'INVALID_REQUEST',
      `the cluster already has the maximum of ${MAX_ACCESS_RULES} access rules. Combine some of them: a rule takes lists of sites, networks and ports.`,
    );
  const rule = {
    ...terms,
    key: newRuleKey(context),
    id: views.accessNumbers().next,
    reason,
    created_at: isoTime(context.now),
  };
  return { events: [ruleAdded(rule.key, rule.id, rule), ...replaced.map(ruleDeleted)], result: rule };
}

/** Replaces a log-only rule with one that refuses. */
export function decideEnforceRule(
  views: Views,
  name: string,
  context: DecisionContext,
): Decision<AccessRuleView> {
  requireAuthor(views, context);
  const rule = requireRule(views, name);
  const { log_only, ...terms } = termsOf(rule);
  if (!log_only)
    throw new ArcticError(
      'INVALID_REQUEST',
      `access rule ${rule.id} is in force already. Nothing was changed.`,
    );
  const ended = rulesLike(views, rule).map(ruleDeleted);
  const [same] = rulesLike(views, terms);
  const made = {
    ...terms,
    key: newRuleKey(context),
    id: views.accessNumbers().next,
    reason: rule.reason,
    created_at: isoTime(context.now),
  };
  return { events: same ? ended : [ruleAdded(made.key, made.id, made), ...ended], result: same ?? made };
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
    `access rule ${name} is ambiguous: different hosts gave this number to ${keys.length} rules while they were out of sync` +
      `${rules.length < keys.length ? ', and you might mean a deleted one' : ''}. ` +
      `Nothing was changed. Give the ID instead of the number: ${choices.join(' or ')}.`,
  );
}

/** Equal rules are deleted with it, because they would keep it in force. */
export function decideDeleteRule(views: Views, name: string, context: DecisionContext): Decision<null> {
  requireAuthor(views, context);
  return { events: rulesLike(views, requireRule(views, name)).map(ruleDeleted), result: null };
}
