/** The words that events, the API and the command line share about access rules. */
import type { Cidr, SiteId } from './brand.ts';
import type { Choice } from './net/route-choice.ts';

export const ACCESS_ACTIONS = ['allow', 'deny'] as const;
export type AccessAction = (typeof ACCESS_ACTIONS)[number];

/** `all`: every address. `branches`: every site except the hub. `internet`: the public addresses that no site has. */
export const ACCESS_GROUPS = ['all', 'branches', 'internet'] as const;
export type AccessGroup = (typeof ACCESS_GROUPS)[number];

/** One item of a rule's `from` or `to`. A single address is a network with the full prefix length. */
export type AccessEnd = AccessGroup | SiteId | Cidr;

/** The new connections that a rule matches, and its action. */
export interface AccessTerms extends Pick<Choice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly AccessEnd[];
  readonly to: readonly AccessEnd[];
}

/** The key of the rule that `branches_reach: hub` stands for. A route that is an exception to it has the route's key. */
export const BRANCHES_APART = 'branches-apart';

/** The key of the rule that keeps private addresses out of the internet traffic that sites send through the hub. */
export const INTERNET_ONLY = 'internet-only';

/** Of `from`, and of `to`. */
export const MAX_ACCESS_ENDS = 64;
export const MAX_ACCESS_RULES = 2_000;

export const isAccessGroup = (text: string): text is AccessGroup => ACCESS_GROUPS.some((one) => one === text);

const keys = new WeakMap<AccessTerms, string>();

/** Equal for two rules that differ only in the order of their lists. */
export function termsKey(terms: AccessTerms): string {
  const { action, from, to, protocol, ports } = terms;
  const key = keys.get(terms) ?? [action, from.toSorted(), to.toSorted(), protocol, ports].join(' ');
  keys.set(terms, key);
  return key;
}
