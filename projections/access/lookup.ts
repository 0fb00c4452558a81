/** The access rule that decides one connection, for `which`. Pure. */
import type { Cidr, PeerId, SiteId } from '../../src/vocabulary/brand.ts';
import { addressHex, familyOf, isHexIn } from '../../src/vocabulary/net/cidr.ts';
import { protocolNumber } from '../../src/vocabulary/net/route-choice.ts';
import type { Question } from '../lookup.ts';
import type { Views } from '../views.ts';
import { EVERYWHERE, endsIn } from './ends.ts';
import { entryPolicy } from './entry.ts';
import { TO_SITES } from './internet.ts';
import { listedRules, type ShownRule } from './listing.ts';
import { accessPolicy, decidingRule, type PolicyRule } from './policy.ts';
import { uplinkPolicy } from './uplink.ts';

export interface AccessLookup {
  readonly denied: boolean;
  /** Null if no `deny` matches, or if a route is the exception to it. */
  readonly rule: ShownRule | null;
  /** The `deny` that an `allow` or a route overrides. */
  readonly overrides: ShownRule | null;
  /** The log-only rule that would deny the connection. */
  readonly logged_by?: ShownRule;
  /** Rules that may decide otherwise for a source, a protocol or a port that the question omits. */
  readonly others: readonly ShownRule[];
  readonly other_count: number;
}

const MAX_OTHERS = 10;
/** Reserved by IANA, so only a rule for all protocols matches it. */
const NO_PROTOCOL = 255;

/** The rules for a connection that no route takes. The internet is at one of its ends, or else none applies. */
function policyOnUplink(views: Views, site: SiteId | undefined, { source, destination }: Question) {
  const isPublic = (cidr: Cidr | undefined): boolean =>
    cidr !== undefined && isHexIn(endsIn(views.sites()).networksOf(['internet']), addressHex(cidr));
  const direction = isPublic(destination) ? 'outbound' : isPublic(source) ? 'inbound' : undefined;
  return direction && uplinkPolicy({ rules: views.accessRules(), sites: views.sites() }, site)?.[direction];
}

/** Undefined if no rule can apply. Without a source, the client is any client of the entry. */
export function lookUpAccess(
  views: Views,
  entry: PeerId,
  question: Question,
  isRouted: boolean,
): AccessLookup | undefined {
  const origin = views.peers.get(entry)?.site_id;
  const policy = isRouted ? accessPolicy(views, 'with log-only') : policyOnUplink(views, origin, question);
  if (!policy?.rules.length) return undefined;
  const { protocol, port } = question;
  const family = familyOf(question.destination);
  const destination = addressHex(question.destination);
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
  const logging = denied ? undefined : decidingRule(policy, opening, 'with log-only');

  const sites = views.sites();
  const { sourcesOf } = entryPolicy(
    { ...policy, listed: sites.all.flatMap(({ networks }) => networks) },
    sites,
    origin,
  );
  /** The rule without the conditions that the question leaves open. */
  const loosened = (one: PolicyRule): PolicyRule => ({
    ...one,
    ...(protocol === undefined && { protocol: null }),
    ...(port === undefined && protocol !== 'icmp' && { ports: null }),
    ...(question.source === undefined && sourcesOf(one).length > 0 && { sources: EVERYWHERE }),
  });
  const listed = new Map(listedRules(views).map((one) => [one.key, one]));
  // Only an earlier rule can decide otherwise.
  const first = among(policy.rules);
  const others = policy.rules
    .slice(0, first && policy.rules.indexOf(first))
    .filter(({ action }) => action === (denied ? 'allow' : 'deny'))
    .filter((one) => among([loosened(one)]))
    .flatMap(({ key }) => listed.get(key) ?? []);
  const logged_by = logging?.isLogOnly && listed.get(logging.key);
  return {
    denied,
    rule: (rule && listed.get(rule.key)) ?? null,
    overrides: (deny && !denied && rule?.key !== TO_SITES && listed.get(deny.key)) || null,
    ...(logged_by && { logged_by }),
    others: others.slice(0, MAX_OTHERS),
    other_count: others.length,
  };
}
