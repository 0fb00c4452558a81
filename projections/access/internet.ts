/**
 * The route of a site whose internet traffic takes the hub also takes every private address that no site has. One derived rule denies
 * those, so they reach neither the branch's uplink nor the hub's other networks. The hub applies it too. Pure.
 */
import { type AccessTerms, INTERNET_ONLY } from '../../src/vocabulary/access.ts';
import type { Cidr, PeerId } from '../../src/vocabulary/brand.ts';
import { withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import { isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { hubsOf } from '../sites/layout.ts';
import { matchesAmong } from '../sites/matches.ts';
import { sitesBehindHub, tableOf } from '../sites/table.ts';
import type { RouteView, SitesView } from '../views.ts';
import type { PolicyRule } from './contract.ts';
import { EVERYWHERE, endsIn } from './ends.ts';

const PRIVATE = ['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'];
/** Those of Azure and Oracle. The other clouds use private addresses, or link-local ones, which no wide route takes. */
const METADATA_SERVERS = ['168.63.129.16/32', '192.0.0.192/32'];

/** The key of the exception for the sites' networks. Subtracting those would cut each range into dozens of parts for each network. */
export const TO_SITES = 'to-sites';

/** Undefined if no site has the setting. The sites' networks and the operators' routes are exceptions to it. */
export function internetOnlyRule(sites: SitesView): (AccessTerms & { readonly key: string }) | undefined {
  const from = sitesBehindHub(sites).map(({ id }) => id);
  if (from.length === 0) return undefined;
  // A guest network may have a public IPv6 prefix.
  const local = hubsOf(sites.layout)
    .flatMap((id) => sites.get(id)?.local_networks ?? [])
    .filter((cidr) => !PRIVATE.some((range) => isWithin(cidr, range)));
  const to = [...new Set([...PRIVATE, ...METADATA_SERVERS, ...local])] as Cidr[];
  return { key: INTERNET_ONLY, action: 'deny', from, to, protocol: null, ports: null };
}

/** The exceptions, and then the rule. They come last in the policy, so an exception overrides no other rule. */
export function* internetOnlyPolicy(
  sites: SitesView,
  routes: () => Iterable<readonly [entry: PeerId, routes: readonly RouteView[]]>,
): Iterable<PolicyRule> {
  const rule = internetOnlyRule(sites);
  if (rule === undefined) return;
  const [{ networksOf, sitesOf }, table] = [endsIn(sites), tableOf(sites)];
  const denied = rule.to as readonly Cidr[];
  for (const [entry, all] of routes()) {
    const site = table.siteOf(entry)?.id;
    if (site === undefined || !rule.from.includes(site)) continue;
    const own = all.filter(({ dest_site_id }) => dest_site_id == null);
    for (const route of matchesAmong(own, { sites: () => sites }, entry)) {
      const { key, source_cidr, dest_cidr, protocol = null, ports = null, except_cidrs = [] } = route;
      const reached = dest_cidr === null ? EVERYWHERE : [dest_cidr];
      if (!reached.some((cidr) => denied.some((one) => overlaps(one, cidr)))) continue;
      yield {
        ...{ key, action: 'allow', protocol, ports },
        sources: source_cidr === null ? networksOf([site]) : [source_cidr],
        origins: source_cidr === null ? [site] : [],
        destinations: reached.flatMap(
          (cidr) =>
            withoutNetworks(
              cidr,
              except_cidrs.filter((one) => isWithin(one, cidr)),
            ) as readonly Cidr[],
        ),
      };
    }
  }
  const clients = {
    protocol: null,
    ports: null,
    sources: networksOf(rule.from),
    origins: sitesOf(rule.from),
  };
  yield { ...clients, key: TO_SITES, action: 'allow', destinations: table.networks };
  yield { ...clients, key: rule.key, action: 'deny', destinations: denied };
}

/** The part of the rule that has no exception. It precedes an `allow` to `all` or `internet`, which would open the hub's guests by accident. */
export function withoutExceptions(policy: readonly PolicyRule[]): readonly PolicyRule[] {
  const opened = policy.flatMap(({ action, destinations }) => (action === 'allow' ? destinations : []));
  const rest = (cidr: Cidr) =>
    opened.some((one) => isWithin(cidr, one))
      ? []
      : (withoutNetworks(
          cidr,
          opened.filter((one) => isWithin(one, cidr)),
        ) as readonly Cidr[]);
  return policy
    .filter(({ action }) => action === 'deny')
    .map((rule) => ({ ...rule, destinations: rule.destinations.flatMap(rest) }));
}
