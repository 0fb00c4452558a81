/**
 * The rules for the traffic that a site's gateway forwards to and from its own uplink. Only a `deny` or `block` that names `internet`
 * holds there, so `deny --from all --to all` cuts no office off the internet. Every `allow` is an exception. Pure.
 */

import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';
import { imageOf } from '../../src/vocabulary/net/mapping.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { hiddenAt, mappingsOf } from '../sites/mappings.ts';
import type { AccessPolicy, PolicyRule } from './contract.ts';
import { EVERYWHERE, endsIn } from './ends.ts';
import { type PolicyInput, resolveRule, withAction } from './policy.ts';

export type Direction = 'outbound' | 'inbound';
export type UplinkPolicy = Readonly<Record<Direction, AccessPolicy>>;

/** Undefined if no rule restricts an uplink. It includes the rules that only log. */
export function uplinkPolicy(
  { rules, sites }: Pick<PolicyInput, 'rules' | 'sites'>,
  site: SiteId | undefined,
): UplinkPolicy | undefined {
  const restricts = rules.filter(
    ({ action, from, to }) => action !== 'allow' && [...from, ...to].includes('internet'),
  );
  if (site === undefined || restricts.length === 0) return undefined;
  const { networksOf, sitesOf } = endsIn(sites);
  const internet = networksOf(['internet']);
  const { overlaps } = networkIndex(internet);
  const [mappings, isHidden] = [mappingsOf(sites.get(site)), hiddenAt(sites.get(site))];
  /** On its own uplink, a host of a mapped network has its real address. */
  const withReal = (networks: readonly Cidr[]): readonly Cidr[] =>
    mappings.length === 0
      ? networks
      : [
          ...networks.filter((cidr) => !isHidden(cidr)),
          ...networks.flatMap((cidr) =>
            mappings.flatMap(({ real, seen }) => imageOf(cidr, seen, real) ?? []),
          ),
        ];

  function policyFor(direction: Direction): AccessPolicy {
    const [near, far] = direction === 'outbound' ? (['from', 'to'] as const) : (['to', 'from'] as const);
    const own = restricts.filter((rule) => rule[far].includes('internet'));
    const allows =
      own.length === 0
        ? []
        : withAction(rules, 'allow').filter((rule) => networksOf(rule[far]).some(overlaps));
    const resolved = [...withAction(own, 'block'), ...allows, ...withAction(own, 'deny')].map(
      (rule): PolicyRule => {
        const { publicSources: _, ...terms } = resolveRule(sites, rule);
        // Every host behind the gateway belongs to its site, also one with a delegated IPv6 prefix.
        const hosts = sitesOf(rule[near]).includes(site as SiteId)
          ? EVERYWHERE
          : withReal(networksOf(rule[near]));
        const outside = rule.action === 'allow' ? networksOf(rule[far]) : internet;
        const [sources, destinations] = direction === 'outbound' ? [hosts, outside] : [outside, hosts];
        return { ...terms, sources, origins: [], destinations };
      },
    );
    return { rules: resolved, listed: [] };
  }
  return { outbound: policyFor('outbound'), inbound: policyFor('inbound') };
}
