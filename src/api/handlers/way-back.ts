import { keptSourcesAt } from '../../../projections/desired/kept-sources.ts';
import { hostCidr } from '../../../projections/desired/local-networks.ts';
import { namedExits } from '../../../projections/desired/relevant.ts';
import { matchesOf } from '../../../projections/sites/matches.ts';
import type { ServiceView } from '../../../projections/views.ts';
import { limitedRefusal } from '../../commands/gate.ts';
import { requireService } from '../../commands/services.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { ArcticError } from '../../vocabulary/errors.ts';
import { splitAddress } from '../../vocabulary/net/address.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';
import type { ApiContext, App } from '../context.ts';
import { wayBackCheckAt } from '../mapped-way-back.ts';
import { ServiceParams } from '../schemas/services.ts';
import type { checkWayBack, Server } from '../way-back.ts';

/** A service may have 50,000 routes, and a few servers are enough. */
const MAX_ROUTES = 1_000;

export function wayBackEndpoints(
  app: App,
  { views, identity, traffic, networks, guardFacts, wayBack: host }: ApiContext,
): void {
  /** Requests that overlap share the dials. */
  const running = new Map<ServiceId, ReturnType<typeof checkWayBack>>();

  // The guard drops a packet to a network without a route, and the log would record that as drift.
  const isLost = ({ address }: Server) =>
    guardFacts().lost?.some(({ cidr }) => isWithin(hostCidr(address), cidr));
  const wayBack: typeof host = host && {
    ...host,
    answers: async (server, source) => !isLost(server) && host.answers(server, source),
  };

  const ownSite = () => views.sites().get(views.peers.get(identity.peerId)?.site_id);
  const sharedAddress = () => ownSite()?.shared_address;

  function suspectOf(id: ServiceId): Server | undefined {
    const [address, port] = traffic.stats().services[id]?.timeouts?.destination.split(' port ') ?? [];
    return address === undefined ? undefined : { address, port: Number(port) };
  }

  function destinationsOf({ id }: Pick<ServiceView, 'id'>): string[] {
    const destinations: string[] = [];
    for (const { dest_cidr } of matchesOf(views, id))
      if (dest_cidr !== null && destinations.push(dest_cidr) >= MAX_ROUTES) break;
    return destinations;
  }

  async function check({ id, source_peer_id }: ServiceView): ReturnType<typeof checkWayBack> {
    const destinations = destinationsOf({ id });
    const served = views.services
      .list()
      .filter((one) => one.source_peer_id === source_peer_id && namedExits(one).includes(identity.peerId))
      .flatMap(destinationsOf);
    const clients = keptSourcesAt(views, identity.peerId).sources.get(source_peer_id) ?? [];
    const order = { clients, destinations, served, suspect: suspectOf(id), local: networks() };
    const shared = sharedAddress();
    if (wayBack === undefined) return [];
    // A peer whose uplink is in this host's LAN is no server, and replies to its own clients directly.
    const peers = views.peers.list().map(({ address }) => splitAddress(address).host);
    const neighbours = async () => (await wayBack.neighbours()).filter((one) => !peers.includes(one));
    const checkHere = wayBackCheckAt(ownSite(), views.sites().all);
    if (shared == null) return checkHere({ ...wayBack, neighbours }, order);
    // Servers reply to the gateway that holds the shared address. Its neighbors include the other gateway, which is no server.
    if (!views.peers.get(identity.peerId)?.is_active_gateway) return [];
    const checks = await checkHere({ ...wayBack, neighbours: async () => [] }, order);
    return checks.map((one) =>
      one.server.includes(':') === shared.includes(':') ? { ...one, via: one.via && shared } : one,
    );
  }

  app.get('/v1/services/:id/way-back', { schema: { params: ServiceParams } }, async (request) => {
    const service = requireService(views, request.params.id as ServiceId);
    const { id, name } = service;
    const { site } = request.caller;
    if (site !== undefined && site.id !== service.source_peer_id)
      throw limitedRefusal(views, site.id, 'may check only its own services');
    if (!service.keep_source)
      throw new ArcticError(
        'INVALID_REQUEST',
        `service ${name} needs no return route: it does not use keep_source, so servers reply to the exit's own address.`,
      );
    if (!namedExits(service).includes(identity.peerId))
      throw new ArcticError(
        'INVALID_REQUEST',
        `this host is not an exit of service ${name}. Send the request to one of the service's exits, or name that exit in the X-Arctic-Peer header.`,
      );
    const checks = running.get(id) ?? check(service).finally(() => running.delete(id));
    running.set(id, checks);
    return { checks: await checks, ...(sharedAddress() && { shares_address: true }) };
  });
}
