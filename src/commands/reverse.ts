/** The service for the other direction: it carries the traffic that the far site begins. */

import type { AnyNewEvent } from '../../events/envelope.ts';
import { matchesTraffic } from '../../projections/desired/precedence.ts';
import { clientNetworks } from '../../projections/desired/segments.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import { ownedNetworks, ownersIn } from '../../projections/sites/ownership.ts';
import { connectionOf } from '../../projections/sites/stored-connections.ts';
import type { RouteView, ServiceView, Views } from '../../projections/views.ts';
import { isPause, type Work } from '../scheduling/slices.ts';
import type { ServiceId } from '../vocabulary/brand.ts';
import { ArcticError } from '../vocabulary/errors.ts';
import { prefixLength, widerNetworks, withoutNetworks } from '../vocabulary/net/cidr.ts';
import { choiceText, destinationOf, isNarrowed, isWithin, overlaps } from '../vocabulary/net/route-choice.ts';
import { addedValues } from '../vocabulary/service-settings.ts';
import { namesSites } from '../vocabulary/sites.ts';
import { shellWord } from '../vocabulary/text/shell-word.ts';
import { networkCidr } from './cidr.ts';
import { clientNetworkEvents } from './client-networks.ts';
import type { Decision, DecisionContext } from './decision.ts';
import { requireChangeable } from './gate.ts';
import { decideAddRoutes, type RouteSettings } from './routes.ts';
import { decideCreateService, requireService } from './services.ts';
import { stageViews } from './staged-views.ts';

export interface ReverseCommand {
  readonly name?: string;
  readonly client_cidrs?: readonly string[];
}

type Mirrored = RouteSettings & { readonly source_cidr: string | null; readonly dest_cidr: string };

/** As many as one request may add. */
const MOST_ROUTES = 10_000;
const CATCH_ALL_PRIORITY = 0;
const NAME_LENGTH = 63;

/** Makes the reverse of a service, or adds the routes that it lacks. The result is its id. */
export function* decideReverseService(
  views: Views,
  id: ServiceId,
  command: ReverseCommand,
  context: DecisionContext,
): Work<Decision<ServiceId>> {
  requireChangeable(views, context);
  const service = requireService(views, id);
  if (connectionOf(views, service))
    throw new ArcticError(
      'INVALID_REQUEST',
      `service ${service.name} needs no reverse: it connects sites, which have both directions.`,
    );
  const given = command.client_cidrs?.map((text, i) => networkCidr(text, `/client_cidrs/${i}`));
  const exit = views.peers.get(service.target_peer_id);
  const own =
    exit && service.source_peer_id === context.localPeer ? clientNetworks(context.networks ?? [], exit) : [];
  const entry = views.peers.get(service.source_peer_id);
  const toSite = given ? undefined : mirroredBySite(views, service);
  const wanted = toSite ? [] : yield* mirroredRoutes(views, service, given, entry?.client_networks ?? own);
  let catchAlls = service.keep_source && service.on_failure === 'reject' ? fromAnySource(wanted) : [];

  const name = command.name ?? reverseName(views, service);
  let reverse: ServiceView | undefined;
  let lacking = wanted;
  const lacksSite = ({ id }: ServiceView) =>
    toSite?.filter(
      ({ dest_site, protocol }) =>
        !views.routes
          .withPrefixes(id, null, null)
          .some((one) => one.dest_site_id === dest_site && (!isNarrowed(one) || one.protocol === protocol)),
    ) ?? [];
  for (const other of views.services.list().filter((one) => isOpposite(one, service))) {
    const rest = yield* uncovered(views, other.id, wanted);
    catchAlls = yield* uncovered(views, other.id, catchAlls);
    const isBetter =
      command.name === undefined &&
      (toSite
        ? !connectionOf(views, other) && lacksSite(other).length < toSite.length
        : rest.length < lacking.length);
    if (isBetter || (other.name === name && rest.length <= lacking.length))
      [reverse, lacking] = [other, rest];
  }
  if (reverse !== undefined) {
    const routes = [...lacksSite(reverse), ...lacking, ...(reverse.keep_source ? catchAlls : [])];
    const added = routes.length > 0 && (yield* decideAddRoutes(views, reverse.id, routes, context));
    const granted = reverse.keep_source ? serversAsClients(views, service, lacking, context) : [];
    return { events: [...(added ? added.events : []), ...granted], result: reverse.id };
  }

  const { transport_type, bandwidth_limit_mbps, on_failure, fully_transparent, keep_source } = service;
  // The fallback exits belong to one direction.
  const { fallback_peer_ids: _, ...inherited } = addedValues(service);
  const settings = {
    transport_type,
    bandwidth_limit_mbps,
    on_failure,
    fully_transparent,
    ...inherited,
  };
  const ends = { source_peer_id: service.target_peer_id, target_peer_id: service.source_peer_id };
  const staged = stageViews(views);
  const granted = keep_source ? serversAsClients(views, service, wanted, context) : [];
  yield* staged.staging(granted);
  const created = decideCreateService(
    staged.views,
    { name, ...ends, ...settings, requires_interface: fully_transparent },
    context,
  );
  yield* staged.staging(created.events);
  const added = yield* decideAddRoutes(
    staged.views,
    created.result,
    [...(toSite ?? []), ...wanted, ...catchAlls],
    context,
  );
  return { events: [...created.events, ...added.events, ...granted], result: created.result };
}

