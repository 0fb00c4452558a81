/** Finds networks that the address routes of two-way services have left out. Pure. */

import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { matchesTraffic } from '../../projections/desired/precedence.ts';
import { isCarried } from '../../projections/desired/relevant.ts';
import { matchesOf } from '../../projections/sites/matches.ts';
import type { ServiceView, Views } from '../../projections/views.ts';
import type { HubGap, ReverseGap, RouteGaps } from '../health/facts.ts';
import type { PeerId } from '../vocabulary/brand.ts';
import type { Deviation } from '../vocabulary/deviation.ts';
import { type Bits, bitsOf, cidrOfBits } from '../vocabulary/net/cidr.ts';
import { destinationOf } from '../vocabulary/net/route-choice.ts';
import { namesSites } from '../vocabulary/sites.ts';

/** The search runs with every health check, and compares routes in pairs. Beyond this many, a host's routes are not searched. */
const MAX_ROUTES = 500;

interface Host {
  readonly id: PeerId;
  readonly networks: readonly LocalNetwork[];
  readonly deviations: readonly Deviation[];
}

interface Row {
  readonly service: ServiceView;
  readonly priority: number;
  readonly source: Bits;
  readonly dest: Bits;
}

/** The routes of the services that begin at a peer. */
type RoutesAt = (entry: PeerId) => readonly Row[];

const overlap = (a: Bits, b: Bits): boolean => a.startsWith(b) || b.startsWith(a);
const hostBits = (address: string): Bits => bitsOf(`${address}/${address.includes(':') ? 128 : 32}`);
const clientsOf = ({ peers }: Views, id: PeerId) => (peers.get(id)?.client_networks ?? []).map(bitsOf);
const nameOf = ({ peers }: Views, id: PeerId): string => peers.get(id)?.name ?? id;
const towards = (rows: readonly Row[], exit: PeerId) =>
  rows.filter((row) => row.service.target_peer_id === exit);

function rowsOf(views: Views, services: readonly ServiceView[]): readonly Row[] {
  if (services.reduce((sum, { id }) => sum + views.routes.countOf(id), 0) > MAX_ROUTES) return [];
  return services.flatMap((service) =>
    matchesOf(views, service.id)
      .filter(matchesTraffic)
      .map((route) => {
        const dest = destinationOf(route);
        const source = route.source_cidr ?? (dest.includes(':') ? '::/0' : '0.0.0.0/0');
        return { service, priority: route.priority, source: bitsOf(source), dest: bitsOf(dest) };
      }),
  );
}

/**
 * The reverse is the newer of two opposite services. It is narrow on purpose if it reaches no whole client network, or a part of
 * the network in question.
 */
function reverseGaps(views: Views, routesAt: RoutesAt, entry: PeerId, exit: PeerId): readonly ReverseGap[] {
  const clients = clientsOf(views, entry);
  if (clients.length < 2) return [];
  const reverse = towards(routesAt(exit), entry).find(({ dest }) =>
    clients.some((one) => one.startsWith(dest)),
  );
  if (reverse === undefined) return [];
  const unrouted = clients.filter((one) => !routesAt(exit).some(({ dest }) => overlap(dest, one)));
  const senderOf = (client: Bits) =>
    towards(routesAt(entry), exit).find(
      ({ service, source }) => service.id < reverse.service.id && overlap(source, client),
    )?.service;
  return [...Map.groupBy(unrouted, senderOf)].flatMap(([service, networks]) =>
    service
      ? {
          serviceId: service.id,
          reverse: reverse.service.name,
          peer: nameOf(views, entry),
          networks: networks.map(cidrOfBits),
        }
      : [],
  );
}

/** A wide route to the hub does not ask for other branches, so it counts only with traffic that the hub has lost. */
function hubGaps(views: Views, routesAt: RoutesAt, entry: PeerId, hub: Host, partners: ReadonlySet<PeerId>) {
  const lans = hub.networks.map(({ cidr }) => bitsOf(cidr));
  const declared = clientsOf(views, entry);
  const clients = declared.length > 0 ? declared : towards(routesAt(hub.id), entry).map(({ dest }) => dest);
  const routes = towards(routesAt(entry), hub.id);
  const lost = hub.deviations.flatMap(({ service_id, sample }) =>
    sample === null
      ? []
      : routes
          .filter(
            ({ service, dest }) => service.id === service_id && hostBits(sample.destination).startsWith(dest),
          )
          .map((row) => ({ ...row, dest: hostBits(sample.destination) })),
  );
  const gaps = new Map<string, HubGap>();
  for (const { service, source, dest } of [...routes, ...lost]) {
    const covering = routesAt(hub.id).filter((row) => dest.startsWith(row.dest));
    const [onward] = covering.sort((a, b) => b.dest.length - a.dest.length);
    if (onward === undefined || lans.some((lan) => overlap(lan, onward.dest))) continue;
    const branch = onward.service.target_peer_id;
    if (branch === entry || !partners.has(branch)) continue;
    for (const client of clients.filter((one) => overlap(one, source))) {
      const sender = client.length > source.length ? client : source;
      if (covering.some((row) => overlap(row.source, sender))) continue;
      gaps.set(`${sender} ${onward.dest}`, {
        service: service.name,
        onwardId: onward.service.id,
        peer: nameOf(views, branch),
        priority: onward.priority,
        source: cidrOfBits(sender),
        network: cidrOfBits(onward.dest),
      });
    }
  }
  return [...gaps.values()];
}

export function routeGapsAt(views: Views, host: Host): RouteGaps {
  const services = Map.groupBy(
    views.services.list().filter((one) => isCarried(views, one)),
    (one) => one.source_peer_id,
  );
  const rows = new Map<PeerId, readonly Row[]>();
  const routesAt: RoutesAt = (entry) => {
    if (!rows.has(entry)) rows.set(entry, rowsOf(views, services.get(entry) ?? []));
    return rows.get(entry) ?? [];
  };
  const exitsOf = (entry: PeerId) => services.get(entry)?.map((one) => one.target_peer_id) ?? [];
  const senders = [...services.keys()].filter((entry) => exitsOf(entry).includes(host.id));
  // Routes that name sites follow their networks, and leave no gap.
  const byAddress = (services.get(host.id) ?? []).filter(
    ({ id, target_peer_id }) =>
      senders.includes(target_peer_id) && !views.routes.ofService(id).every(namesSites),
  );
  const partners = new Set(byAddress.map((one) => one.target_peer_id));
  const isHub =
    partners.size > 0 && senders.length > 1 && routesAt(host.id).some(({ source }) => source.length > 1);
  return {
    reverse: [...partners].flatMap((peer) => [
      ...reverseGaps(views, routesAt, peer, host.id),
      ...reverseGaps(views, routesAt, host.id, peer),
    ]),
    hub: isHub ? senders.flatMap((entry) => hubGaps(views, routesAt, entry, host, partners)) : [],
  };
}
