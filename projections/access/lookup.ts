/** The access rule that decides one connection, for `which`. Pure. */
import type { PeerId } from '../../src/vocabulary/brand.ts';
import { addressHex, familyOf } from '../../src/vocabulary/net/cidr.ts';
import { protocolNumber } from '../../src/vocabulary/net/route-choice.ts';
import type { Question } from '../lookup.ts';
import type { Views } from '../views.ts';
import { EVERYWHERE } from './ends.ts';
import { entryPolicy } from './entry.ts';
import { TO_SITES } from './internet.ts';
import { listedRules, type ShownRule } from './listing.ts';
import { accessPolicy, decidingRule, type PolicyRule } from './policy.ts';

export interface AccessLookup {
  readonly denied: boolean;
  /** Null if no `deny` matches, or if a route is the exception to it. */
  readonly rule: ShownRule | null;
  /** The `deny` that an `allow` or a route overrides. */
  readonly overrides: ShownRule | null;
  /** Rules that may decide otherwise for a source, a protocol or a port that the question omits. */
  readonly others: readonly ShownRule[];
  readonly other_count: number;
}

const MAX_OTHERS = 10;
/** Reserved by IANA, so only a rule for all protocols matches it. */
const NO_PROTOCOL = 255;

/** Undefined if the cluster has no rule. Without a source, the client is any client of the entry. */
export function lookUpAccess(views: Views, entry: PeerId, question: Question): AccessLookup | undefined {
  const policy = accessPolicy(views);
  if (policy.rules.length === 0) return undefined;
  const { protocol, port } = question;
  const family = familyOf(question.destination);
  const destination = addressHex(question.destination);
  const origin = views.peers.get(entry)?.site_id;
  const opening = {
    source: question.source ? addressHex(question.source) : '0'.repeat(destination.length),
    destination,
    traffic: { protocol: protocol ? protocolNumber(protocol, family) : NO_PROTOCOL, port },
    origin,
  };
  const among = (rules: readonly PolicyRule[]) => decidingRule({ ...policy, rules }, opening);
  const deny = among(policy.rules.filter(({ action }) => action === 'deny'));
  const rule = deny && among(policy.rules);
  const denied = rule?.action === 'deny';

  const { sourcesOf } = entryPolicy(policy, views.sites(), origin);
  /** The rule without the conditions that the question leaves open. */
  const loosened = (one: PolicyRule): PolicyRule => ({
    ...one,
    ...(protocol === undefined && { protocol: null }),
    ...(port === undefined && protocol !== 'icmp' && { ports: null }),
    ...(question.source === undefined && sourcesOf(one).length > 0 && { sources: EVERYWHERE }),
  });
  const listed = new Map(listedRules(views).map((one) => [one.key, one]));
  const others = policy.rules
    .filter(({ action }) => (denied ? action === 'allow' : action === 'deny' && rule === undefined))
    .filter((one) => among([loosened(one)]))
    .flatMap(({ key }) => listed.get(key) ?? []);
  return {
    denied,
    rule: (rule && listed.get(rule.key)) ?? null,
    overrides: (deny && !denied && rule?.key !== TO_SITES && listed.get(deny.key)) || null,
    others: others.slice(0, MAX_OTHERS),
    other_count: others.length,
  };
}
