/**
 * The periods in which traffic went unencrypted because a change of routes or services took it out of a service that enters at this
 * host. The effect of the change (../effect) begins a period. It ends when routes take all of that traffic again.
 */

import type { AnyEvent } from '../../events/envelope.ts';
import type { LogReader } from '../../events/log/contract.ts';
import { ADDS_ROUTE } from '../../events/log/outline.ts';
import { inOrderOfEffect } from '../../events/time/refetched.ts';
import { forEachOf, type Work } from '../../src/scheduling/slices.ts';
import type { Cidr, RouteKey, ServiceId } from '../../src/vocabulary/brand.ts';
import { bitsOf, isCidr } from '../../src/vocabulary/net/cidr.ts';
import { isNarrowed, isWithin } from '../../src/vocabulary/net/route-choice.ts';
import { RELEASE_TYPES, SITE_TYPES } from '../../src/vocabulary/sites.ts';
import { flowsText } from '../../src/vocabulary/text/effect-text.ts';
import { isoTime } from '../../src/vocabulary/time/hlc.ts';
import type { Period } from '../../src/vocabulary/time/period.ts';
import { isOlder } from '../../src/vocabulary/version.ts';
import { coverageOf } from '../desired/local-networks.ts';
import { isPrivate } from '../desired/site-networks.ts';
import { ALL_TRAFFIC, type Box, flowsOf } from '../effect/box.ts';
import { BoxIndex } from '../effect/box-index.ts';
import { effectOf, LIMITS, type Observer } from '../effect/effect.ts';
import { inside, type Region } from '../effect/region.ts';
import { type Routing, routingOf } from '../effect/routing.ts';
import { tableOf, unclaimed } from '../effect/rules.ts';
import { Fold } from '../fold.ts';
import { blockOf } from '../sites/blocked.ts';
import { mappingsOf } from '../sites/mappings.ts';
import type { AuditedPeriod } from './audited-period.ts';
import { servicePages } from './service-events.ts';
import { type Loss, withoutTypos } from './typos.ts';

export type ExposureLog = Pick<LogReader, 'origin' | 'pages' | 'claims' | 'recordedAt'>;

export interface ExposureQuestion {
  /** The ids of all services that have ever entered at this host. Each may take over the traffic of another. */
  readonly entering: ReadonlySet<string>;
  /** The ids of those whose periods are wanted. */
  readonly wanted: ReadonlySet<string>;
  /** Only the traffic to this network counts. */
  readonly network?: Cidr | undefined;
  /**
   * The fix of a typo takes the mistyped network out for good. `fixes` leaves out every lasting period that began with the end of
   * another. `typos` asks for more evidence, and also knows a typo in a new network (typos.ts).
   */
  readonly omits?: 'fixes' | 'typos' | undefined;
}

/** The changes that can take traffic out of a service. A service that loses a member keeps its routes, and has its own cause. */
const REASONS: Readonly<Record<string, string>> = {
  'route.updated': 'a route was changed',
  'route.choice_set': 'a route was changed',
  'route.deleted': 'a route was deleted',
  'service.deleted': 'the service was deleted',
  'service.updated': 'the service got another entry',
  'peer.client_networks_set': "a site's networks were changed",
  'site.layout_set': 'the layout of the sites was changed',
  'site.deleted': 'a site was deleted',
};
const PROTECTS_FROM = '2.0.0';
const CORRECTED = 'until it replaced a network that was probably mistyped';
const OF_ROUTES = [...ADDS_ROUTE, 'route.updated', 'route.choice_set', 'route.deleted'];
/** The number of flows that a period names. */
const MAX_NAMED = 3;
/** The updates of up to so many routes are looked up one by one, which spares reading those of all others. */
const MAX_LOOKUPS = 200;

/** A destination that a route has had. */
type Destination = Box & { readonly key: RouteKey };

interface Exposure {
  readonly period: Period;
  /** The periods that follow each other after one change share this object. */
  readonly change: Omit<Loss, 'periods'> & { readonly cause: AnyEvent };
  /** The number of its parts that still have no route. */
  open: number;
  until: string | null;
}

/** The flows of an exposure that one route has lost. */
interface Part {
  readonly exposure: Exposure;
  regions: readonly Region[];
}

