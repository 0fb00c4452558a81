/** Who reaches whom in one state, by site. A host without a site is a site of its own. Pure. */

import type { Work } from '../../src/scheduling/slices.ts';
import { groupNameOf } from '../../src/vocabulary/access.ts';
import type { Cidr } from '../../src/vocabulary/brand.ts';
import { networkIndex } from '../../src/vocabulary/net/network-index.ts';
import { destinationOf, isNarrowed, isWithin, overlaps } from '../../src/vocabulary/net/route-choice.ts';
import { INTERNET } from '../../src/vocabulary/sites.ts';
import { endsIn } from '../access/ends.ts';
import { accessPolicy } from '../access/policy.ts';
import { matchesTraffic } from '../desired/precedence.ts';
import { isCarried } from '../desired/relevant.ts';
import { hiddenNetworks, unaddressed } from '../sites/mappings.ts';
import { matchesOf } from '../sites/matches.ts';
import { hasDeparted } from '../sites/view.ts';
import { compareTexts } from '../verdict/spans.ts';
import type { Views } from '../views.ts';
import { underPolicy } from './access-paths.ts';

/** `part`: a rule denies some of the traffic, or the routes take only some clients, networks or ports. */
export type Reach = 'all' | 'part' | 'none';

export interface Matrix {
  /** The names of the sites of each row, and of the column with the same index. */
  readonly groups: string[][];
  /** Adds a last column, for the internet through the hub. */
  readonly has_internet: boolean;
  /** By source, and then by destination. Null from a site to itself. */
  readonly cells: (Reach | null)[][];
}

/** Beyond this number, the branches that no rule and no route singles out share a row. */
const MAX_SINGLE = 12;

export function* matrixOf(views: Views): Work<Matrix> {
  const { all: sites, layout } = views.sites();
  const members = views.peers.list().filter((one) => !hasDeparted(one));
  const siteOf = new Map<string, string>(members.map(({ id, site_id }) => [id, site_id ?? id]));
  const places = [
    ...sites,
    ...members.flatMap(({ id, name, site_id }) =>
      site_id ? [] : { id, name, networks: [] as readonly Cidr[] },
    ),
  ].sort((a, b) => compareTexts(a.name, b.name));
  const services = views.services.list().filter((one) => isCarried(views, one));
  const entering = Map.groupBy(services, ({ source_peer_id }) => siteOf.get(source_peer_id));

  const ends = views.accessRules().flatMap(({ from, to }) => [...from, ...to]);
  const own = services.flatMap(({ id }) =>
    views.routes.ofService(id).filter(({ is_derived }) => !is_derived),
  );
  const named = new Set<unknown>([
    ...[layout?.hub_id, layout?.standby_hub_id, ...ends],
    ...sites.flatMap(({ id, counts_as }) => (counts_as ? id : [])),
    ...services.flatMap((one) =>
      one.connects ? [] : [siteOf.get(one.source_peer_id), siteOf.get(one.target_peer_id)],
    ),
    ...own.flatMap(({ service_id, dest_site_id }) => [
      dest_site_id,
      siteOf.get(views.services.get(service_id)?.source_peer_id ?? ''),
    ]),
  ]);
  const cidrs = [
    ...endsIn(views.sites()).networksOf(ends.filter((end) => end.includes('/') || groupNameOf(end))),
    ...own.flatMap(({ dest_cidr }) => dest_cidr ?? []),
  ];
  const hidden = networkIndex(sites.flatMap(hiddenNetworks));
  const keeping = sites.filter(({ networks }) => networks.some(hidden.overlaps));
  /** By site: the networks of other sites whose clients it drops, because it has the same subnet. */
  const dropped = new Map<string, readonly Cidr[]>(
    sites.map((site) => [site.id, keeping.flatMap((other) => unaddressed(site, other))]),
  );
  const isAlike = ({ id, networks }: (typeof places)[number]): boolean =>
    places.length > MAX_SINGLE &&
    id.startsWith('site_') &&
    entering.has(id) &&
    networks.length > 0 &&
    !named.has(id) &&
    !networks.some(hidden.overlaps) &&
    !networks.some((one) => cidrs.some((cidr) => overlaps(cidr, one)));
  const usesHub = (id: string) => entering.get(id)?.some(({ connects }) => connects?.to_internet) === true;
  const groups = [
    ...Map.groupBy(places, (one) =>
      isAlike(one) ? `${usesHub(one.id)} ${dropped.get(one.id)}` : one.id,
    ).values(),
  ];

  const policy = accessPolicy(views);
  const owners = new Map(sites.flatMap(({ id, networks }) => networks.map((cidr) => [cidr as string, id])));
  const has_internet = places.some(({ id }) => usesHub(id));
  const cells: Matrix['cells'] = [];
  for (const group of groups) {
    const { id: source, networks: clients = [] } = group[0] ?? {};
    const targets = groups.map((one) => one.find(({ id }) => id !== source));
    const wanted = new Set([INTERNET, ...targets.map((one) => one?.id)]);
    /** By destination: the networks that any traffic reaches, each with whether all of it does. */
    const reached = new Map<string | undefined, { readonly cidr: Cidr; readonly isWhole: boolean }[]>();
    for (const service of entering.get(source) ?? [])
      for (const route of matchesOf(views, service.id).filter(matchesTraffic)) {
        const cidr = destinationOf(route) as Cidr;
        const far = owners.get(cidr) ?? siteOf.get(service.target_peer_id);
        const target = service.connects?.to_internet ? INTERNET : far;
        if (!wanted.has(target)) continue;
        const parts = yield* underPolicy(views, policy, route, cidr);
        // The derived rule, which denies the private addresses, is a part of the connection to the internet.
        const denies =
          parts[0]?.deniedBy?.filter((key) => target !== INTERNET || key.startsWith('rule_')) ?? [];
        const isWhole =
          denies.length === 0 &&
          parts[0]?.allowedBy === undefined &&
          !isNarrowed(route) &&
          (route.is_derived === true || route.source_cidr === null);
        if (parts.length > 0) reached.getOrInsert(target, []).push({ cidr, isWhole });
      }
    function cellOf({ id, networks }: { readonly id: string; readonly networks: readonly Cidr[] }): Reach {
      const all = reached.get(id) ?? [];
      const whole = all.flatMap(({ cidr, isWhole }) => (isWhole ? cidr : []));
      const isAll =
        networks.length > 0
          ? networks.every((one) => whole.some((cidr) => isWithin(one, cidr)))
          : whole.length === all.length;
      const lost = dropped.get(id)?.filter((cidr) => clients.some((one) => overlaps(one, cidr))) ?? [];
      const isCut = lost.length > 0 && clients.every((one) => lost.some((cidr) => isWithin(one, cidr)));
      return all.length === 0 || isCut ? 'none' : isAll && lost.length === 0 ? 'all' : 'part';
    }
    cells.push([
      ...targets.map((one) => (one ? cellOf(one) : null)),
      ...(has_internet ? [cellOf({ id: INTERNET, networks: [] })] : []),
    ]);
  }
  return { groups: groups.map((group) => group.map(({ name }) => name)), has_internet, cells };
}
