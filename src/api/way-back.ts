/**
 * Checks whether servers route the clients' networks back to this exit. It dials a server twice: from its own address, and from a
 * client's. A reset is an answer too, so no port has to be open.
 */
import { isIPv6 } from 'node:net';
import type { LocalNetwork } from '../../projections/desired/local-networks.ts';
import { isPrivate } from '../../projections/desired/site-networks.ts';
import { addressHex, bitsOf, cidrOfBits } from '../vocabulary/net/cidr.ts';
import { isWithin } from '../vocabulary/net/route-choice.ts';

export interface Server {
  readonly address: string;
  readonly port: number;
}

export interface WayBackHost {
  /** Whether the server accepts or refuses a connection. Without a source the dial has this host's address. */
  answers(server: Server, source?: string): Promise<boolean>;
  /** The IPv4 addresses that have answered ARP. */
  neighbours(): Promise<readonly string[]>;
}

export interface WayBackOrder {
  readonly clients: readonly string[];
  /** Of the service's routes. */
  readonly destinations: readonly string[];
  /** Of the routes of all services from that entry to this host. */
  readonly served: readonly string[];
  /** The destination of the last dial that timed out. */
  readonly suspect: Server | undefined;
  readonly local: readonly LocalNetwork[];
}

const MAX_SERVERS = 4;
const MAX_NETWORKS = 4;
const DISCARD_PORT = 9;

const hostCidr = (address: string): string => `${address}/${isIPv6(address) ? 128 : 32}`;
const addressOf = (cidr: string): string => cidr.slice(0, cidr.indexOf('/'));

function firstHostOf(cidr: string): string {
  const [bits, length] = [bitsOf(cidr), 1 + 4 * addressHex(cidr).length];
  return addressOf(bits.length === length ? cidr : cidrOfBits(`${bits.padEnd(length - 1, '0')}1`));
}

/** A route to the whole internet also covers the provider's router, which is no server. */
function serversOf(
  { destinations, suspect, local }: WayBackOrder,
  neighbours: readonly string[],
): readonly Server[] {
  const isRouted = (address: string): boolean =>
    destinations.some(
      (cidr) => isWithin(hostCidr(address), cidr) && (!cidr.endsWith('/0') || isPrivate(hostCidr(address))),
    );
  const named = destinations.map(addressOf).filter((address) => destinations.includes(hostCidr(address)));
  const others = [...new Set([...named, ...neighbours.filter(isRouted)])].filter(
    (address) => address !== suspect?.address,
  );
  return [...(suspect ? [suspect] : []), ...others.map((address) => ({ address, port: DISCARD_PORT }))]
    .filter(({ address }) => !local.some((own) => own.address === address))
    .slice(0, MAX_SERVERS);
}

export async function checkWayBack(host: WayBackHost, order: WayBackOrder) {
  // The reverse of a service through a hub makes this site's own servers clients of that hub.
  const clients = order.clients.filter(
    (cidr) => !order.served.includes(cidr) && !order.local.some((own) => isWithin(cidr, own.cidr)),
  );
  const checks = serversOf(order, await host.neighbours()).map(async (server) => {
    const { address } = server;
    const networks = clients.filter(
      (cidr) => cidr.includes(':') === isIPv6(address) && !isWithin(hostCidr(address), cidr),
    );
    if (networks.length === 0 || !(await host.answers(server))) return [];
    const via = order.local.find(({ cidr }) => isWithin(hostCidr(address), cidr))?.address ?? null;
    return Promise.all(
      networks.slice(0, MAX_NETWORKS).map(async (network) => ({
        server: address,
        network,
        via,
        returns: await host.answers(server, firstHostOf(network)),
      })),
    );
  });
  return (await Promise.all(checks)).flat();
}
