/** The words that events, the API and the command line share about access rules. */
import type { Cidr, SiteId } from './brand.ts';
import type { Choice } from './net/route-choice.ts';

/** A `block` beats an `allow`, and an `allow` beats a `deny`. */
export const ACCESS_ACTIONS = ['allow', 'deny', 'block'] as const;
export type AccessAction = (typeof ACCESS_ACTIONS)[number];

/** `all`: every address. `branches`: every site except the head office. `internet`: the public addresses that no site has. */
export const ACCESS_GROUPS = ['all', 'branches', 'internet'] as const;
export type AccessGroup = (typeof ACCESS_GROUPS)[number];

export const GROUP_NAME = '[a-z][a-z0-9_-]{0,31}';
/** The networks that have this name at any site. */
export type NetworkGroup = `group:${string}`;
export const groupNameOf = (end: string): string | undefined =>
  end.startsWith('group:') ? end.slice(6) : undefined;

/** One item of a rule's `from` or `to`. A single address is a network with the full prefix length. */
export type AccessEnd = AccessGroup | NetworkGroup | SiteId | Cidr;

/** The new connections that a rule matches, and its action. */
export interface AccessTerms extends Pick<Choice, 'protocol' | 'ports'> {
  readonly action: AccessAction;
  readonly from: readonly AccessEnd[];
  readonly to: readonly AccessEnd[];
  /** The rule refuses nothing, and the access log shows what it would refuse. */
  readonly log_only?: true;
  /** In UTC. */
  readonly expires_at?: string;
}

/** Without a rule's key, number and reason. */
export const termsOf = ({ action, from, to, protocol, ports, log_only, expires_at }: AccessTerms) => ({
  ...{ action, from: [...from], to: [...to], protocol, ports },
  ...(log_only && { log_only }),
  ...(expires_at !== undefined && { expires_at }),
});

export const hasExpired = ({ expires_at }: Pick<AccessTerms, 'expires_at'>, now: number): boolean =>
  expires_at !== undefined && Date.parse(expires_at) <= now;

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
  const { action, from, to, protocol, ports, log_only, expires_at } = terms;
  const key =
    keys.get(terms) ??
    [action, from.toSorted(), to.toSorted(), protocol, ports, log_only, expires_at].join(' ');
  keys.set(terms, key);
  return key;
}
