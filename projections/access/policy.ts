/**
 * The access policy: `block` beats `allow`, `allow` beats `deny`, and a new connection that matches no rule passes. It concerns the traffic
 * that a route or the interface of a service takes, whether the service then carries it or not. uplink.ts adds a site's own uplink. Pure.
 */

import { type AccessTerms, BRANCHES_APART } from '../../src/vocabulary/access.ts';
import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';
import { isHexIn, withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { type Traffic, takesTraffic } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { commonParts } from '../desired/guarded-routes.ts';
import { countsAsBranch, hubsOf } from '../sites/layout.ts';
import { matchesAmong } from '../sites/matches.ts';
import { sitesBehindHub } from '../sites/table.ts';
import type { RouteView, ServiceView, SitesView, Views } from '../views.ts';
import type { AccessPolicy, PolicyRule } from './contract.ts';
import { endsIn } from './ends.ts';
import { internetOnlyPolicy, withoutExceptions } from './internet.ts';

export type { AccessPolicy, PolicyRule };

/** A part of the views, so that compose can stage it. */
export interface PolicyInput {
  readonly rules: readonly (AccessTerms & { readonly key: string })[];
  readonly sites: SitesView;
  /** Each entry's routes. They are read only if `dependsOnRoutes`. */
  readonly routes: () => Iterable<
    readonly [entry: ServiceView['source_peer_id'], routes: readonly RouteView[]]
  >;
}

/** The sites that `branches_reach: hub` keeps apart. The stored services of 1.11 kept the standby apart too. */
function keptApart({ all, layout, hasTable }: SitesView) {
  const hubs = hubsOf(layout).slice(0, hasTable ? 2 : 1);
  return all.filter((site) => !hubs.includes(site.id) && countsAsBranch(layout?.hub_id, site));
}

/** An operator's route from a branch to a network of another branch, or to a part of one. A wider route is no exception. */
function* exceptions({ sites, routes }: PolicyInput): Iterable<PolicyRule> {
  const { networksOf } = endsIn(sites);
  const branches = keptApart(sites);
  const apart = networkIndex(networksOf(branches.map(({ id }) => id)));
  const siteOf = new Map(branches.flatMap(({ id, gateways }) => gateways.map((peer) => [peer, id])));
  for (const [entry, all] of routes()) {
    const site = siteOf.get(entry);
    if (site === undefined) continue;
    const own = all.filter(({ dest_site_id }) => dest_site_id !== ALL_SITES);
    for (const route of matchesAmong(own, { sites: () => sites }, entry)) {
      const { key, source_cidr, dest_cidr, protocol = null, ports = null, except_cidrs = [] } = route;
      if (dest_cidr === null || !apart.covers(dest_cidr)) continue;
      const clients = networksOf([site]);
      yield {
        key,
        action: 'allow',
        protocol,
        ports,
        sources: source_cidr === null ? clients : commonParts(clients, [source_cidr]),
        origins: source_cidr === null ? [site] : [],
        destinations: withoutNetworks(dest_cidr, except_cidrs) as readonly Cidr[],
      };
    }
  }
}

/** Routes are exceptions to the derived rules. */
export const dependsOnRoutes = (sites: SitesView): boolean =>
  sites.layout?.branches_reach === 'hub' || sitesBehindHub(sites).length > 0;

type StoredRule = PolicyInput['rules'][number];

export function resolveRule(
  sites: SitesView,
  { key, action, protocol, ports, from, to, log_only }: StoredRule,
): PolicyRule {
  const { networksOf, sitesOf } = endsIn(sites);
  return {
    key,
    action: action === 'allow' ? 'allow' : 'deny',
    ...(log_only && { isLogOnly: true }),
    protocol,
    ports,
    sources: networksOf(from),
    ...(from.includes('internet') && { publicSources: networksOf(['internet']) }),
    origins: sitesOf(from),
    destinations: networksOf(to),
  };
}

/** The rules with this action, and then those that only log. */
export const withAction = (
  rules: readonly StoredRule[],
  wanted: StoredRule['action'],
): readonly StoredRule[] =>
  rules
    .filter(({ action }) => action === wanted)
    .sort((a, b) => Number(a.log_only ?? 0) - Number(b.log_only ?? 0));

export function policyOf(input: PolicyInput, logOnly?: 'with log-only'): AccessPolicy {
  const { sites } = input;
  const stored = input.rules.filter(({ log_only }) => logOnly || !log_only);
  const resolve = (rules: readonly StoredRule[]) => rules.map((rule) => resolveRule(sites, rule));
  const apart = sites.layout?.branches_reach === 'hub' ? keptApart(sites).map(({ id }) => id) : undefined;
  const internetOnly = [...internetOnlyPolicy(sites, input.routes)];
  const isWide = ({ to }: StoredRule): boolean =>
    internetOnly.length > 0 && (to.includes('all') || to.includes('internet'));
  const allows = withAction(stored, 'allow');
  const wide = allows.filter(isWide);
  return {
    rules: [
      ...resolve(withAction(stored, 'block')),
      ...resolve(allows.filter((rule) => !isWide(rule))),
      ...(wide.length > 0 ? withoutExceptions(internetOnly) : []),
      ...resolve(wide),
      ...resolve(withAction(stored, 'deny')),
      ...(apart
        ? [...exceptions(input), resolveRule(sites, { ...KEEP_BRANCHES_APART, from: apart, to: apart })]
        : []),
      ...internetOnly,
    ],
    listed: sites.all.flatMap(({ networks }) => networks),
  };
}

/** The rule that `branches_reach: hub` stands for. */
export const KEEP_BRANCHES_APART = {
  key: BRANCHES_APART,
  action: 'deny',
  from: ['branches'],
  to: ['branches'],
  protocol: null,
  ports: null,
} as const satisfies PolicyInput['rules'][number];

/** A service's entry, and its routes without the one that connects the sites. A direct link permits nothing. */
export const operatorsRoutes = (
  { source_peer_id, site_link }: Pick<ServiceView, 'source_peer_id' | 'site_link'>,
  routes: readonly RouteView[],
) =>
  [
    source_peer_id,
    site_link || routes[0]?.is_derived
      ? routes.filter((one) => !one.is_derived && one.dest_site_id !== (site_link ?? ''))
      : routes,
  ] as const;

export const accessPolicy = (views: Views, logOnly?: 'with log-only'): AccessPolicy =>
  policyOf(
    {
      rules: views.accessRules(),
      sites: views.sites(),
      routes: () =>
        views.services.list().map((service) => operatorsRoutes(service, views.routes.ofService(service.id))),
    },
    logOnly,
  );

/** The first packet of a connection. The addresses are in hex. */
export interface Opening {
  readonly source: string;
  readonly destination: string;
  readonly traffic: Traffic;
  /** The site of its entry. */
  readonly origin?: SiteId | undefined;
  /** A gateway's own program has this address at the exit. It counts too, unless the source is in a site's list. */
  readonly shownAs?: string | undefined;
  /** A limited member has shown an address of another site, so no `allow` matches it. */
  readonly isForged?: boolean;
}

/** The connection passes unless the result is a `deny`. */
export function decidingRule(
  { rules, listed }: AccessPolicy,
  opening: Opening,
  logOnly?: 'with log-only',
): PolicyRule | undefined {
  const { source, destination, traffic, isForged = false } = opening;
  const { origin, shownAs } = isForged || !isHexIn(listed, source) ? opening : {};
  const family = source.length === 8 ? 'ipv4' : 'ipv6';
  return rules.find(
    (rule) =>
      (logOnly || !rule.isLogOnly) &&
      !(isForged && rule.action === 'allow') &&
      takesTraffic(rule, family, traffic) &&
      isHexIn(rule.destinations, destination) &&
      ((isHexIn(rule.sources, source) && !(shownAs && isHexIn(rule.publicSources, source))) ||
        (shownAs !== undefined && isHexIn(rule.sources, shownAs)) ||
        (origin !== undefined && rule.origins.includes(origin))),
  );
}
