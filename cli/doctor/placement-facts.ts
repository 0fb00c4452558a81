import { lookup } from 'node:dns/promises';
import type { Facts, ServiceFacts } from '../../src/health/facts.ts';
import { splitAddress } from '../../src/vocabulary/net/address.ts';
import { isWithin } from '../../src/vocabulary/net/route-choice.ts';
import type { Client } from '../client/client.ts';
import { inspectSite } from '../commands/agent.ts';
import { toFailure } from '../failure.ts';
import { withNetworks } from '../text/route-sides.ts';
import { dhcrelayServers } from './dhcp-relay.ts';

/** A host may have 500 services and 50,000 routes; a fault of its placement shows in the first few. */
const MOST_SERVICES = 20;
const MOST_ROUTES = 10;
const EVERYWHERE = '0.0.0.0/0';

/** The networks at the other end of a service. An exit knows the clients' networks only from routes with a source. */
async function farNetworks(client: Client, { id, fromHere }: ServiceFacts): Promise<readonly string[]> {
  const { routes } = await client.get(`/v1/services/${id}/routes`, { query: { limit: MOST_ROUTES } });
  return routes
    .flatMap(withNetworks)
    .slice(0, MOST_ROUTES)
    .flatMap(({ source_cidr, dest_cidr }) => {
      if (fromHere) return dest_cidr ?? [];
      return source_cidr ?? (dest_cidr?.includes(':') ? [] : EVERYWHERE);
    });
}

/** This host's ways to its peers and to the far networks of its services. */
export async function placementFacts(
  client: Client,
  { kernel, services = [], peers = [] }: Facts,
  gaps: string[],
): Promise<Partial<Facts>> {
  if (kernel === undefined) return {};
  const own = services.filter(({ fromHere, toHere }) => fromHere || toHere);
  if (own.length > MOST_SERVICES) gaps.push(`routing: only the first ${MOST_SERVICES} services were checked`);
  try {
    const routed = [];
    for (const service of own.slice(0, MOST_SERVICES))
      routed.push({ service, networks: await farNetworks(client, service) });
    const silent = await Promise.all(
      peers
        // A peer behind NAT dials this host, so the router may send its private address here.
        .filter(({ tried, isBehindNat }) => !isBehindNat && tried?.resolves && tried.api !== undefined)
        .map(async ({ name, address }) => ({ name, ...(await lookup(splitAddress(address).host)) })),
    );
    const addresses = silent.map(({ address }) => address);
    const site = await inspectSite({
      networks: [...addresses, ...routed.flatMap(({ networks }) => networks)],
      // Nothing is sent directly to the network of a service with `reject`.
      probed: [
        ...addresses,
        ...routed.flatMap(({ service, networks }) => (service.bypassable ? networks : [])),
      ],
    });
    const waysTo = (networks: readonly string[]) => site.ways.filter((way) => networks.includes(way.network));
    // Without an IPv6 network, this host has no client that could miss an IPv6 route.
    const hasIPv6 = site.networks.some(({ cidr }) => cidr.includes(':'));
    const relayedTo = routed.length === 0 ? [] : dhcrelayServers();
    const traffic = routed.length === 0 ? [] : (await client.get('/v1/traffic')).services;
    return {
      placement: {
        device: kernel.parentInterface,
        peers: silent.flatMap(({ name, address }) => waysTo([address]).map((way) => ({ name, way }))),
        services: routed.map(({ service: { id, name, fromHere }, networks }) => {
          const client = traffic.find((one) => one.service_id === id && one.side === 'entry')?.first_client;
          return {
            id,
            name,
            side: fromHere ? 'entry' : 'exit',
            // An exit answers through the tunnel. It needs a route only for its check of sources, which is IPv4's.
            ways: waysTo(
              networks.filter((one) =>
                one.includes(':') ? fromHere && hasIPv6 : fromHere || site.checksSources,
              ),
            ),
            hasClient: client === undefined ? undefined : client !== null,
            dhcrelayServer: relayedTo.find(
              (server) => fromHere && networks.some((one) => isWithin(`${server}/32`, one)),
            ),
          };
        }),
      },
    };
  } catch (error) {
    gaps.push(`routing: ${toFailure(error).message}`);
    return {};
  }
}
