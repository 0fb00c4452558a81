/** Resolves the sites and groups of an access rule to networks. Pure. */

import { type AccessEnd, groupNameOf } from '../../src/vocabulary/access.ts';
import type { Cidr, SiteId } from '../../src/vocabulary/brand.ts';
import { withoutNetworks } from '../../src/vocabulary/net/cidr.ts';
import { imageOf } from '../../src/vocabulary/net/mapping.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { membersAt } from '../sites/groups.ts';
import { countsAsBranch } from '../sites/layout.ts';
import { secondPrefixes } from '../sites/mappings.ts';
import type { SitesView, SiteView } from '../views.ts';

export const EVERYWHERE = ['0.0.0.0/0', '::/0'] as Cidr[];
const UNICAST = ['0.0.0.0/0', '2000::/3'];
const NOT_PUBLIC = [
  ...['0.0.0.0/8', '10.0.0.0/8', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16'],
  ...['172.16.0.0/12', '192.168.0.0/16', '224.0.0.0/3'],
];

const without = (network: string, others: readonly string[]) =>
  withoutNetworks(
    network,
    others.filter((other) => other !== network && isWithin(other, network)),
  ) as readonly Cidr[];

function resolver(sites: SitesView) {
  const owned = sites.all.flatMap(({ networks }) => networks);
  const index = networkIndex(owned);
  /** A hub's summary may contain branches, which are no part of the hub. */
  const ownNetworks = (site: SiteView): readonly Cidr[] =>
    site.networks.flatMap((cidr) => {
      if (!index.hasPartOf(cidr)) return cidr;
      return without(
        cidr,
        owned.filter((other) => !site.networks.includes(other)),
      );
    });
  const sitesOf = (end: AccessEnd): readonly SiteView[] =>
    end === 'branches'
      ? sites.all.filter((site) => countsAsBranch(sites.layout?.hub_id, site))
      : [sites.get(end) ?? []].flat();

  const seconds = sites.all.flatMap(secondPrefixes);
  /** A host with a second prefix has two addresses, and a rule for one holds for both. */
  const withTwins = (cidr: Cidr): readonly Cidr[] => [
    cidr,
    ...seconds.flatMap(({ real, seen }) => imageOf(cidr, real, seen) ?? imageOf(cidr, seen, real) ?? []),
  ];

  function resolve(end: AccessEnd): readonly Cidr[] {
    if (end === 'all') return EVERYWHERE;
    if (end === 'internet') return UNICAST.flatMap((range) => without(range, [...NOT_PUBLIC, ...owned]));
    const group = groupNameOf(end);
    if (group)
      return sites.all
        .flatMap(membersAt)
        .flatMap(({ name, cidr }) => (name === group ? withTwins(cidr) : []));
    return end.includes('/') ? withTwins(end as Cidr) : sitesOf(end).flatMap(ownNetworks);
  }

  const known = new Map<string, readonly Cidr[]>();
  return {
    /** Equal lists give the same array. A deleted site has no networks. */
    networksOf(ends: readonly AccessEnd[]): readonly Cidr[] {
      const networks = known.get(ends.join()) ?? [...new Set(ends.flatMap(resolve))];
      known.set(ends.join(), networks);
      return networks;
    },
    sitesOf: (ends: readonly AccessEnd[]): readonly SiteId[] => ends.flatMap(sitesOf).map(({ id }) => id),
  };
}

const resolvers = new WeakMap<SitesView, ReturnType<typeof resolver>>();

export function endsIn(sites: SitesView): ReturnType<typeof resolver> {
  const known = resolvers.get(sites) ?? resolver(sites);
  resolvers.set(sites, known);
  return known;
}

/** Without the deleted sites. */
export const livingEnds = (sites: SitesView, ends: readonly AccessEnd[]): readonly AccessEnd[] =>
  ends.filter((end) => !end.startsWith('site_') || sites.get(end) !== undefined);