/**
 * Routes that name the servers miss the exit's own programs and the sites behind it, whose packets would leave unencrypted or be
 * dropped. These routes take them, and every other route wins over them. The exit's client networks still limit the sources.
 */
function fromAnySource(routes: readonly Mirrored[]): readonly Mirrored[] {
  const alike = Map.groupBy(routes, ({ dest_cidr, protocol }) => `${dest_cidr} ${protocol}`);
  return [...alike.values()].flatMap(([first, ...more]) =>
    first && [first, ...more].every(({ source_cidr }) => source_cidr)
      ? { ...first, source_cidr: null, priority: CATCH_ALL_PRIORITY }
      : [],
  );
}

/**
 * The servers of a service are the clients of its reverse, so their networks join the exit's client networks. Of a destination that
 * includes other sites, the exit gets only its own LANs. A site's networks change only when an operator names them.
 */
function serversAsClients(
  views: Views,
  service: ServiceView,
  routes: readonly Mirrored[],
  context: DecisionContext,
): readonly AnyNewEvent[] {
  const [entry, exit] = [service.source_peer_id, service.target_peer_id].map((id) => views.peers.get(id));
  if (entry === undefined || exit === undefined || exit.site_id !== undefined) return [];
  const known = exit.client_networks ?? [];
  const others = ownedNetworks(ownersIn(views).filter(({ id }) => id !== exit.id));
  const lans = exit.id === context.localPeer ? clientNetworks(context.networks ?? [], entry) : [];
  const lacking = [...new Set(routes.flatMap(({ source_cidr }) => source_cidr ?? []))].flatMap((cidr) => {
    const other = others.find((one) => overlaps(one.cidr, cidr));
    if (other === undefined) return cidr;
    if (isWithin(cidr, other.cidr) || known.some((one) => overlaps(one, cidr))) return [];
    const own = lans.filter((lan) => isWithin(lan, cidr));
    if (own.length > 0) return own;
    throw new ArcticError(
      'INVALID_REQUEST',
      `cannot reverse service ${service.name}: its destination ${cidr} includes ${other.cidr} of ${other.owner.name}, so Arctic does not know ` +
        `which part is at ${exit.name}. First run on a full member: arctic peers update ${shellWord(exit.name)} --client-networks CIDR,...`,
    );
  });
  return clientNetworkEvents(exit, [
    ...known,
    ...lacking.filter((cidr) => !known.some((one) => isWithin(cidr, one))),
  ]);
}

const isOpposite = (one: ServiceView, other: ServiceView): boolean =>
  one.source_peer_id === other.target_peer_id && one.target_peer_id === other.source_peer_id;

/** `sydney-london` gives `london-sydney`. */
function reverseName({ peers }: Views, { name, source_peer_id, target_peer_id }: ServiceView): string {
  const [entry, exit] = [source_peer_id, target_peer_id].map((id) => peers.get(id)?.name);
  const suffix = '-reverse';
  return name === `${entry}-${exit}`
    ? `${exit}-${entry}`
    : name.slice(0, NAME_LENGTH - suffix.length) + suffix;
}