const boxTo = (cidr: string): Box => {
  const dest = bitsOf(cidr);
  return { source: dest.charAt(0), dest, traffic: ALL_TRAFFIC };
};

const serviceOf = ({ entity, data }: AnyEvent): string => ('service_id' in data ? data.service_id : entity);

const isOfSites = ({ type }: AnyEvent): boolean => SITE_TYPES.includes(type);

const mayExpose = ({ type, data }: AnyEvent): boolean =>
  type in REASONS &&
  (type !== 'service.updated' || 'source_peer_id' in data) &&
  (type !== 'route.updated' || 'source_cidr' in data || 'dest_cidr' in data);

const networksIn = ({ data }: AnyEvent): readonly string[] =>
  'client_networks' in data
    ? (data.client_networks ?? [])
    : 'dest_cidr' in data
      ? [data.dest_cidr ?? '']
      : [];

/** The positions of the changes of the sites that take no network away. Comparing the routes of all sites for each would be quadratic. */
function* additionsIn(log: ExposureLog): Work<ReadonlySet<number>> {
  const [siteOf, held] = [new Map<string, string | null>(), new Map<string, readonly string[]>()];
  // The first layout only adds connections.
  const [[first] = []] = log.pages({ types: ['site.layout_set'], limit: 1 });
  const additions = new Set<number>(first && [first.position]);
  for (const page of log.pages({ types: ['peer.site_set', 'peer.client_networks_set'] })) {
    for (const { type, entity, data, position } of page) {
      if (type === 'peer.site_set') siteOf.set(entity, data.site_id);
      if (type !== 'peer.client_networks_set') continue;
      const owners = [entity, siteOf.get(entity) ?? entity];
      const before = owners.flatMap((owner) => held.get(owner) ?? []);
      if (before.every((cidr) => data.client_networks.includes(cidr))) additions.add(position);
      for (const owner of owners) held.set(owner, data.client_networks);
    }
    yield;
  }
  return additions;
}

/** The events of these types, and then the updates that set a route's network. Most updates change only a priority. */
function* withNetworks(log: ExposureLog, types: readonly string[]): Generator<readonly AnyEvent[]> {
  yield* servicePages(log, { types: types.filter((type) => type !== 'route.updated') });
  yield* log.pages({ types: ['route.updated'], setsNetwork: true });
}

/** The routes of the services, each with every destination that it has had. */
function* destinationsOf(log: ExposureLog, { entering, network }: ExposureQuestion) {
  const found: Destination[] = [];
  const ofService = new Map<string, Set<RouteKey>>();
  const following: RouteKey[] = [];
  for (const page of withNetworks(log, ADDS_ROUTE)) {
    for (const event of page) {
      const [service, key] = [serviceOf(event), event.entity as RouteKey];
      const cidr = 'dest_cidr' in event.data ? event.data.dest_cidr : undefined;
      if (cidr === undefined || !entering.has(service)) continue;
      if (event.type === 'route.site_added') following.push(key);
      for (const one of cidr === null ? ['0.0.0.0/0', '::/0'] : [cidr].filter(isCidr))
        found.push({ ...boxTo(one), key });
      ofService.set(service, (ofService.get(service) ?? new Set<RouteKey>()).add(key));
    }
    yield;
  }
  const all = network === undefined ? found : yield* new BoxIndex(found).overlapping(boxTo(network));
  const [index, byKey] = [new BoxIndex(all), Map.groupBy(all, ({ key }) => key)];
  return {
    /** The routes whose traffic an event may change. */
    touchedBy: (event: AnyEvent): readonly RouteKey[] =>
      [
        ...(isOfSites(event) ? following : (ofService.get(event.entity) ?? [event.entity as RouteKey])),
      ].filter((key) => byKey.has(key)),
    /** These routes, and all that may compete with them. */
    *around(keys: Iterable<RouteKey>): Work<ReadonlySet<RouteKey>> {
      const near = new Set<RouteKey>();
      const boxes = new Map([...keys].flatMap((key) => byKey.get(key) ?? []).map((box) => [box.dest, box]));
      for (const box of boxes.values())
        yield* forEachOf(yield* index.overlapping(box), ({ key }) => near.add(key));
      return near;
    },
  };
}

