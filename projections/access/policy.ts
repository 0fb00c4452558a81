/**
 * The access policy: a new connection passes unless a `deny` matches it and no `allow` does. It concerns the traffic that a route or
 * the interface of a service takes, whether the service then carries it or not. Pure.
 */
import { type AccessTerms, BRANCHES_APART } from '../../src/vocabulary/access.ts';
import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';
import { isHexIn, withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { type Traffic, takesTraffic } from '../../src/vocabulary/net/route-choice.ts';
import { ALL_SITES } from '../../src/vocabulary/sites.ts';
import { commonParts } from '../desired/guarded-routes.ts';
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

/** An operator's route from a branch to a network of another branch, or to a part of one. A wider route is no exception. */
function* exceptions({ sites, routes }: PolicyInput): Iterable<PolicyRule> {
  const { networksOf } = endsIn(sites);
  const apart = networkIndex(networksOf(['branches']));
  const branches = sites.all.filter(({ id }) => id !== sites.layout?.hub_id);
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

export function policyOf(input: PolicyInput): AccessPolicy {
  const { networksOf, sitesOf } = endsIn(input.sites);
  const resolve = ({ key, action, protocol, ports, from, to }: PolicyInput['rules'][number]): PolicyRule => ({
    key,
    action,
    protocol,
    ports,
    sources: networksOf(from),
    origins: sitesOf(from),
    destinations: networksOf(to),
  });
  const stored = input.rules.map(resolve);
  const derived =
    input.sites.layout?.branches_reach === 'hub' ? [...exceptions(input), resolve(KEEP_BRANCHES_APART)] : [];
  const internetOnly = [...internetOnlyPolicy(input.sites, input.routes)];
  const isWide = (at: number): boolean =>
    internetOnly.length > 0 &&
    ['all', 'internet'].some((group) => input.rules[at]?.to.some((end) => end === group));
  const wide = stored.filter(({ action }, at) => action === 'allow' && isWide(at));
  return {
    rules: [
      ...stored.filter(({ action }, at) => action === 'allow' && !isWide(at)),
      ...(wide.length > 0 ? withoutExceptions(internetOnly) : []),
      ...wide,
      ...stored.filter(({ action }) => action === 'deny'),
      ...derived,
      ...internetOnly,
    ],
    listed: input.sites.all.flatMap(({ networks }) => networks),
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

export const accessPolicy = (views: Views): AccessPolicy =>
  policyOf({
    rules: views.accessRules(),
    sites: views.sites(),
    routes: () =>
      views.services.list().map((service) => operatorsRoutes(service, views.routes.ofService(service.id))),
  });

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
export function decidingRule({ rules, listed }: AccessPolicy, opening: Opening): PolicyRule | undefined {
  const { source, destination, traffic, isForged = false } = opening;
  const { origin, shownAs = source } = isForged || !isHexIn(listed, source) ? opening : {};
  const family = source.length === 8 ? 'ipv4' : 'ipv6';
  return rules.find(
    (rule) =>
      !(isForged && rule.action === 'allow') &&
      takesTraffic(rule, family, traffic) &&
      isHexIn(rule.destinations, destination) &&
      ([source, shownAs].some((one) => isHexIn(rule.sources, one)) ||
        (origin !== undefined && rule.origins.includes(origin))),
  );
}
