import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import type { PeerId, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { choiceOf, isNarrowed } from '../../src/vocabulary/net/route-choice.ts';
import { namesSites, sitesOfRoute } from '../../src/vocabulary/sites.ts';
import { followsSites, matchesOfRoute, ranked, siteLengthOf } from '../sites/matches.ts';
import { isForInternet } from '../sites/stored-exceptions.ts';
import type { RouteView, Views } from '../views.ts';
import type { HostRoutes, TableRoute } from './contract.ts';
import { encodeChoice } from './engine-choice.ts';
import { classOfRoute } from './firewall.ts';
import { routeText } from './firewall-digest.ts';
import { compareEqualPrefixes, matchesTraffic, matchKey } from './precedence.ts';
import { relevantServices } from './relevant.ts';
import { addressesOf, RouteTableEditor, rowsOf } from './route-table.ts';
import { leadsToAllSites, SiteRoutes } from './site-routes.ts';

type Editor = RouteTableEditor<TableRoute>;
type Change = readonly [key: string, match: RouteView | undefined];

interface IndexedService {
  readonly source: PeerId;
  readonly own: Editor;
  /** The routes of all services with that source. */
  readonly ofSource: Editor;
}

/** The priority decides between the services of one source, so it counts in an exit's digest. */
const exitText = (route: TableRoute): string => `${routeText(route)} ${route.priority} ${route.created_hlc}`;

const toTableRoute = (route: RouteView): TableRoute => ({
  key: route.key,
  number: route.id,
  service_id: route.service_id,
  source_cidr: route.source_cidr,
  dest_cidr: route.dest_cidr,
  addresses: addressesOf(route),
  priority: route.priority,
  created_hlc: route.created_hlc,
  include_local: route.include_local,
  ...(route.include_site !== undefined && { include_site: route.include_site }),
  ...(route.site_length !== undefined && { site_length: route.site_length }),
  ...(namesSites(route) && sitesOfRoute(route)),
  ...(isNarrowed(route) && {
    ...choiceOf(route),
    engine_choice: encodeChoice(route, classOfRoute(route).family),
  }),
});

/**
 * Keeps the route tables of a host current. An append only notes its changes, and `catchUp` works them off. All tables share one
 * object for each route.
 */
export class RouteIndex {
  readonly #views: Views;
  readonly #local: PeerId;
  /** By `matchKey`. */
  readonly #rows = new Map<string, TableRoute>();
  /** The routes that follow the sites, each with the keys of its rows. */
  readonly #following = new Map<
    RouteKey,
    { readonly route: RouteView; readonly keys: ReadonlySet<string> }
  >();
  /** Those of them that exit here and lead to all sites. They have no rows of their own. */
  readonly #sharing = new Map<RouteKey, TableRoute>();
  readonly #siteRoutes = new SiteRoutes();
  readonly #services = new Map<ServiceId, IndexedService>();
  readonly #sources = new Map<PeerId, Editor>();
  readonly #captured: Editor = new RouteTableEditor<TableRoute>({
    textOf: routeText,
    compareRivals: compareEqualPrefixes,
  });
  #exits: HostRoutes['exits'] | undefined;
  #servicesChanged = true;
  /** The networks and gateways by which the rows are ranked. */
  #ranking = '';
  readonly #written: Iterable<RouteKey>[] = [];

  constructor(views: Views, local: PeerId) {
    this.#views = views;
    this.#local = local;
  }

  /** Services, members or sites changed. */
  servicesChanged(): void {
    this.#servicesChanged = true;
  }

  /** Returns the parts that hold one of these routes so far. */
  routesChanged(keys: ReadonlySet<RouteKey>): readonly ('firewall' | 'tproxy')[] {
    this.#written.push(keys);
    // An idle pass of a reconciler costs less than so many lookups.
    if (keys.size > 1_000) return ['firewall', 'tproxy'];
    const services = new Set<ServiceId>();
    for (const key of keys) {
      const row = this.#rows.get(key) ?? this.#following.get(key)?.route;
      if (row !== undefined) services.add(row.service_id);
    }
    return [...services].map((id) =>
      this.#services.get(id)?.source === this.#local ? 'firewall' : 'tproxy',
    );
  }

  /** Returns the tables for the views as they are at its last step. Run one at a time. */
  *catchUp(): Work<HostRoutes> {
    yield* forEachOf(this.#changes(), ([key, route]) => this.#replace(key, route));
    this.#exits ??= this.#exitTables();
    return { captured: this.#captured.table, exits: this.#exits };
  }

  #exitTables(): HostRoutes['exits'] {
    const tables = new Map<ServiceId | PeerId, Editor['table']>();
    const sites = this.#siteRoutes;
    if (this.#sharing.size > 0) sites.follow(this.#views.sites());
    const byService = Map.groupBy(this.#sharing.values(), ({ service_id }) => service_id);
    const bySource = Map.groupBy(
      this.#sharing.values(),
      ({ service_id }) => this.#services.get(service_id)?.source,
    );
    for (const [id, { source, own, ofSource }] of this.#services) {
      if (source === this.#local) continue;
      tables.set(id, sites.extend(id, own.table, byService.get(id) ?? [], source));
      tables.set(source, sites.extend(source, ofSource.table, bySource.get(source) ?? [], source));
    }
    sites.keepOnly(tables);
    return tables;
  }

  /** Each route that may differ from its row, read just before it is used. Ends when nothing is noted. */
  *#changes(): Generator<Change> {
    while (this.#servicesChanged || this.#written.length > 0) {
      if (this.#servicesChanged) yield* this.#followServices();
      for (const keys of this.#written.splice(0))
        for (const key of keys) {
          const route = this.#views.routes.get(key);
          const follows = route !== undefined && followsSites(route);
          if (follows && !this.#following.has(key)) yield [key, undefined];
          if (follows || this.#following.has(key)) yield* this.#followSites(key, follows ? route : undefined);
          if (!follows) yield [key, route && ranked(this.#views.sites(), this.#entryOf(route), route)];
        }
    }
  }

  /** A new network of one site adds one row to each route, and leaves the other rows as they are. */
  *#followSites(key: RouteKey, route: RouteView | undefined): Generator<Change> {
    const before = this.#following.get(key);
    const isOurs = route !== undefined && this.#services.has(route.service_id);
    const shares =
      isOurs && leadsToAllSites(route) && this.#services.get(route.service_id)?.source !== this.#local;
    if (shares || this.#sharing.has(key)) this.#exits = undefined;
    if (!shares) this.#sharing.delete(key);
    else if (before?.route !== route || !this.#sharing.has(key)) this.#sharing.set(key, toTableRoute(route));
    const matches = new Map(
      isOurs && !shares ? matchesOfRoute(this.#views, route).map((one) => [matchKey(one), one]) : [],
    );
    if (isOurs) this.#following.set(key, { route, keys: new Set(matches.keys()) });
    else this.#following.delete(key);
    for (const old of before?.keys ?? []) if (!matches.has(old)) yield [old, undefined];
    const isSame = route !== undefined && before?.route === route && !isForInternet(route);
    for (const [name, match] of matches) {
      const row = isSame ? this.#rows.get(name) : undefined;
      if (row === undefined || row.site_length !== match.site_length) yield [name, match];
    }
  }

  #entryOf({ service_id }: Pick<RouteView, 'service_id'>): PeerId | undefined {
    return this.#services.get(service_id)?.source;
  }

  /** The routes to addresses that have entered or left a network of a site. */
  *#reranked(): Generator<RouteKey> {
    const sites = this.#views.sites();
    const ranking =
      sites.hasTable && sites.layout
        ? sites.all.map(({ gateways, networks }) => `${gateways} ${networks}`).join()
        : '';
    if (ranking === this.#ranking) return;
    this.#ranking = ranking;
    for (const row of [...this.#rows.values()])
      if (!namesSites(row) && row.site_length !== siteLengthOf(sites, this.#entryOf(row), row)) yield row.key;
  }

  *#followServices(): Generator<Change> {
    this.#written.push([...this.#following.keys()], this.#reranked());
    this.#servicesChanged = false;
    this.#exits = undefined;
    const { entries, exits, refusing } = relevantServices(this.#views, this.#local);
    const sources = new Map([...entries, ...exits, ...refusing].map((one) => [one.id, one.source_peer_id]));
    for (const [id, { source, own }] of this.#services) {
      if (sources.get(id) === source) continue;
      for (const { blocks } of own.table) for (const row of rowsOf(blocks)) yield [matchKey(row), undefined];
      this.#services.delete(id);
    }
    const options = { compareRivals: compareEqualPrefixes };
    for (const [id, source] of sources) {
      if (this.#services.has(id)) continue;
      const ofSource =
        this.#sources.get(source) ??
        new RouteTableEditor<TableRoute>(source === this.#local ? options : { ...options, textOf: exitText });
      this.#sources.set(source, ofSource);
      this.#services.set(id, { source, own: new RouteTableEditor<TableRoute>(options), ofSource });
      this.#written.push(this.#keysOf(id));
    }
  }

  *#keysOf(service: ServiceId): Generator<RouteKey> {
    for (const { key } of this.#views.routes.ofService(service)) yield key;
  }

  #replace(key: string, route: RouteView | undefined): void {
    const held = this.#rows.get(key);
    if (held !== undefined) this.#edit('delete', held);
    if (route !== undefined && matchesTraffic(route)) this.#edit('add', toTableRoute(route));
  }

  #edit(verb: 'add' | 'delete', row: TableRoute): void {
    const service = this.#services.get(row.service_id);
    if (service === undefined) return;
    if (verb === 'add') this.#rows.set(matchKey(row), row);
    else this.#rows.delete(matchKey(row));
    service.own[verb](row);
    service.ofSource[verb](row);
    if (service.source !== this.#local) {
      this.#exits = undefined;
      return;
    }
    if (isNarrowed(row)) {
      this.#captured[verb](row);
      return;
    }
    const [before, winner] = [this.#captured.firstLike(row), service.ofSource.firstLike(row)];
    if (before === winner) return;
    if (before !== undefined) this.#captured.delete(before);
    if (winner !== undefined) this.#captured.add(winner);
  }
}
