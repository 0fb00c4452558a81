/** The service for the other direction: it carries the traffic that the far site begins. */

import type { ServiceId } from '../../events/brand.ts';
import type { AnyNewEvent } from '../../events/envelope.ts';
import { ArcticError } from '../../events/errors.ts';
import { prefixLength, widerNetworks, withoutNetworks } from '../../events/net/cidr.ts';
import { choiceText, destinationOf, isNarrowed, isWithin } from '../../events/net/route-choice.ts';
import { addedValues } from '../../events/service-settings.ts';
import { isPause, type Work } from '../../events/slices.ts';
import { matchesTraffic } from '../../projections/desired/precedence.ts';
import { clientNetworks } from '../../projections/desired/site-networks.ts';
import type { PeerView, RouteView, ServiceView, Views } from '../../projections/views.ts';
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
  const given = command.client_cidrs?.map((text, i) => networkCidr(text, `/client_cidrs/${i}`));
  const exit = views.peers.get(service.target_peer_id);
  const own =
    exit && service.source_peer_id === context.localPeer ? clientNetworks(context.networks ?? [], exit) : [];
  const wanted = yield* mirroredRoutes(
    views,
    service,
    given,
    views.peers.get(service.source_peer_id)?.client_networks ?? own,
  );

  const name = command.name ?? reverseName(views, service);
  let reverse: ServiceView | undefined;
  let lacking = wanted;
  for (const other of views.services.list().filter((one) => isOpposite(one, service))) {
    const rest = yield* uncovered(views, other.id, wanted);
    const isBetter = command.name === undefined && rest.length < lacking.length;
    if (isBetter || (other.name === name && rest.length <= lacking.length))
      [reverse, lacking] = [other, rest];
  }
  if (reverse !== undefined) {
    const added = lacking.length > 0 && (yield* decideAddRoutes(views, reverse.id, lacking, context));
    const granted = reverse.keep_source ? serversAsClients(exit, lacking) : [];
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
  const granted = keep_source ? serversAsClients(exit, wanted) : [];
  yield* staged.staging(granted);
  const created = decideCreateService(
    staged.views,
    { name, ...ends, ...settings, requires_interface: fully_transparent },
    context,
  );
  yield* staged.staging(created.events);
  const added = yield* decideAddRoutes(staged.views, created.result, wanted, context);
  return { events: [...created.events, ...added.events, ...granted], result: created.result };
}

/** The servers of a service are the clients of its reverse, so their networks join the exit's client networks. */
function serversAsClients(exit: PeerView | undefined, routes: readonly Mirrored[]): readonly AnyNewEvent[] {
  const known = exit?.client_networks ?? [];
  const lacking = routes.flatMap(({ source_cidr: cidr }) =>
    cidr === null || known.some((one) => isWithin(cidr, one)) ? [] : cidr,
  );
  return exit === undefined ? [] : clientNetworkEvents(exit, [...known, ...lacking]);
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

/** Ports are those of the servers, and say nothing of the traffic that a server begins. Exceptions become gaps in the source. */
function mirror(route: RouteView, clients: readonly string[]): readonly Mirrored[] {
  const protocols = route.protocol ? [route.protocol] : route.ports ? (['tcp', 'udp'] as const) : [null];
  const senders = clients.flatMap((client) => {
    const source = route.source_cidr ?? (route.dest_cidr?.includes(':') ? '::/0' : '0.0.0.0/0');
    return isWithin(client, source) ? [client] : isWithin(source, client) ? [source] : [];
  });
  return withoutNetworks(destinationOf(route), route.except_cidrs ?? []).flatMap((far) =>
    senders.flatMap((dest_cidr) =>
      protocols.map((protocol) => ({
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
  const routes = views.routes.ofService(service.id).filter(matchesTraffic);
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
        .some((other) => !isNarrowed(other) || choiceText(other) === choiceText(route)),
    );
    if (!isTaken) rest.push(route);
  }
  return rest;
}
