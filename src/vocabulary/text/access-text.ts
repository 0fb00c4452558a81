/** Access rules in words. */

import { type AccessAction, BRANCHES_APART, INTERNET_ONLY } from '../access.ts';
import { type AnyChoice, choiceSuffix } from '../net/route-choice.ts';

export interface WordedRule extends Pick<AnyChoice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly string[];
  readonly to: readonly string[];
}

/** A single address loses its prefix length. */
export const endText = (end: string): string => end.replace(/^([\d.]+)\/32$|^([\da-f:]+)\/128$/, '$1$2');

/** `deny paris, lyon -> 10.2.0.9 (TCP 443)`. */
export function ruleText(
  { action, from, to, protocol, ports }: WordedRule,
  nameOf: (id: string) => string | undefined = () => undefined,
): string {
  const side = (ends: readonly string[]): string =>
    ends.map((end) => (end.startsWith('site_') && nameOf(end)) || endText(end)).join(', ');
  return `${action} ${side(from)} -> ${side(to)}${choiceSuffix({ protocol, ports })}`;
}

/** The same for a rule of an answer. */
export const namedRuleText = (
  rule: WordedRule & { readonly from_names: readonly string[]; readonly to_names: readonly string[] },
): string => ruleText({ ...rule, from: rule.from_names, to: rule.to_names });

/** `access rule 3`, or `access rules 3, 4`. Long lists are cut. */
export function ruleNumbersText(numbers: readonly number[]): string {
  const more = numbers.length > 10 ? ` and ${numbers.length - 10} more` : '';
  return `access rule${numbers.length === 1 ? '' : 's'} ${numbers.slice(0, 10).join(', ')}${more}`;
}

/** Why traffic is rejected. */
export function denialText({ id, key }: { readonly id: number | null; readonly key: string }): string {
  if (key === BRANCHES_APART) return 'branches reach only the hub';
  if (key === INTERNET_ONLY) return 'no site has this private address';
  return id === null ? 'denied by a new access rule' : `denied by access rule ${id}`;
}