/** If all routes lead from a site to the exit's site, their reverse names the entry's site, and so follows its networks. */
function mirroredBySite(views: Views, service: ServiceView): readonly RouteSettings[] | undefined {
  const [from, to] = [service.source_peer_id, service.target_peer_id].map(
    (id) => views.peers.get(id)?.site_id,
  );
  const routes = views.routes.ofService(service.id);
  const isWhole = (route: RouteView): boolean =>
    route.dest_site_id === to &&
    route.source_cidr === null &&
    (route.source_site_id ?? from) === from &&
    !route.except_cidrs?.length;
  if (!service.keep_source || !from || !to || routes.length === 0 || !routes.every(isWhole)) return undefined;
  const mirrored = routes.flatMap((route) =>
    protocolsOf(route).map(
      (protocol) => [protocol, { priority: route.priority, dest_site: from, protocol }] as const,
    ),
  );
  return [...new Map(mirrored).values()];
}

const protocolsOf = ({ protocol, ports }: RouteView) =>
  protocol ? [protocol] : ports ? (['tcp', 'udp'] as const) : [null];

/** Ports are those of the servers, and say nothing of the traffic that a server begins. Exceptions become gaps in the source. */
function mirror(route: RouteView, clients: readonly string[]): readonly Mirrored[] {
  const senders = clients.flatMap((client) => {
    const source = route.source_cidr ?? (route.dest_cidr?.includes(':') ? '::/0' : '0.0.0.0/0');
    return isWithin(client, source) ? [client] : isWithin(source, client) ? [source] : [];
  });
  return withoutNetworks(destinationOf(route), route.except_cidrs ?? []).flatMap((far) =>
    senders.flatMap((dest_cidr) =>
      protocolsOf(route).map((protocol) => ({
        priority: route.priority,
        source_cidr: prefixLength(far) === 0 ? null : far,
        dest_cidr,
        protocol,
      })),
    ),
  );
}

function* mirroredRoutes(
  views: Views,
  service: ServiceView,
  given: readonly string[] | undefined,
  local: readonly string[],
): Work<readonly Mirrored[]> {
  const refusal = (why: string, pointer?: string) =>
    new ArcticError(
      'INVALID_REQUEST',
      `cannot reverse service ${service.name}: ${why}`,
      pointer === undefined ? [] : [{ pointer, message: "needs the clients' networks" }],
    );
  const routes = matchesOf(views, service.id).filter(matchesTraffic);
  if (routes.length === 0) throw refusal("it has no route. Add one with 'arctic routes add'.");
  const mirrored = new Map<string, Mirrored>();
  for (const route of routes) {
    const { source_cidr } = route;
    const clients =
      given ?? (source_cidr === null || prefixLength(source_cidr) === 0 ? local : [source_cidr]);
    if (clients.length === 0)
      throw refusal(
        `route ${route.id} has no source network, so Arctic does not know where the clients are. Give the clients' networks with --client-cidr.`,
        '/client_cidrs',
      );
    for (const one of mirror(route, clients))
      mirrored.set(`${one.source_cidr} ${one.dest_cidr} ${one.protocol}`, one);
    if (mirrored.size > MOST_ROUTES)
      throw refusal(
        `it would need more than ${MOST_ROUTES} routes. Create the reverse service manually, with broader routes.`,
      );
    yield;
  }
  if (mirrored.size > 0) return [...mirrored.values()];
  throw refusal(
    `none of its routes matches traffic from ${(given ?? local).join(', ')}. Give the clients' networks with --client-cidr.`,
  );
}

/** The routes whose traffic the service does not take yet. */
function* uncovered(views: Views, id: ServiceId, routes: readonly Mirrored[]): Work<readonly Mirrored[]> {
  const rest: Mirrored[] = [];
  for (const [index, route] of routes.entries()) {
    if (isPause(index)) yield;
    const isTaken = [route.dest_cidr, ...widerNetworks(route.dest_cidr)].some((dest) =>
      [route.source_cidr, null]
        .flatMap((source) => views.routes.withPrefixes(id, source, dest))
        .filter((other) => other.source_cidr === route.source_cidr || other.priority !== CATCH_ALL_PRIORITY)
        .some(
          (other) => !namesSites(other) && (!isNarrowed(other) || choiceText(other) === choiceText(route)),
        ),
    );
    if (!isTaken) rest.push(route);
  }
  return rest;
}