/** The events of each transaction, with the time of its effect. Traffic never meets a state between two of them. */
function* changesOf(log: ExposureLog, pages: () => Iterable<readonly AnyEvent[]>) {
  let change = { events: [] as AnyEvent[], ms: 0 };
  for (const { event, ms } of inOrderOfEffect(log, pages)) {
    if (change.events[0]?.correlation_id !== event.correlation_id) {
      yield change;
      change = { events: [], ms };
    }
    change.events.push(event);
  }
  yield change;
}

function periodOf(
  service_id: string,
  on_failure: Period['on_failure'],
  regions: readonly Region[],
  reason: string,
  isBlocked: boolean,
) {
  const flows = regions.slice(0, MAX_NAMED).map(({ box }) => flowsText(flowsOf(box)));
  const more = regions.length > MAX_NAMED ? ` and ${regions.length - MAX_NAMED} more` : '';
  const hasTcp = regions.some(
    ({ box }) => flowsOf(box).protocols?.some(({ protocol }) => protocol === 'tcp') ?? true,
  );
  return {
    service_id,
    traffic: isBlocked ? 'refused' : 'direct',
    protocols: hasTcp ? 'all' : 'non_tcp',
    cause: 'no_route',
    detail: `${flows.join(', ')}${more}, ${reason}`,
    on_failure,
    destinations: [...new Set(regions.map(({ box }) => flowsOf(box).dest_cidr))],
  } as const;
}

/**
 * Only the routes near a changed one are folded and compared.
 * @param stateTypes the types of events that decide the members and the services
 */
