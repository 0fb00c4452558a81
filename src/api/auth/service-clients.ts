/**
 * An exit dials its own API from its own address, or from the address that the entry states. Neither shows who is asking. So the
 * socket gets the client's address when it is accepted, and every limit, check and event reads that one.
 */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { TLSSocket } from 'node:tls';
import ipaddr from 'ipaddr.js';
import { isLimited, limitedMembers } from '../../../projections/roles.ts';
import { matchesOf } from '../../../projections/sites/matches.ts';
import type { ServiceView, Views } from '../../../projections/views.ts';
import type { ServiceClient } from '../../engines/tproxy/contract.ts';
import { tcpSocketOf } from '../../identity/tcp-socket.ts';
import type { ServiceId } from '../../vocabulary/brand.ts';
import { isWithin } from '../../vocabulary/net/route-choice.ts';

/** Whether a full member stands behind the client's address. A limited member can state any address. */
function isVerified(views: Views, service: ServiceView, { address, hubs }: ServiceClient): boolean {
  // A hub passes on the address that its own entry stated, and does not name that entry.
  if (!isLimited(views, service.source_peer_id)) return hubs === 0 || limitedMembers(views).length === 0;
  // The relay has checked the address against the site's client networks.
  if (service.keep_source) return true;
  // In other services the site chooses the sources of the routes itself.
  if (!service.locked && !service.fully_transparent) return false;
  const host = `${address}/${address.includes(':') ? 128 : 32}`;
  for (const { source_cidr } of matchesOf(views, service.id))
    if (source_cidr !== null && isWithin(host, source_cidr)) return true;
  return false;
}

/**
 * The client's address if it is verified, otherwise `ADDRESS@ENTRY`. That form is no IP address, so it is never this host, a trusted
 * proxy or a part of an operator network. `own`: the addresses of this host, which no client of a service has.
 */
export function addressOfClient(views: Views, client: ServiceClient, own: readonly string[]): string {
  const service = views.services.get(client.serviceId as ServiceId);
  const stated = ipaddr.process(client.address);
  const isOwn =
    ['loopback', 'unspecified'].includes(stated.range()) ||
    own.some((address) => ipaddr.process(address).toString() === stated.toString());
  return service !== undefined && !isOwn && isVerified(views, service, client)
    ? client.address
    : `${client.address}@${service?.source_peer_id ?? 'unknown'}`;
}

const setAddress = (socket: Socket, value: string | undefined): void =>
  void Object.defineProperty(socket, 'remoteAddress', { value, configurable: true });

/**
 * Call it after every other listener for connections is added: it must run before the first read of `remoteAddress`. The relay
 * forgets a dial after it has reset it, and from then on that read gives undefined.
 */
export function identifyServiceClients(
  server: Server,
  views: Views,
  clientOf: (socket: Socket) => ServiceClient | undefined,
): void {
  server.prependListener('connection', (socket: Socket) => {
    const client = clientOf(socket);
    if (client === undefined) return;
    const own = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
    setAddress(socket, addressOfClient(views, client, own.concat(socket.localAddress ?? [])));
  });
  // A TLS socket would ask the kernel again.
  server.prependListener('secureConnection', (socket: Socket) => {
    if (socket instanceof TLSSocket) setAddress(socket, tcpSocketOf(socket)?.remoteAddress);
  });
}
