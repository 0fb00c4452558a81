/** Finds the event that caused a difference in a derived row. No event writes such a row, so an unclear cause stays unnamed. */

import { ADDS_ROUTE } from '../../events/log/outline.ts';
import type { PeerId, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { CHOICE_FIELDS } from '../../src/vocabulary/net/route-choice.ts';
import { namesSites } from '../../src/vocabulary/sites.ts';
import { namedExits } from '../desired/relevant.ts';
import { compareStamps } from '../folds/stamp.ts';
import { matchesOf } from '../sites/matches.ts';
import type { RouteView, Views } from '../views.ts';
import { type Author, type Authors, earliest, latest } from './authors.ts';
import { type ComparedItem, pairOf } from './items.ts';

const CREATIONS: readonly string[] = [...ADDS_ROUTE, 'service.created'];
const DELETIONS: readonly string[] = ['route.deleted', 'service.deleted'];
const TRAFFIC_FIELDS = ['source_cidr', 'dest_cidr', ...CHOICE_FIELDS];
const END_FIELDS = ['source_peer_id', 'target_peer_id', 'fallback_peer_ids'];

const networksIn = (value: unknown): readonly string[] =>
  JSON.stringify(value ?? null).match(/[\da-f:.]+\/\d+/g) ?? [];

const inOneOf = (a: readonly string[], b: readonly string[]): readonly string[] => {
  const [left, right] = [new Set(a), new Set(b)];
  return [...a.filter((one) => !right.has(one)), ...b.filter((one) => !left.has(one))];
};

/** By network, the last event that gave it to a site or took it away. Each such event has the site's whole list. */
function networkAuthors(
  { networkChanges }: Authors,
  earlier: Views,
  later: Views,
): ReadonlyMap<string, Author> {
  const siteOf = new Map(
    [earlier, later].flatMap((views) =>
      views.sites().all.flatMap(({ id, gateways }) => gateways.map((peer) => [peer, id] as const)),
    ),
  );
  const held = new Map<string, readonly string[]>();
  const authors = new Map<string, Author>();
  for (const event of networkChanges.toSorted(compareStamps)) {
    const peer = event.entity as PeerId;
    const site = siteOf.get(peer);
    const before =
      held.get(site ?? peer) ??
      earlier.sites().get(site)?.networks ??
      earlier.peers.get(peer)?.client_networks ??
      [];
    for (const cidr of inOneOf(before, event.data.client_networks)) authors.set(cidr, event);
    held.set(site ?? peer, event.data.client_networks);
  }
  const [was = [], is = []] = [earlier, later].map((views) => [
    ...views.sites().all.flatMap(({ id, networks }) => networks.map((cidr) => `${id} ${cidr}`)),
    ...views.peers
      .list()
      .flatMap(({ id, client_networks = [] }) => client_networks.map((cidr) => `${id} ${cidr}`)),
  ]);
  // A network that came and went again explains nothing.
  const moved = new Set(networksIn(inOneOf(was, is)));
  return new Map([...authors].filter(([cidr]) => moved.has(cidr)));
}

export type Causes = ReturnType<typeof createCauses>;

export function createCauses(authors: Authors, earlier: Views, later: Views) {
  const states = [earlier, later];
  const byNetwork = networkAuthors(authors, earlier, later);
  const matches = new Map<string, ReadonlyMap<string, readonly RouteView[]>>();
  const present = (all: readonly (Author | undefined)[]): Author[] => all.flatMap((one) => one ?? []);
  const ofNetworks = (cidrs: readonly string[]): Author[] =>
    present(cidrs.map((cidr) => byNetwork.get(cidr)));

  /** The number of nodes in a license sets a peer aside, or brings it back. */
  function membership(peer: string): Author | undefined {
    const [was, is] = states.map((views) => views.peers.get(peer as PeerId)?.membership);
    if (was === is) return undefined;
    const byLicense = [was, is].includes('set_aside') ? authors.behind(['any license'], 'last') : undefined;
    return authors.behind([`membership of ${peer}`], 'last') ?? byLicense;
  }

  function sourcesOf({ behind, derived }: ComparedItem) {
    const { services = [], pair } = derived ?? {};
    const [service = ''] = services;
    if (pair !== undefined && !matches.has(service))
      matches.set(
        service,
        Map.groupBy(
          states.flatMap((views) => matchesOf(views, service as ServiceId)),
          pairOf,
        ),
      );
    const routes =
      pair === undefined ? behind : (matches.get(service)?.get(pair) ?? []).map(({ key }) => key);
    const ends = services
      .flatMap((id) => states.flatMap((views) => views.services.get(id as ServiceId) ?? []))
      .flatMap((one) => [one.source_peer_id, ...namedExits(one)]);
    const followsSites = routes.some((key) =>
      states.some((views) => {
        const route = views.routes.get(key as RouteKey);
        return route === undefined ? false : namesSites(route);
      }),
    );
    const own = [...routes, ...routes.map((key) => `settings of ${key}`), ...services];
    const wider =
      routes.length > 0
        ? followsSites
          ? ['sites']
          : []
        : [...services.map((id) => `routes of ${id}`), 'sites'];
    return { routes, services, ends, followsSites, own, wider };
  }

  /** A connection is named after its gateway and its far site, unless an operator has named it. */
  function naming(id: string): Author | undefined {
    const { source_peer_id: entry, connects } = later.services.get(id as ServiceId) ?? {};
    if (entry === undefined || connects === undefined) return undefined;
    const renamed = [entry, connects.to_site_id].filter((end) => {
      const [was, is] = states.map(
        (views) => views.peers.get(end as PeerId)?.name ?? views.sites().nameOf(end),
      );
      return was !== is;
    });
    const writers = present(renamed.map((end) => authors.writer([end], 'name')));
    return authors.writer([id], 'name') ?? (writers.length > 0 ? writers.reduce(latest) : undefined);
  }

  return {
    membership,
    naming,
    /** Of a row that exists at one moment only. It begins with the last of its conditions, and ends with the first. */
    ofRow(item: ComparedItem, isMade: boolean): Author | undefined {
      const { routes, services, ends, followsSites, own, wider } = sourcesOf(item);
      const pick = (all: readonly Author[], last: boolean) =>
        all.length > 0 ? all.reduce(last ? latest : earliest) : undefined;
      function lifeOf(key: string, fields: readonly string[]): Author | undefined {
        const event = authors.behind([key], isMade ? 'first' : 'last');
        if ((isMade ? CREATIONS : DELETIONS).includes(event?.type ?? '')) return event;
        return pick(present(fields.map((field) => authors.writer([key], field))), true);
      }
      const conditions = present([
        // Any one of several routes, or of the services of a tunnel, is enough for the row.
        pick(present(routes.map((key) => lifeOf(key, TRAFFIC_FIELDS))), !isMade),
        pick(present(services.map((id) => lifeOf(id, END_FIELDS))), !isMade),
        ...ends.map(membership),
        ...(followsSites ? ofNetworks(networksIn([item.row['source_cidr'], item.row['dest_cidr']])) : []),
      ]);
      const setting =
        item.projection === 'interfaces' ? authors.writer(services, 'requires_interface') : undefined;
      return pick(present([...conditions, setting]), isMade) ?? authors.sole([...own, ...wider, ...ends]);
    },
    /** Of a field of a row that exists at both moments. */
    ofField(item: ComparedItem, field: string, before: unknown, after: unknown): Author | undefined {
      const { services, ends, own, wider } = sourcesOf(item);
      const written = authors.writer(own, field);
      if (written !== undefined) return written;
      if (services.length === 0) return authors.sole(['any service']);
      const cidrs = inOneOf(networksIn(before), networksIn(after));
      if (cidrs.length === 0) return authors.writer(ends, field) ?? authors.sole([...own, ...wider, ...ends]);
      const moved = ofNetworks(cidrs);
      return moved.length > 0 ? moved.reduce(latest) : authors.sole(wider);
    },
  };
}