export function* exposuresOf(
  log: ExposureLog,
  question: ExposureQuestion,
  stateTypes: readonly string[],
): Work<readonly AuditedPeriod[]> {
  const { entering, wanted, network } = question;
  const [[siteRoute] = []] = log.pages({ types: ['route.site_added', 'site.services_retired'], limit: 1 });
  const additions = yield* additionsIn(log);
  const isCause = (event: AnyEvent): boolean =>
    mayExpose(event) &&
    !additions.has(event.position) &&
    (isOfSites(event) ? siteRoute !== undefined : wanted.has(serviceOf(event)));
  const causes = new Map<string, AnyEvent>();
  for (const page of withNetworks(log, Object.keys(REASONS))) {
    for (const event of page) if (isCause(event)) causes.set(event.entity, event);
    yield;
  }
  if (causes.size === 0) return [];
  const { touchedBy, around } = yield* destinationsOf(log, question);
  const relevant = yield* around([...causes.values()].flatMap(touchedBy));

  const fold = new Fold(log.claims());
  function routingWith(keys: ReadonlySet<RouteKey>): Routing {
    const routes = Map.groupBy(
      [...keys].flatMap((key) => fold.routes.get(key) ?? []),
      ({ service_id }) => service_id,
    );
    const services = [...routes.keys()].flatMap((id: ServiceId) => fold.services.get(id) ?? []);
    return routingOf({
      peers: fold.peers,
      sites: fold.sites,
      services: { list: () => services.filter(({ source_peer_id }) => source_peer_id === log.origin) },
      routes: { ofService: (id) => routes.get(id) ?? [] },
    });
  }

  const exposures: Exposure[] = [];
  /** By the route that has lost them. */
  const parts = new Map<RouteKey, readonly Part[]>();
  /** The time of the change that first named each network. */
  const named = new Map<string, string>();
  const namedAtOf = ({ box }: Region) => named.get(flowsOf(box).dest_cidr);

  /** The networks that the host goes on protecting without a route (src/desired-state/protected-networks.ts). */
  const remembered = new Set<string>();
  function isBlocked({ box }: Region): boolean {
    const { dest_cidr } = flowsOf(box);
    const protects = !isOlder(fold.peers.get(log.origin)?.agent_version ?? '', PROTECTS_FROM);
    return blockOf(fold, log.origin, dest_cidr) !== undefined || (protects && remembered.has(dest_cidr));
  }

  /** A network that this gateway's site has taken over needs no route. */
  function isOwn({ box }: Region): boolean {
    const { site_id, client_networks = [] } = fold.peers.get(log.origin) ?? {};
    return site_id !== undefined && client_networks.some((one) => one === flowsOf(box).dest_cidr);
  }

  /** One period for the flows that a gateway blocks, and one for the others. */
  function open(
    { service_id, on_failure }: Pick<Period, 'service_id' | 'on_failure'>,
    flows: readonly { readonly key: RouteKey; readonly region: Region }[],
    change: Exposure['change'],
    from: string,
  ): void {
    for (const [blocked, own] of Map.groupBy(flows, ({ region }) => isBlocked(region))) {
      const regions = own.map(({ region }) => region);
      const lapse = periodOf(service_id, on_failure, regions, `after ${REASONS[change.cause.type]}`, blocked);
      const exposure = { period: { ...lapse, from, until: null }, change, open: own.length, until: null };
      exposures.push(exposure);
      for (const { key, region } of own)
        parts.set(key, [...(parts.get(key) ?? []), { exposure, regions: [region] }]);
    }
  }

  /** A release, or another version of the agent, ends a period and begins the next. */
  function followBlocks(time: string): void {
    const all = [...parts].flatMap(([key, some]) => some.map((part) => ({ key, ...part })));
    for (const [exposure, own] of Map.groupBy(all, (part) => part.exposure)) {
      const flows = own.flatMap(({ key, regions }) => regions.map((region) => ({ key, region })));
      if (flows.every(({ region }) => isBlocked(region) === (exposure.period.traffic === 'refused')))
        continue;
      exposure.until = time;
      for (const { key } of own)
        parts.set(key, parts.get(key)?.filter((part) => part.exposure !== exposure) ?? []);
      open(exposure.period, flows, exposure.change, time);
    }
  }

  function* endParts(keys: ReadonlySet<RouteKey>, time: string): Work {
    const table = yield* tableOf(routingWith(keys), coverageOf([]));
    for (const key of keys) {
      const left: Part[] = [];
      for (const part of parts.get(key) ?? []) {
        const regions: Region[] = [];
        for (const region of part.regions)
          if (!isOwn(region)) regions.push(...(yield* unclaimed(table, region)));
        part.regions = regions;
        if (regions.length > 0) left.push(part);
        else if (--part.exposure.open === 0) part.exposure.until = time;
      }
      if (left.length > 0) parts.set(key, left);
      else parts.delete(key);
    }
  }

  /** No host has such an address, so no client sent to it before it had a route. */
  function isSeenPrefix({ box }: Region): boolean {
    const cidr = flowsOf(box).dest_cidr;
    return fold.sites().all.some((site) => mappingsOf(site).some(({ seen }) => isWithin(cidr, seen)));
  }

  function* begin(before: Routing, after: Routing, change: readonly AnyEvent[], from: string): Work {
    const found: Parameters<Observer>[0][] = [];
    const gained: Region[] = [];
    yield* effectOf(before, after, new Map(), LIMITS, (one) => {
      // A site that stops sending its internet traffic through the hub returns to the default of every site.
      const { is_derived, dest_cidr } = one.rules[0]?.route ?? {};
      const wasToInternet = is_derived === true && dest_cidr?.endsWith('/0') === true;
      if (one.kind === 'unencrypted' && !isOwn(one.region) && !wasToInternet) found.push(one);
      if (one.kind === 'carried' && namedAtOf(one.region) === from && !isSeenPrefix(one.region))
        gained.push(one.region);
    });
    const lost: typeof found = [];
    for (const one of found) {
      const region = network === undefined ? one.region : yield* inside(one.region, boxTo(network));
      if (region !== undefined) lost.push({ ...one, region });
    }
    for (const [id, own] of Map.groupBy(lost, ({ rules }) => rules[0]?.service.service.id ?? '')) {
      const cause = change.findLast(
        (event) => isCause(event) && (isOfSites(event) ? wanted.has(id) : serviceOf(event) === id),
      );
      const on_failure = own[0]?.rules[0]?.service.on_failure;
      if (cause === undefined || on_failure === undefined) continue;
      const flows = own.map(({ region, rules }) => ({ key: rules[0]?.route.key as RouteKey, region }));
      for (const {
        region,
        rules: [rule],
      } of own) {
        remembered.delete(flowsOf(region.box).dest_cidr);
        if (on_failure !== 'reject') continue;
        const { dest_cidr = null, dest_site_id } = rule?.route ?? {};
        if (rule && dest_cidr && (dest_site_id || (isPrivate(dest_cidr) && !isNarrowed(rule.route))))
          remembered.add(flowsOf(region.box).dest_cidr);
      }
      const times = new Set(own.map(({ region }) => namedAtOf(region)));
      const [namedAt] = times.size === 1 ? times : [];
      const replacement =
        namedAt === undefined || gained.length === 0
          ? undefined
          : { ...periodOf(id, on_failure, gained, CORRECTED, false), from: namedAt, until: from };
      open(
        { service_id: id, on_failure },
        flows,
        { service_id: id, from, cause, namedAt, replacement },
        from,
      );
    }
  }

  function* relevantPages(): Generator<readonly AnyEvent[]> {
    const isFew = relevant.size <= MAX_LOOKUPS;
    const updates: AnyEvent[] = [];
    for (const entity of isFew ? relevant : [])
      for (const page of log.pages({ entity, types: ['route.updated'] })) updates.push(...page);
    // They have the agent's version.
    for (const page of log.pages({ entity: log.origin, types: ['peer.updated'] })) updates.push(...page);
    updates.sort((a, b) => b.position - a.position);
    const types = new Set([...stateTypes, ...SITE_TYPES, ...OF_ROUTES, ...RELEASE_TYPES]);
    if (isFew) types.delete('route.updated');
    for (const page of log.pages({ types: [...types] })) {
      const events = page.filter(
        ({ type, entity }) => !OF_ROUTES.includes(type) || relevant.has(entity as RouteKey),
      );
      const last = page.at(-1)?.position ?? 0;
      events.push(...updates.splice(updates.findLastIndex(({ position }) => position > last) + 1));
      yield events.sort((a, b) => a.position - b.position);
    }
    yield updates.reverse();
  }
  for (const { events: change, ms } of changesOf(log, relevantPages)) {
    const exposes = change.some(isCause);
    const released = change.flatMap(({ type, data }) =>
      RELEASE_TYPES.includes(type) && 'networks' in data ? data.networks.map(String) : [],
    );
    for (const cidr of released.length > 0 ? remembered : [])
      if (released.some((one) => isWithin(cidr, one))) remembered.delete(cidr);
    const isOfMembers = released.length > 0 || change.some(({ type }) => type.startsWith('peer.'));
    const touched =
      exposes || parts.size > 0
        ? [
            ...change.filter((one) => isOfSites(one) || entering.has(serviceOf(one))).flatMap(touchedBy),
            ...(isOfMembers ? parts.keys() : []),
          ]
        : [];
    const near = yield* around(touched);
    const before = exposes ? routingWith(near) : [];
    yield* forEachOf(change, (event) => fold.apply(event));
    const [first] = change;
    const fresh =
      question.omits === 'typos' ? change.flatMap(networksIn).filter((one) => !named.has(one)) : [];
    if (first === undefined || near.size + fresh.length === 0) continue;
    const time = isoTime(ms);
    for (const cidr of fresh) named.set(cidr, time);
    if (near.size === 0) continue;
    if ([...near].some((key) => parts.has(key))) yield* endParts(near, time);
    if (isOfMembers || change.some(isOfSites)) followBlocks(time);
    if (exposes) yield* begin(before, routingWith(near), change, time);
    yield;
  }
  const periodsOf = (some: readonly Exposure[]): Period[] =>
    some.flatMap(({ period, until }) => (until !== null && until <= period.from ? [] : { ...period, until }));
  if (question.omits === 'typos')
    return withoutTypos(
      [...Map.groupBy(exposures, ({ change }) => change)].map(([one, own]) => ({
        ...one,
        periods: periodsOf(own),
      })),
    );
  const fixes = new Set(
    question.omits ? exposures.map(({ period, until }) => `${period.service_id} ${until}`) : [],
  );
  return periodsOf(exposures).filter(
    (one) => one.until !== null || !fixes.has(`${one.service_id} ${one.from}`),
  );
}
